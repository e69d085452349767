{{- define "muster.name" -}}
{{- .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-muster" .Release.Name) (contains "muster" .Release.Name)) -}}
{{- end }}

{{/* These two take (list $ COMPONENT). */}}
{{- define "muster.selector" -}}
app.kubernetes.io/name: muster
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "muster.labels" -}}
{{ include "muster.selector" . }}
app.kubernetes.io/version: {{ (first .).Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service }}
{{- end }}

{{/* Takes (list $ COMPONENT NAME). */}}
{{- define "muster.metadata" -}}
name: {{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "muster.labels" (initial .) | nindent 2 }}
{{- end }}

{{/* The component that agents and operators connect to. */}}
{{- define "muster.edge" -}}
{{- eq .Values.mode "cluster" | ternary "gateway" "server" -}}
{{- end }}

{{- define "muster.host" -}}
{{ include "muster.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "muster.peerDomain" -}}
{{ include "muster.name" . }}-pods.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "muster.adminSecret" -}}
{{- .Values.adminToken.existingSecret | default (printf "%s-admin" (include "muster.name" .)) -}}
{{- end }}

{{- define "muster.backupClaim" -}}
{{- .Values.backup.existingClaim | default (printf "%s-backups" (include "muster.name" .)) -}}
{{- end }}

{{/* Takes (list $ ORDINAL). */}}
{{- define "muster.nodeId" -}}
{{- add (last .) (mul 100 (get (first .).Values.cluster.replacements (toString (last .)) | default 0)) -}}
{{- end }}

{{/* JSON: the DNS names of each certificate, by the name of its Secret. */}}
{{- define "muster.certificates" -}}
{{- $name := include "muster.name" . }}
{{- $inNamespace := printf "%s.%s" $name .Release.Namespace }}
{{- $names := list (include "muster.host" .) (printf "%s.svc" $inNamespace) $inNamespace $name "localhost" }}
{{- $names = concat $names (list .Values.ingress.opamp.host .Values.ingress.api.host) .Values.certificates.extraNames }}
{{- $all := dict (printf "%s-tls" $name) ($names | compact | uniq) }}
{{- if eq .Values.mode "cluster" }}
{{- $domain := printf "%s.muster" .Values.cluster.name }}
{{- $_ := set $all (printf "%s-gateway-tls" $name) (list (printf "gateway.%s" $domain)) }}
{{- range untilStep 1 (int (add1 .Values.cluster.nodes)) 1 }}
{{- $own := printf "node-%s.%s" (include "muster.nodeId" (list $ .)) $domain }}
{{- $_ := set $all (printf "%s-%d-tls" $name .) (list $own (printf "node.%s" $domain)) }}
{{- end }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* The bytes in a quantity. The API server rewrites quantities, such as 1.5Gi to 1536Mi. */}}
{{- define "muster.bytes" -}}
{{- $units := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 }}
{{- $number := regexFind "^[0-9.]+" . }}
{{- printf "%.0f" (mulf $number (get $units (trimPrefix $number .))) }}
{{- end }}

{{/* Takes {size, className}. */}}
{{- define "muster.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ quote .size }}
{{- end }}
