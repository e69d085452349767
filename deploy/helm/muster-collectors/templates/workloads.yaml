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
{{- range eq $role "agent" | ternary (list "DaemonSet") (list "Deployment" "StatefulSet") }}
{{- with lookup "apps/v1" . $.Release.Namespace $name }}
{{- $architecture = dig "spec" "template" "spec" "nodeSelector" "kubernetes.io/arch" "any" . }}
{{- end }}
{{- end }}
{{- /* Values may have mounted the logs before the chart could. */}}
{{- $mountsLogs := $values.podLogs }}
{{- range $values.extraVolumeMounts }}
{{- if eq (trimSuffix "/" .mountPath) "/var/log/pods" }}{{ $mountsLogs = false }}{{ end }}
{{- end }}
{{- $image := printf "%s:%s" $.Values.image.repository ($.Values.image.tag | default (include "collectors.version" $)) }}
{{- $architecture = $.Values.image.architecture | default $architecture }}
{{- $platform := dict "kubernetes.io/os" "linux" }}
{{- if ne $architecture "any" }}
{{- $_ := set $platform "kubernetes.io/arch" $architecture }}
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
          requests: {storage: {{ dig "persistence" "size" (eq $role "gateway" | ternary "10Gi" "2Gi") $values }}}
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
      {{- if and $persists (eq $role "agent") }}
      # The kubelet creates a host path for root, and applies no fsGroup to it.
      initContainers:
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
        {{- with $.Values.muster.caSecret }}
        - name: muster-ca
          secret:
            secretName: {{ quote . }}
            items: [{key: ca.crt, path: ca.crt}]
        {{- end }}
        {{- with $values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
