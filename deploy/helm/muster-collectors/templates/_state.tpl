{{/*
Where a pod keeps its state: the agent's uid, its last config and its queues. These take (list $ ROLE), and a "whether"
gives "true" or nothing. Values are read with defaults, because `--reuse-values` keeps those of an older chart.
*/}}

{{/* Whether the state outlives the pod: on a host path for agents, and on a claim for the other roles. */}}
{{- define "collectors.persists" -}}
{{- $root := first . }}
{{- $values := get $root.Values (last .) }}
{{- $name := include "collectors.name" . }}
{{- $persists := dig "persistence" "enabled" "auto" $values }}
{{- if not (kindIs "bool" $persists) }}
  {{- if ne (last .) "agent" }}
    {{- $persists = not (empty (lookup "apps/v1" "StatefulSet" $root.Release.Namespace $name)) }}
    {{- if not (or $persists (lookup "apps/v1" "Deployment" $root.Release.Namespace $name)) }}
      {{- $persists = include "collectors.allowsClaim" . }}
    {{- end }}
  {{- else if or (include "collectors.surges" .) (not (include "collectors.user" .)) }}
    {{- $persists = false }}
  {{- else }}
    {{- $persists = $values.podLogs }}
    {{- with lookup "apps/v1" "DaemonSet" $root.Release.Namespace $name }}
      {{- range .spec.template.spec.volumes }}
        {{- $persists = or $persists (and (eq .name "state") .hostPath) }}
      {{- end }}
    {{- else }}
      {{- $persists = or $persists (include "collectors.allowsHostPath" .) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if $persists }}true{{ end }}
{{- end }}

{{- define "collectors.allowsHostPath" -}}
{{- $root := first . }}
{{- $apis := $root.Capabilities.APIVersions }}
{{- $forbids := or ($apis.Has "security.openshift.io/v1") ($apis.Has "auto.gke.io/v1") }}
{{- if and (not $forbids) (include "collectors.mayLookUp" $root) (lookup "v1" "Namespace" "" "kube-system") }}
  {{- $namespace := lookup "v1" "Namespace" "" $root.Release.Namespace }}
  {{- if eq (dig "metadata" "labels" "pod-security.kubernetes.io/enforce" "privileged" $namespace) "privileged" }}true{{ end }}
{{- end }}
{{- end }}

{{- define "collectors.allowsClaim" -}}
{{- $root := first . }}
{{- $hasClass := dig "persistence" "className" "" (get $root.Values (last .)) }}
{{- if and (not $hasClass) (include "collectors.mayLookUp" $root) }}
  {{- range (lookup "storage.k8s.io/v1" "StorageClass" "" "").items }}
    {{- $hasClass = or $hasClass (eq (dig "metadata" "annotations" "storageclass.kubernetes.io/is-default-class" "" .) "true") }}
  {{- end }}
{{- end }}
{{- if $hasClass }}true{{ end }}
{{- end }}

{{/* Whether `updateStrategy` starts a node's new pod beside its old one. */}}
{{- define "collectors.surges" -}}
{{- $surge := dig "updateStrategy" "rollingUpdate" "maxSurge" 0 (get (first .).Values (last .)) }}
{{- if not (has (toString $surge) (list "0" "0%")) }}true{{ end }}
{{- end }}

{{/* The user ID of the role's pods. Nothing if the platform chooses it. */}}
{{- define "collectors.user" -}}
{{- $user := (include "collectors.securityContext" . | fromYaml).runAsUser }}
{{- if not (kindIs "invalid" $user) }}{{ int64 $user }}{{ end }}
{{- end }}

{{/* Takes $. A forbidden lookup fails the release, so only an installer who must create ClusterRoles reads cluster-wide objects. */}}
{{- define "collectors.mayLookUp" -}}
{{- range include "collectors.roles" . | fromJson }}{{ if .rules }}true{{ end }}{{ end }}
{{- end }}

{{/* Takes $. `helm template` and Argo CD answer every lookup with nothing, whereas a cluster returns at least an empty list. */}}
{{- define "collectors.seesCluster" -}}
{{- if lookup "v1" "ServiceAccount" .Release.Namespace "" }}true{{ end }}
{{- end }}

{{/* The size of the role's claim, or its share of the node's disk. */}}
{{- define "collectors.size" -}}
{{- dig "persistence" "size" (eq (last .) "gateway" | ternary "10Gi" "2Gi") (get (first .).Values (last .)) }}
{{- end }}

{{/* JSON: the role's workload in the cluster, or an empty object. */}}
{{- define "collectors.running" -}}
{{- $running := dict }}
{{- range $kind := eq (last .) "agent" | ternary (list "DaemonSet") (list "Deployment" "StatefulSet") }}
{{- $running = lookup "apps/v1" $kind (first $).Release.Namespace (include "collectors.name" $) | default $running }}
{{- end }}
{{- toJson $running }}
{{- end }}
