{{- define "collectors.version" -}}
{{- .Values.supervisor.version | default .Chart.AppVersion -}}
{{- end }}

{{/* JSON: the values of each enabled role, by its name. */}}
{{- define "collectors.roles" -}}
{{- $enabled := dict }}
{{- range $role, $values := pick .Values "agent" "gateway" "cluster" }}
{{- if $values.enabled }}{{ $_ := set $enabled $role (deepCopy $values) }}{{ end }}
{{- end }}
{{- if and .Values.agent.enabled .Values.agent.kubeletMetrics }}
{{- $stats := dict "apiGroups" (list "") "resources" (list "nodes/stats") "verbs" (list "get") }}
{{- $_ := set $enabled.agent "rules" (append ($enabled.agent.rules | default list) $stats) }}
{{- end }}
{{- toJson $enabled }}
{{- end }}

{{/* The rest take (list $ ROLE). */}}
{{- define "collectors.name" -}}
{{ (first .).Values.fullnameOverride | default (first .).Release.Name }}-{{ last . }}
{{- end }}

{{- define "collectors.selector" -}}
app.kubernetes.io/name: muster-collectors
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "collectors.labels" -}}
{{ include "collectors.selector" . }}
app.kubernetes.io/version: {{ include "collectors.version" (first .) | quote }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service }}
{{- end }}

{{- define "collectors.metadata" -}}
name: {{ include "collectors.name" . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "collectors.labels" . | nindent 2 }}
{{- end }}

{{/* YAML: the role's pod security context. */}}
{{- define "collectors.securityContext" -}}
{{- $root := first . }}
{{- $values := get $root.Values (last .) }}
{{- $context := deepCopy ($values.podSecurityContext | default $root.Values.podSecurityContext | default dict) }}
{{- if $values.podLogs }}
{{- /* Only root and its group may read /var/log/pods. */}}
{{- $_ := set $context "supplementalGroups" (append ($context.supplementalGroups | default list) 0 | uniq) }}
{{- end }}
{{- toYaml $context }}
{{- end }}
