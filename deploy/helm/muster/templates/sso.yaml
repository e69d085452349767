{{- with .Values.sso.issuers }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "muster.metadata" (list $ "server" (printf "%s-sso" (include "muster.name" $))) | nindent 2 }}
data:
  config.yaml: {{ toJson (dict "issuers" .) | quote }}
{{- end }}
