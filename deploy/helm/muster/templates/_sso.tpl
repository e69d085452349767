{{/* Muster reads the file only at start. The checksum in the volume's name restarts the pods when it changes. */}}
{{- define "muster.ssoVolumeName" -}}
sso-{{ toJson .Values.sso.issuers | sha256sum | trunc 12 }}
{{- end }}

{{- define "muster.ssoMount" -}}
{{- if .Values.sso.issuers -}}
- {name: {{ include "muster.ssoVolumeName" . }}, mountPath: /etc/muster/sso, readOnly: true}
{{- end }}
{{- end }}

{{- define "muster.ssoVolume" -}}
{{- if .Values.sso.issuers -}}
- name: {{ include "muster.ssoVolumeName" . }}
  projected:
    sources:
      - configMap:
          name: {{ include "muster.name" . }}-sso
          items: [{key: config.yaml, path: config.yaml}]
      {{- with .Values.sso.caSecret }}
      - secret:
          name: {{ quote . }}
          items: [{key: ca.crt, path: ca.crt}]
      {{- end }}
{{- end }}
{{- end }}
