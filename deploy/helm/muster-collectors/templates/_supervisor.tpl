{{/* What `muster supervisor-config` prints, plus the health check and logs. Takes (list $ ROLE). */}}
{{- define "collectors.supervisor" -}}
{{- $root := first . }}
{{- $role := last . }}
{{- $values := $root.Values }}
{{- $version := include "collectors.version" $root }}
{{- $name := include "collectors.name" . }}
{{- $url := urlParse $values.muster.endpoint }}
{{- $scheme := has $url.scheme (list "wss" "https") | ternary "https" "http" }}
{{- $prefix := hasSuffix "/v1/opamp" $url.path | ternary (trimSuffix "/v1/opamp" $url.path) "" }}

{{- /* workload.id stays the same when a pod is replaced. The starter selects the chart's pods by it. */}}
{{- $workload := printf "%s/%s/%s" $values.clusterName $root.Release.Namespace $name }}
{{- $attributes := dict "role" $role "muster.own_metrics" "true" "workload.id" $workload "k8s.cluster.name" $values.clusterName }}
{{- $attributes = merge $attributes (dict "k8s.namespace.name" $root.Release.Namespace "k8s.node.name" "${env:K8S_NODE_NAME}" "k8s.pod.name" "${env:K8S_POD_NAME}") }}
{{- $_ := set $attributes "k8s.pod.ip" "${env:K8S_POD_IP}" }}
{{- $_ := set $attributes "muster.references" "k8s.node.name=K8S_NODE_NAME,k8s.pod.ip=K8S_POD_IP,k8s.pod.name=K8S_POD_NAME" }}
{{- $ports := list }}
{{- range (get $values $role).ports }}
{{- if eq (.protocol | default "TCP") "TCP" }}{{ $ports = append $ports (int .port) }}{{ end }}
{{- end }}
{{- with $ports }}
{{- $_ := set $attributes "muster.ports" (join "," .) }}
{{- end }}
{{- if eq $role "agent" }}
{{- $_ := set $attributes "k8s.daemonset.name" $name }}
{{- $_ := set $attributes "workload.id" (printf "%s/${env:K8S_NODE_NAME}" $workload) }}
{{- range $value, $key := dict "podLogs" "muster.pod_logs" "kubeletMetrics" "muster.kubelet_metrics" }}
{{- if get $values.agent $value }}{{ $_ := set $attributes $key "true" }}{{ end }}
{{- end }}
{{- else }}
{{- /* A StatefulSet reports it too, because families may select by it. */}}
{{- $_ := set $attributes "k8s.deployment.name" $name }}
{{- if and (include "collectors.persists" .) (not (hasKey $values.attributes "k8s.statefulset.name")) }}
{{- $_ := set $attributes "k8s.statefulset.name" $name }}
{{- end }}
{{- end }}
{{- range $key, $value := $values.attributes }}
{{- /* Values may have set k8s.pod.ip before the chart did. */}}
{{- if and (hasKey $attributes $key) (ne $key "k8s.pod.ip") }}
{{- fail (printf "attributes.%s is set by the chart: choose another key" $key) }}
{{- end }}
{{- /* The Supervisor expands $. */}}
{{- $_ := set $attributes $key (replace "$" "$$" $value) }}
{{- end -}}

server:
  endpoint: {{ quote $values.muster.endpoint }}
  headers:
    Authorization: ["Bearer ${env:MUSTER_AGENT_TOKEN}"]
  {{- if $values.muster.caSecret }}
  tls:
    ca_file: /etc/muster/ca.crt
  {{- end }}
agent:
  executable: /usr/local/bin/otelcol
  config_apply_timeout: {{ $values.supervisor.applyTimeout }}
  bootstrap_timeout: 30s
  passthrough_logs: true
  {{- if (get $values $role).fallbackConfig }}
  startup_fallback_configs: [/etc/otelcol/fallback.yaml]
  {{- end }}
  {{- if semverCompare ">=0.157.0" $version }}
  automatic_config_rollback: true
  collector_crash_log_snippet_kib: 4
  {{- end }}
  {{- if semverCompare ">=0.122.0" $version }}
  args: ["--feature-gates=service.AllowNoPipelines"]
  {{- end }}
  env:
    MUSTER_METRICS_ENDPOINT: {{ printf "%s://%s%s/v1/metrics" $scheme $url.host $prefix | quote }}
    MUSTER_METRICS_AUTHORIZATION: "Bearer ${env:MUSTER_AGENT_TOKEN}"
    {{- if $values.muster.caSecret }}
    MUSTER_METRICS_CA_FILE: /etc/muster/ca.crt
    {{- end }}
    MUSTER_STORAGE_DIR: /var/lib/otelcol/supervisor
  description:
    non_identifying_attributes: {{- toYaml $attributes | nindent 6 }}
capabilities:
  accepts_remote_config: true
  {{- if semverCompare "<0.161.0" $version }}
  reports_remote_config: true
  {{- end }}
  reports_effective_config: true
  reports_health: true
  reports_available_components: true
  accepts_restart_command: true
  accepts_opamp_connection_settings: false
storage:
  directory: /var/lib/otelcol/supervisor
healthcheck:
  # Not 13133, which the collector's health_check extension uses.
  endpoint: ":13134"
{{- end }}

{{/* JSON: the size of each of N queues, for every N that Muster's generated configs ask for. Takes (list $ ROLE). */}}
{{- define "collectors.queueSizes" -}}
{{- $size := include "collectors.size" . }}
{{- $number := regexFind "^[0-9]+" $size }}
{{- $units := dict "M" 1000000 "G" 1000000000 "T" 1000000000000 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $budget := div (mul $number (get $units (trimPrefix $number $size))) 8 }}
{{- $variables := dict }}
{{- range $queues := list 1 2 4 8 16 32 }}
{{- $_ := set $variables (printf "MUSTER_QUEUE_BYTES_%d" $queues) (div $budget $queues | max 524288 | toString) }}
{{- end }}
{{- toJson $variables }}
{{- end }}
