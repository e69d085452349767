{{- $name := include "muster.name" . }}
{{- $edge := include "muster.edge" . }}
apiVersion: v1
kind: Service
metadata:
  {{- include "muster.metadata" (list . $edge $name) | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "muster.selector" (list . $edge) | nindent 4 }}
  ports:
    - {name: https-opamp, port: 4320, targetPort: opamp, appProtocol: https}
    - {name: https-api, port: 4321, targetPort: api, appProtocol: https}
---
apiVersion: v1
kind: Service
metadata: {{- include "muster.metadata" (list . "server" (printf "%s-pods" $name)) | nindent 2 }}
spec:
  clusterIP: None
  # Nodes must find each other to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "muster.selector" (list . "server") | nindent 4 }}
  ports:
    - {name: metrics, port: 4323, targetPort: metrics}
    {{- if eq .Values.mode "cluster" }}
    - {name: peer, port: 4322, targetPort: peer}
    {{- end }}
