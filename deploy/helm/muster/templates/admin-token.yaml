{{- if not .Values.adminToken.existingSecret }}
{{- $name := include "muster.adminSecret" . }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "muster.metadata" (list . "server" $name) | nindent 2 }}
  # The data volumes outlive the release, and accept only this token.
  annotations: {helm.sh/resource-policy: keep}
data:
  token: {{ dig "data" "token" "" $existing | default (printf "muster_%s" (randBytes 32 | sha256sum) | b64enc) }}
{{- end }}
