{{- range $role, $values := include "collectors.roles" . | fromJson }}
{{- if $values.ports }}
---
apiVersion: v1
kind: Service
metadata: {{- include "collectors.metadata" (list $ $role) | nindent 2 }}
spec:
  selector: {{- include "collectors.selector" (list $ $role) | nindent 4 }}
  {{- if eq $role "agent" }}
  internalTrafficPolicy: Local
  {{- end }}
  ports:
    {{- range $values.ports }}
    - {name: {{ .name }}, port: {{ .port }}, targetPort: {{ .name }}, protocol: {{ .protocol | default "TCP" }}}
    {{- end }}
{{- end }}
{{- end }}
