{{- if .Values.gateway.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "collectors.metadata" (list . "gateway") | nindent 2 }}
spec:
  maxUnavailable: 1
  # Pods without a config must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "collectors.selector" (list . "gateway") | nindent 6 }}
{{- end }}
