{{- range $role, $values := include "collectors.roles" . | fromJson }}
{{- $this := list $ $role }}
{{- $name := include "collectors.name" $this }}
{{- $config := include "collectors.supervisor" $this }}
{{- with $.Values.supervisor.extraConfig }}
{{- $config = mergeOverwrite (fromYaml $config) . | toYaml }}
{{- end }}
{{- $persists := not (empty (include "collectors.persists" $this)) }}
{{- $kind := eq $role "agent" | ternary "DaemonSet" ($persists | ternary "StatefulSet" "Deployment") }}
{{- /* An upgrade must not move a release that runs on Arm hosts to amd64. */}}
{{- $architecture := "amd64" }}
{{- $running := include "collectors.running" $this | fromJson }}
{{- with $running }}
{{- $architecture = dig "spec" "template" "spec" "nodeSelector" "kubernetes.io/arch" "any" . }}
{{- end }}
{{- /* Values may have mounted the logs before the chart could. */}}
{{- $mountsLogs := $values.podLogs }}
{{- $readsLogs := $values.podLogs }}
{{- range $values.extraVolumeMounts }}
{{- if eq (trimSuffix "/" .mountPath) "/var/log/pods" }}{{ $mountsLogs = false }}{{ $readsLogs = true }}{{ end }}
{{- end }}
{{- $mountsBackend := or $values.backendSecret (eq $role "gateway") }}
{{- range $values.extraVolumeMounts }}
{{- if eq (trimSuffix "/" .mountPath) "/etc/backend" }}{{ $mountsBackend = false }}{{ end }}
{{- end }}
{{- $image := printf "%s:%s" $.Values.image.repository ($.Values.image.tag | default (include "collectors.version" $)) }}
{{- $architecture = $.Values.image.architecture | default $architecture }}
{{- $platform := dict "kubernetes.io/os" "linux" }}
{{- if ne $architecture "any" }}
{{- $_ := set $platform "kubernetes.io/arch" $architecture }}
{{- end }}

{{- /*
The Supervisor's later variables, the time from which pod logs are read and the priority class change the pods. A release without them therefore
gets them with the next change of its image or its Supervisor config, which replaces the pods anyway.
*/}}
{{- $keepsPods := false }}
{{- with dig "spec" "template" dict $running }}
{{- $hasConfig := eq (dig "metadata" "annotations" "checksum/supervisor" "" .) (sha256sum $config) }}
{{- $keepsPods = and $hasConfig (eq (first .spec.containers).image $image) }}
{{- end }}
{{- $stampsLogs := and $readsLogs (not $keepsPods) }}
{{- if not $keepsPods }}
{{- $variables := include "collectors.queueSizes" $this | fromJson }}
{{- /* A parser's error has five attributes of its own, and then its record's. This keeps those in the pod. */}}
{{- $_ := set $variables "OTEL_LOGRECORD_ATTRIBUTE_COUNT_LIMIT" "5" }}
{{- $config = merge (fromYaml $config) (dict "agent" (dict "env" $variables)) | toYaml }}
{{- end }}

{{- /* A role without rules may be installed by someone who cannot create cluster-wide objects. */}}
{{- if and (eq $role "agent") (not $keepsPods) $values.rules (eq (toJson $values.priorityClassName) `""`) }}
{{- $_ := set $values "priorityClassName" (printf "muster-collectors.%s.%s" $.Release.Namespace $name) }}
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: {{ $values.priorityClassName }}
  labels: {{- include "collectors.labels" $this | nindent 4 }}
description: Schedules a new node's collector before its applications, and evicts none of them.
value: 1000000
preemptionPolicy: Never
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "collectors.metadata" $this | nindent 2 }}
data:
  supervisor.yaml: | {{- $config | nindent 4 }}
  {{- with $values.fallbackConfig }}
  fallback.yaml: {{ toJson . }}
  {{- end }}
