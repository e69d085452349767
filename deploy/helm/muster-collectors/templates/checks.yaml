{{- /* Rules that the values schema cannot express. This file renders nothing. */ -}}
{{- if not .Values.image.repository }}
{{- fail "image.repository is not set: build the image with `deploy/images/build collector`, push it to your registry and name it here" }}
{{- end }}
{{- if not .Values.clusterName }}
{{- fail "clusterName is not set: name this Kubernetes cluster, so that Muster can tell its collectors from those of others" }}
{{- end }}
{{- if not .Values.muster.endpoint }}
{{- fail "muster.endpoint is not set: give Muster's OpAMP URL, such as wss://muster.muster.svc:4320/v1/opamp" }}
{{- end }}
{{- if not .Values.muster.tokenSecret }}
{{- fail "muster.tokenSecret is not set: put the output of `muster tokens create NAME` in a Secret, under the key `token`" }}
{{- end }}
{{- if and .Values.muster.caSecret (regexMatch "^(ws|http)://" .Values.muster.endpoint) }}
{{- fail "muster.caSecret has no effect on an endpoint without TLS: use wss:// or https:// in muster.endpoint" }}
{{- end }}
{{- if .Values.cluster.updateStrategy }}
{{- fail "cluster.updateStrategy has no effect: that role always stops its one pod first" }}
{{- end }}
{{- range $role, $values := include "collectors.roles" . | fromJson }}
{{- if and $values.fallbackConfig (semverCompare "<0.158.0" (include "collectors.version" $)) }}
{{- fail (printf "%s.fallbackConfig needs Supervisor 0.158 or newer" $role) }}
{{- end }}
{{- end }}
{{- if not (include "collectors.seesCluster" .) }}
{{- $undecided := list }}
{{- range $role, $values := include "collectors.roles" . | fromJson }}
{{- if not (or (kindIs "bool" (dig "persistence" "enabled" "auto" $values)) (include "collectors.persists" (list $ $role))) }}
{{- $undecided = append $undecided (printf "%s.persistence.enabled" $role) }}
{{- end }}
{{- end }}
{{- $policy := .Values.gateway.networkPolicy | default dict }}
{{- if and .Values.gateway.enabled (not (kindIs "bool" $policy.enabled)) (not $policy.from) }}
{{- $undecided = append $undecided "gateway.networkPolicy.enabled" }}
{{- end }}
{{- with $undecided }}
{{- fail (printf "Helm sees no cluster, so it cannot choose for `auto`: set %s. Use true for a new release, and false for what a running one lacks" (join ", " .)) }}
{{- end }}
{{- end }}
{{- if and .Values.agent.enabled .Values.agent.podLogs (include "collectors.mayLookUp" .) }}
{{- $standard := dig "metadata" "labels" "pod-security.kubernetes.io/enforce" "privileged" (lookup "v1" "Namespace" "" .Release.Namespace) }}
{{- if ne $standard "privileged" }}
{{- fail (printf "agent.podLogs needs a host path, and the namespace enforces the Pod Security Standard %s: use another namespace, or set agent.podLogs to false" $standard) }}
{{- end }}
{{- end }}
{{- $agent := list . "agent" }}
{{- if and .Values.agent.enabled (include "collectors.persists" $agent) }}
{{- if include "collectors.surges" $agent }}
{{- fail "agent.updateStrategy has a maxSurge, so two pods would share their state: set it to 0, or agent.persistence.enabled to false" }}
{{- end }}
{{- if not (include "collectors.user" $agent) }}
{{- fail "agent.persistence needs the user who is to own the host path: set runAsUser in podSecurityContext" }}
{{- end }}
{{- end }}
{{- $name := include "collectors.name" (list . "gateway") }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,62}$" $name) }}
{{- fail (printf "the name %q is not a DNS label: set fullnameOverride" $name) }}
{{- end }}
