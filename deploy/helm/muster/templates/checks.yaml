{{- /* Rules that the values schema cannot express. This file renders nothing. */ -}}
{{- $name := include "muster.name" . }}
{{- $cluster := .Values.cluster }}
{{- $isCluster := eq .Values.mode "cluster" }}

{{- if not .Values.image.repository }}
{{- fail "image.repository is not set: build the image with `make image`, push it to your registry and name it here" }}
{{- end }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$" $name) }}
{{- fail (printf "the name %q is not a DNS label of at most 40 characters: set fullnameOverride" $name) }}
{{- end }}
{{- if and .Values.certificates.issuerRef (ne .Values.certificates.source "cert-manager") }}
{{- fail "certificates.issuerRef has no effect: set certificates.source to cert-manager" }}
{{- end }}
{{- if and (eq .Values.certificates.source "cert-manager") (not (.Capabilities.APIVersions.Has "cert-manager.io/v1")) }}
{{- fail "certificates.source is cert-manager, which is not installed: install it, or pass `--api-versions cert-manager.io/v1` to `helm template`" }}
{{- end }}
{{- range $listener := list "opamp" "api" }}
{{- $ingress := get $.Values.ingress $listener }}
{{- /* An AWS load balancer takes its certificate from ACM. */}}
{{- $acm := get ($ingress.annotations | default dict) "alb.ingress.kubernetes.io/certificate-arn" }}
{{- if and $ingress.host (not $ingress.tlsSecret) (not $acm) }}
{{- fail (printf "ingress.%s.tlsSecret is not set, so tokens would travel unencrypted: name a TLS Secret for %s" $listener $ingress.host) }}
{{- end }}
{{- end }}

{{- $names := list }}
{{- $browsers := 0 }}
{{- $usesCa := false }}
{{- range .Values.sso.issuers }}
{{- if has .name $names }}
{{- fail (printf "sso.issuers has the name %q twice: rename one" .name) }}
{{- end }}
{{- $names = append $names .name }}
{{- if .clientId }}{{ $browsers = add1 $browsers }}{{ end }}
{{- $usesCa = or $usesCa (eq (toString .caFile) "/etc/muster/sso/ca.crt") }}
{{- end }}
{{- if gt (int $browsers) 1 }}
{{- fail "sso.issuers has more than one clientId: people sign in with one issuer, so give the others an audience instead" }}
{{- end }}
{{- if ne $usesCa (not (empty .Values.sso.caSecret)) }}
{{- fail "sso.caSecret and an issuer's `caFile: /etc/muster/sso/ca.crt` need each other: set both or neither" }}
{{- end }}
{{- range .Values.trustedProxies }}
{{- if and (contains "/" .) (gt (int (base .)) (ternary 128 32 (contains ":" .))) }}
{{- fail (printf "trustedProxies has %q, whose prefix is longer than its address: correct it" .) }}
{{- end }}
{{- end }}

{{- with .Values.backup.s3 }}
{{- if not .url }}
{{- range $key, $value := omit . "region" }}
{{- if $value }}
{{- fail (printf "backup.s3.%s has no effect: set backup.s3.url" $key) }}
{{- end }}
{{- end }}
{{- else if $.Values.backup.existingClaim }}
{{- fail "backup.s3.url and backup.existingClaim are both set: keep one" }}
{{- else if not (or .credentialsSecret .serviceAccountName) }}
{{- fail "backup.s3 has no credentials: set backup.s3.credentialsSecret or backup.s3.serviceAccountName" }}
{{- else if and (hasPrefix "http:" .endpoint) (not .allowHttp) }}
{{- fail "backup.s3.endpoint is not encrypted: use https, or set backup.s3.allowHttp" }}
{{- end }}
{{- end }}

{{- with .Values.monitoring }}
{{- if and (or .podMonitor.enabled .alerts.enabled) (not ($.Capabilities.APIVersions.Has "monitoring.coreos.com/v1")) }}
{{- fail "monitoring.podMonitor and monitoring.alerts need the Prometheus Operator: install it, or pass `--api-versions monitoring.coreos.com/v1` to `helm template`" }}
{{- end }}
{{- if and .alerts.enabled (not .podMonitor.enabled) (not .alerts.job) }}
{{- fail "monitoring.alerts would match no metrics: set monitoring.podMonitor.enabled, or name your scrape job in monitoring.alerts.job" }}
{{- end }}
{{- end }}

{{- if $isCluster }}
{{- if gt (int $cluster.initialMembers) (int $cluster.nodes) }}
{{- fail "cluster.initialMembers exceeds cluster.nodes: bootstrap needs all initial members, so raise cluster.nodes" }}
{{- end }}
{{- if gt (int $cluster.replicationFactor) (int $cluster.nodes) }}
{{- fail "cluster.replicationFactor exceeds cluster.nodes: raise cluster.nodes" }}
{{- end }}
{{- if and $cluster.zone $cluster.zoneLabel }}
{{- fail "cluster.zone and cluster.zoneLabel are both set: keep one" }}
{{- end }}
{{- if and .Values.restore.file (ne (int $cluster.initialMembers) 1) }}
{{- fail "restore.file restores the first node alone: set cluster.initialMembers to 1, and the others will join it" }}
{{- end }}
{{- if and .Values.restore.file $cluster.replacements }}
{{- fail "cluster.replacements describes the old cluster: remove it for a restore" }}
{{- end }}
{{- with .Values.gateway.autoscaling }}
{{- if and .enabled (gt (int .minReplicas) (int .maxReplicas)) }}
{{- fail "gateway.autoscaling.minReplicas exceeds maxReplicas: raise maxReplicas" }}
{{- end }}
{{- if and .enabled (not (dig "requests" "cpu" "" ($.Values.gateway.resources | default dict))) }}
{{- fail "gateway.autoscaling needs a CPU request: set gateway.resources.requests.cpu" }}
{{- end }}
{{- end }}
{{- else }}
{{- range $key, $value := pick $cluster "partitions" "replicationFactor" "region" "zone" "zoneLabel" "replacements" }}
{{- if $value }}
{{- fail (printf "cluster.%s has no effect on a single server: set mode to cluster" $key) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Kubernetes refuses these changes too, but only after Helm has applied the other objects. */}}
{{- range dig "spec" "volumeClaimTemplates" list (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
{{- $storage := $.Values.server.storage }}
{{- $class := .spec.storageClassName | default "" }}
{{- if ne $class ($storage.className | default "") }}
{{- fail (printf "server.storage.className is fixed at install: set it back to %q. If the claims are still Pending, uninstall, delete them and install again" $class) }}
{{- end }}
{{- $size := toString .spec.resources.requests.storage }}
{{- if ne (include "muster.bytes" $size) (include "muster.bytes" $storage.size) }}
{{- fail (printf "server.storage.size is fixed at install: set it back to %s. To grow the volumes, resize each claim, run `kubectl delete statefulset %s --cascade=orphan` and upgrade again" $size $name) }}
{{- end }}
{{- end }}

{{- with (lookup "v1" "ConfigMap" .Release.Namespace $name).data }}
{{- if ne .mode $.Values.mode }}
{{- fail (printf "mode cannot change from %s: keep it, or back up and restore into a new release" .mode) }}
{{- end }}
{{- if and $.Values.restore.file (ne .restoring "true") }}
{{- fail "restore.file would stop a running release: uninstall it and delete its data volumes first" }}
{{- end }}
{{- if $isCluster }}
{{- range $key, $value := pick . "name" "initialMembers" }}
{{- if ne $value (toString (get $cluster $key)) }}
{{- fail (printf "cluster.%s is fixed at install: set it back to %s" $key $value) }}
{{- end }}
{{- end }}
{{- if and (lt (int $cluster.nodes) (int .nodes)) (not $cluster.allowShrink) }}
{{- fail (printf "cluster.nodes is below the current %s: run `muster cluster remove` and `apply` for the last pods, then set cluster.allowShrink" .nodes) }}
{{- end }}
{{- range $pod, $count := fromJson .replacements }}
{{- if lt (int (get $cluster.replacements $pod)) (int $count) }}
{{- fail (printf "cluster.replacements.%s cannot decrease, because node IDs are never reused: set it back to %v" $pod $count) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
