{{- $name := include "muster.name" . }}
{{- $monitoring := .Values.monitoring }}
{{- $metadata := include "muster.metadata" (list . "monitoring" $name) | fromYaml }}
{{- /* The name that the Prometheus Operator gives a PodMonitor's job, so that each release alerts on itself. */}}
{{- $job := printf "%s/%s" .Release.Namespace $name }}
{{- if $monitoring.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- merge (deepCopy $metadata) (dict "labels" $monitoring.labels) | toYaml | nindent 2 }}
spec:
  selector:
    matchLabels: {{- omit (include "muster.selector" (list . "server") | fromYaml) "app.kubernetes.io/component" | toYaml | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      interval: {{ $monitoring.podMonitor.interval }}
      # A pod's address changes when it restarts, and a node's name does not.
      relabelings:
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
{{- end }}
{{- if $monitoring.alerts.enabled }}
{{- $selector := printf "job=%q" ($monitoring.alerts.job | default $job) }}
{{- $rules := .Files.Get "monitoring/alerts.yaml" | replace `job=~".*muster.*"` $selector | fromYaml }}
{{- $groups := list }}
{{- $unknown := $monitoring.alerts.disabled }}
{{- range $group := $rules.groups }}
{{- $kept := list }}
{{- range $rule := $group.rules }}
{{- $unknown = without $unknown $rule.alert }}
{{- with $monitoring.alerts.repositoryUrl }}
{{- $_ := set $rule.annotations "runbook_url" (printf "%s/%s" (trimSuffix "/" .) $rule.annotations.runbook) }}
{{- end }}
{{- if not (has $rule.alert $monitoring.alerts.disabled) }}
{{- $kept = append $kept $rule }}
{{- end }}
{{- end }}
{{- $groups = append $groups (dict "name" $group.name "rules" $kept) }}
{{- end }}
{{- with $unknown }}
{{- fail (printf "monitoring.alerts.disabled names no such alert: %s; see monitoring/alerts.yaml" (join ", " .)) }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- merge (deepCopy $metadata) (dict "labels" $monitoring.labels) | toYaml | nindent 2 }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
{{- if $monitoring.dashboards.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- merge (dict "name" (printf "%s-dashboards" $name)) (deepCopy $metadata) (dict "labels" $monitoring.dashboards.labels) | toYaml | nindent 2 }}
data:
  {{- range $path, $_ := .Files.Glob "monitoring/dashboards/*.json" }}
  muster-{{ base $path }}: {{ $.Files.Get $path | quote }}
  {{- end }}
{{- end }}
