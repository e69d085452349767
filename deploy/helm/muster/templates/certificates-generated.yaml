{{- if eq .Values.certificates.source "generated" }}
{{- $days := 824 }}
{{- $now := now | unixEpoch | int64 }}
{{- $caName := printf "%s-ca" (include "muster.name" .) }}
{{- $ca := dict }}
{{- with (lookup "v1" "Secret" .Release.Namespace $caName).data }}
{{- $ca = buildCustomCert (get . "tls.crt") (get . "tls.key") }}
{{- else }}
{{- $ca = genCA $caName 3650 }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "muster.metadata" (list . "certificates" $caName) | nindent 2 }}
  # Agents trust this CA, also after a reinstall.
  annotations: {helm.sh/resource-policy: keep}
type: kubernetes.io/tls
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}

{{- range $secret, $names := include "muster.certificates" . | fromJson }}
{{- $existing := lookup "v1" "Secret" $.Release.Namespace $secret }}
{{- $data := $existing.data | default dict }}
{{- $expires := dig "metadata" "annotations" "muster/expires" "0" $existing | int64 }}
{{- $sameNames := eq (dig "metadata" "annotations" "muster/names" "" $existing) (join "," $names) }}
{{- $sameCA := eq (get $data "ca.crt") (b64enc $ca.Cert) }}
{{- /* Renewed once less than a year is left. */}}
{{- if not (and $sameNames $sameCA (gt $expires (add $now (mul 365 86400)))) }}
{{- $issued := genSignedCert $secret nil $names $days $ca }}
{{- $data = dict "tls.crt" (b64enc $issued.Cert) "tls.key" (b64enc $issued.Key) "ca.crt" (b64enc $ca.Cert) }}
{{- $expires = add $now (mul $days 86400) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "muster.metadata" (list $ "certificates" $secret) | nindent 2 }}
  annotations:
    muster/names: {{ join "," $names | quote }}
    muster/expires: {{ quote $expires }}
type: kubernetes.io/tls
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
