{{- if eq .Values.certificates.source "cert-manager" }}
{{- $name := include "muster.name" . }}
{{- $ca := printf "%s-ca" $name }}
{{- if not .Values.certificates.issuerRef }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {{- include "muster.metadata" (list . "certificates" (printf "%s-self-signed" $name)) | nindent 2 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "muster.metadata" (list . "certificates" $ca) | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $ca }}
  secretName: {{ $ca }}
  duration: 87600h
  # A new key would invalidate every certificate at once.
  privateKey: {algorithm: ECDSA, rotationPolicy: Never}
  issuerRef: {name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {{- include "muster.metadata" (list . "certificates" $ca) | nindent 2 }}
spec:
  ca: {secretName: {{ $ca }}}
{{- end }}
{{- range $secret, $names := include "muster.certificates" . | fromJson }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "muster.metadata" (list $ "certificates" $secret) | nindent 2 }}
spec:
  secretName: {{ $secret }}
  dnsNames: {{ toJson $names }}
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, encoding: PKCS8}
  issuerRef: {{ $.Values.certificates.issuerRef | default (dict "name" $ca) | toJson }}
{{- end }}
{{- end }}
