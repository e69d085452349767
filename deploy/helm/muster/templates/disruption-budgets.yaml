{{- if eq .Values.mode "cluster" }}
{{- range list "server" "gateway" }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "muster.metadata" (list $ . (printf "%s-%s" (include "muster.name" $) .)) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "muster.selector" (list $ .) | nindent 6 }}
{{- end }}
{{- end }}
