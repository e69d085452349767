{{- if .Values.networkPolicy.enabled }}
{{- $policy := .Values.networkPolicy }}
{{- $release := omit (include "muster.selector" (list . "server") | fromYaml) "app.kubernetes.io/component" }}
{{- $metricsFrom := list (dict "podSelector" dict) }}
{{- if .Values.monitoring.podMonitor.enabled }}
{{- $prometheus := dict "key" "app.kubernetes.io/name" "operator" "In" "values" (list "prometheus" "prometheus-agent") }}
{{- $metricsFrom = append $metricsFrom (dict "namespaceSelector" dict "podSelector" (dict "matchExpressions" (list $prometheus))) }}
{{- end }}
{{- /* Closing an open port in an upgrade would silence the alerts of whatever scrapes it. */}}
{{- range dig "spec" "ingress" list (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace (include "muster.name" .)) }}
{{- if and (not .from) .ports (eq (toString (first .ports).port) "4323") }}{{ $metricsFrom = list }}{{ end }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "muster.metadata" (list . "server" (include "muster.name" .)) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- toYaml $release | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 4321}, {port: 4322}, {port: 4323}]
      from:
        - podSelector:
            matchLabels: {{- toYaml $release | nindent 14 }}
    {{- range $port, $from := dict "4320" $policy.agentsFrom "4321" $policy.operatorsFrom "4323" ($policy.metricsFrom | default $metricsFrom) }}
    - ports: [{port: {{ $port }}}]
      {{- with $from }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
{{- end }}
