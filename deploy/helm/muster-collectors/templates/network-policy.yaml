{{- if include "collectors.restrictsGateways" . }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "collectors.metadata" (list . "gateway") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "collectors.selector" (list . "gateway") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
        {{- with dig "networkPolicy" "from" list .Values.gateway }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