---
apiVersion: apps/v1
kind: {{ $kind }}
metadata: {{- include "collectors.metadata" $this | nindent 2 }}
spec:
  {{- if eq $kind "StatefulSet" }}
  replicas: {{ $values.replicas | default 1 }}
  serviceName: {{ $name }}
  # Pods that wait for their first config must not hold the others back. An update still replaces one at a time.
  podManagementPolicy: Parallel
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        {{- with dig "persistence" "className" "" $values }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ include "collectors.size" $this }}}
  {{- else if eq $role "gateway" }}
  replicas: {{ $values.replicas }}
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  {{- else if eq $role "cluster" }}
  replicas: 1
  strategy: {type: Recreate}
  {{- else }}
  {{- $order := dict "maxSurge" ($persists | ternary 0 1) "maxUnavailable" ($persists | ternary 1 0) }}
  updateStrategy: {{- $values.updateStrategy | default (dict "type" "RollingUpdate" "rollingUpdate" $order) | toYaml | nindent 4 }}
  {{- end }}
  selector:
    matchLabels: {{- include "collectors.selector" $this | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "collectors.labels" $this | fromYaml) ($values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations: {{- merge (dict "checksum/supervisor" (sha256sum $config)) $values.podAnnotations | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: {{ not (empty $values.rules) }}
      enableServiceLinks: false
      securityContext: {{- include "collectors.securityContext" $this | nindent 8 }}
      {{- with $.Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      nodeSelector: {{- mergeOverwrite $platform ($values.nodeSelector | default dict) | toYaml | nindent 8 }}
      {{- $placement := pick $values "tolerations" "affinity" "priorityClassName" }}
      {{- if and $persists (eq $role "gateway") }}
      {{- $_ := set $placement "affinity" (include "collectors.affinityApart" (list $ $role $values) | fromJson) }}
      {{- end }}
      {{- range $key, $value := $placement }}
      {{- if $value }}
      {{- toYaml (dict $key $value) | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- if eq $role "gateway" }}
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "collectors.selector" $this | nindent 14 }}
        {{- end }}
      {{- end }}
      {{- $hasHostPath := and $persists (eq $role "agent") }}
      {{- if or $hasHostPath $stampsLogs }}
      initContainers:
      {{- end }}
      {{- if $hasHostPath }}
        # The kubelet creates a host path for root, and applies no fsGroup to it.
        - name: chown
          image: {{ quote $image }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command: [/bin/chown, {{ include "collectors.user" $this | quote }}, /var/lib/otelcol]
          securityContext:
            runAsUser: 0
            runAsNonRoot: false
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL], add: [CHOWN]}
          resources: {{- toYaml $values.resources | nindent 12 }}
          volumeMounts:
            - {name: state, mountPath: /var/lib/otelcol}
      {{- end }}
      {{- if $stampsLogs }}
        # Notes when the first pod with this state came to the node. Pod logs are read from then on.
        - name: first-seen
          image: {{ quote $image }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command: [/bin/busybox, cp, -n, /pod/first-seen, /var/lib/otelcol/]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: {{- toYaml $values.resources | nindent 12 }}
          volumeMounts:
            - {name: state, mountPath: /var/lib/otelcol}
            - {name: first-seen, mountPath: /pod}
      {{- end }}
      containers:
        - name: collector
          image: {{ quote $image }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: {{- toYaml $values.resources | nindent 12 }}
          env:
            - name: MUSTER_AGENT_TOKEN
              valueFrom: {secretKeyRef: {name: {{ quote $.Values.muster.tokenSecret }}, key: token}}
            - name: K8S_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: K8S_POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: K8S_POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            {{- if $values.kubeletMetrics }}
            - name: K8S_NODE_IP
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
            {{- if not (dig "verifyKubelet" true $values) }}
            - {name: KUBELET_INSECURE_SKIP_VERIFY, value: "true"}
            {{- end }}
            {{- end }}
            {{- if $stampsLogs }}
            - {name: MUSTER_POD_LOGS_START_AT, value: beginning}
            - {name: MUSTER_POD_LOGS_SINCE, value: "${file:/var/lib/otelcol/first-seen}"}
            {{- end }}
            - {name: K8S_CLUSTER_NAME, value: {{ quote $.Values.clusterName }}}
            {{- if $.Values.gateway.enabled }}
            - {name: GATEWAY_HOST, value: {{ include "collectors.name" (list $ "gateway") }}.{{ $.Release.Namespace }}.svc}
            {{- end }}
            {{- with $values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $values.extraEnvFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: supervisor, containerPort: 13134}
            {{- range $values.ports }}
            - {name: {{ .name }}, containerPort: {{ .port }}, protocol: {{ .protocol | default "TCP" }}}
            {{- end }}
          # Liveness follows the Supervisor alone: a restart would interrupt its rollback of a bad config.
          startupProbe:
            httpGet: {path: /health, port: supervisor}
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /health, port: supervisor}
            timeoutSeconds: 5
            failureThreshold: 6
          {{- with $values.ports }}
          # A new pod gets no traffic until Muster has configured it.
          readinessProbe:
            tcpSocket: {port: {{ (first .).name }}}
            periodSeconds: 2
            {{- if $values.fallbackConfig }}
            # The Supervisor starts the fallback config first, and stops it when Muster answers.
            initialDelaySeconds: 10
            {{- end }}
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          {{- end }}
          volumeMounts:
            - {name: config, mountPath: /etc/otelcol, readOnly: true}
            - {name: state, mountPath: /var/lib/otelcol}
            {{- if $mountsLogs }}
            - {name: pod-logs, mountPath: /var/log/pods, readOnly: true}
            {{- end }}
            {{- if $.Values.muster.caSecret }}
            - {name: muster-ca, mountPath: /etc/muster, readOnly: true}
            {{- end }}
            {{- if $mountsBackend }}
            - {name: muster-backend, mountPath: /etc/backend, readOnly: true}
            {{- end }}
            {{- with $values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        {{- if not $persists }}
        - {name: state, emptyDir: {}}
        {{- else if eq $role "agent" }}
        - name: state
          hostPath: {path: /var/lib/muster-collectors/{{ $.Release.Namespace }}/{{ $name }}, type: DirectoryOrCreate}
        {{- end }}
        {{- if $mountsLogs }}
        - {name: pod-logs, hostPath: {path: /var/log/pods}}
        {{- end }}
        {{- if $stampsLogs }}
        - name: first-seen
          downwardAPI:
            items: [{path: first-seen, fieldRef: {fieldPath: "metadata.annotations['kubernetes.io/config.seen']"}}]
        {{- end }}
        {{- with $.Values.muster.caSecret }}
        - name: muster-ca
          secret:
            secretName: {{ quote . }}
            items: [{key: ca.crt, path: ca.crt}]
        {{- end }}
        {{- if $mountsBackend }}
        - name: muster-backend
          secret:
            secretName: {{ $values.backendSecret | default (printf "%s-backend" $name) | quote }}
            optional: {{ not $values.backendSecret }}
        {{- end }}
        {{- with $values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
