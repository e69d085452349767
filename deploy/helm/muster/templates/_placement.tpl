{{/* "true" if two of the running nodes are on one host. */}}
{{- define "muster.nodesShareHost" -}}
{{- $hosts := list }}
{{- range untilStep 1 (int (add1 .Values.cluster.nodes)) 1 }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" (include "muster.name" $) .) }}
{{- with dig "spec" "nodeName" "" $pod }}{{ $hosts = append $hosts . }}{{ end }}
{{- end }}
{{- if ne (len $hosts) (len (uniq $hosts)) }}true{{ end }}
{{- end }}

{{/*
JSON: server.affinity, with one node to a host. A spread constraint alone counts only the hosts that exist, and its
minDomains would restart every pod when cluster.nodes changes. Nodes that already share a host are exempt, since the
upgrade would leave one of them Pending.
*/}}
{{- define "muster.nodeAffinity" -}}
{{- $affinity := deepCopy (.Values.server.affinity | default dict) }}
{{- if and (eq .Values.mode "cluster") (eq .Values.cluster.spread.hosts "DoNotSchedule") (not (include "muster.nodesShareHost" .)) }}
{{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $nodes := dict "matchLabels" (include "muster.selector" (list . "server") | fromYaml) }}
{{- $anti := $affinity.podAntiAffinity | default dict }}
{{- $terms := append (get $anti $required | default list) (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $nodes) }}
{{- $_ := set $affinity "podAntiAffinity" (set $anti $required $terms) }}
{{- end }}
{{- toJson $affinity }}
{{- end }}

{{/* "true" if the installed StatefulSet requires an even spread over zones but no number of them: it may have only two. */}}
{{- define "muster.allowsFewZones" -}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "muster.name" .) }}
{{- range dig "spec" "template" "spec" "topologySpreadConstraints" list $installed }}
{{- if and (eq .topologyKey "topology.kubernetes.io/zone") (eq .whenUnsatisfiable "DoNotSchedule") (not .minDomains) }}true{{ end }}
{{- end }}
{{- end }}

{{/* Takes (list $ COMPONENT {hosts, zones}). */}}
{{- define "muster.spread" -}}
{{- $root := first . -}}
{{- $selector := include "muster.selector" (initial .) -}}
topologySpreadConstraints:
  {{- range $key, $when := dict "kubernetes.io/hostname" (last .).hosts "topology.kubernetes.io/zone" (last .).zones }}
  - topologyKey: {{ $key }}
    maxSkew: 1
    whenUnsatisfiable: {{ $when }}
    {{- if and (hasSuffix "/zone" $key) (eq $when "DoNotSchedule") (not (include "muster.allowsFewZones" $root)) }}
    # With fewer zones, one of them would hold a quorum.
    minDomains: 3
    {{- end }}
    nodeTaintsPolicy: Honor
    labelSelector:
      matchLabels: {{- $selector | nindent 8 }}
  {{- end }}
{{- end }}
