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

{{/* Takes $. Whether the gateways have a NetworkPolicy. An upgrade adds none by itself, which could cut off senders. */}}
{{- define "collectors.restrictsGateways" -}}
{{- $this := list . "gateway" }}
{{- $restricts := dig "networkPolicy" "enabled" "auto" .Values.gateway }}
{{- if not (kindIs "bool" $restricts) }}
  {{- $restricts = or
    (dig "networkPolicy" "from" list .Values.gateway)
    (not (include "collectors.running" $this | fromJson))
    (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace (include "collectors.name" $this)) }}
{{- end }}
{{- if and .Values.gateway.enabled $restricts }}true{{ end }}
{{- end }}

{{/*
The role's affinity, with a preference for hosts without another of its pods. The scheduler ignores both spread
constraints on nodes without a zone label, and two pods whose local claims share a host would block its drain for good.
*/}}
{{- define "collectors.affinityApart" -}}
{{- $affinity := deepCopy ((index . 2).affinity | default dict) }}
{{- $preferred := "preferredDuringSchedulingIgnoredDuringExecution" }}
{{- $pods := dict "matchLabels" (include "collectors.selector" (slice . 0 2) | fromYaml) }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $pods }}
{{- $anti := $affinity.podAntiAffinity | default dict }}
{{- $terms := append (get $anti $preferred | default list) (dict "weight" 100 "podAffinityTerm" $term) }}
{{- toJson (set $affinity "podAntiAffinity" (set $anti $preferred $terms)) }}
{{- end }}
