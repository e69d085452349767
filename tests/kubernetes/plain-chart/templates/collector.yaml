{{- $isAgent := eq .Values.mode "daemonset" }}
{{- $labels := dict "app.kubernetes.io/name" .Chart.Name "app.kubernetes.io/component" .Release.Name "app.kubernetes.io/instance" .Release.Name | toJson }}
{{- $config := deepCopy .Values.config }}
{{- range $section := list $config.receivers $config.service.pipelines }}
{{- range $key, $value := $section }}{{ if kindIs "invalid" $value }}{{ $_ := unset $section $key }}{{ end }}{{ end }}
{{- end }}
{{- $logs := $config.service.pipelines.logs }}
{{- $volumes := list (dict "name" "config" "configMap" (dict "name" .Release.Name)) }}
{{- $mounts := list (dict "name" "config" "mountPath" "/conf") }}
{{- if .Values.presets.logsCollection.enabled }}
{{- $_ := set $config.receivers "file_log" (merge (dict "include_file_path" true "operators" (list (dict "type" "container"))) $config.receivers.file_log) }}
{{- $_ := set $logs "receivers" (append $logs.receivers "file_log") }}
{{- $volumes = append $volumes (dict "name" "pods" "hostPath" (dict "path" "/var/log/pods")) }}
{{- $mounts = append $mounts (dict "name" "pods" "mountPath" "/var/log/pods" "readOnly" true) }}
{{- end }}
{{- if .Values.presets.kubernetesAttributes.enabled }}
{{- $_ := set $config.processors "k8s_attributes" (fromYaml "pod_association: [{sources: [{from: resource_attribute, name: k8s.pod.uid}]}]") }}
{{- $_ := set $logs "processors" (prepend $logs.processors "k8s_attributes") }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: {{ .Values.fullnameOverride }}}
rules: [{apiGroups: ["", apps], resources: [pods, namespaces, replicasets], verbs: [get, list, watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: {{ .Values.fullnameOverride }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ .Values.fullnameOverride }}}
subjects: [{kind: ServiceAccount, name: default, namespace: {{ .Release.Namespace }}}]
---
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ .Release.Name }}}
data: {relay.yaml: {{ toYaml $config | toJson }}}
---
apiVersion: v1
kind: Service
metadata: {name: {{ .Release.Name }}}
spec:
  selector: {{ $labels }}
  internalTrafficPolicy: {{ $isAgent | ternary "Local" "Cluster" }}
  ports: [{port: 4318}]
---
apiVersion: apps/v1
kind: {{ $isAgent | ternary "DaemonSet" "Deployment" }}
metadata: {name: {{ .Release.Name }}, labels: {{ $labels }}}
spec:
  {{- if not $isAgent }}
  replicas: {{ .Values.replicaCount }}
  {{- end }}
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata:
      labels: {{ $labels }}
      annotations: {checksum: {{ toJson .Values.config | sha256sum }}}
    spec:
      nodeSelector: {{ merge (dict "kubernetes.io/arch" "amd64") (.Values.nodeSelector | default dict) | toJson }}
      tolerations: {{ toJson .Values.tolerations }}
      securityContext: {{ toJson .Values.podSecurityContext }}
      initContainers: {{ toJson .Values.initContainers }}
      containers:
        - name: collector
          image: {{ .Values.image.repository }}:{{ .Values.image.tag }}
          {{- with .Values.command.name }}
          command: [/{{ . }}]
          {{- end }}
          args: {{ concat (list "--config=/conf/relay.yaml") .Values.command.extraArgs | toJson }}
          securityContext: {runAsNonRoot: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, seccompProfile: {type: RuntimeDefault}}
          env:
            {{- $fields := dict "MY_POD_IP" "status.podIP" "OTEL_K8S_POD_IP" "status.podIP" "OTEL_K8S_POD_NAME" "metadata.name" }}
            {{- range $name, $field := merge $fields (dict "OTEL_K8S_NODE_NAME" "spec.nodeName" "OTEL_K8S_NODE_IP" "status.hostIP" "OTEL_K8S_NAMESPACE" "metadata.namespace") }}
            - {name: {{ $name }}, valueFrom: {fieldRef: {fieldPath: {{ $field }}}}}
            {{- end }}
            {{- range .Values.extraEnvs }}
            - {{ toJson . }}
            {{- end }}
          {{- with .Values.startupProbe }}
          startupProbe: {{ toJson . }}
          {{- end }}
          livenessProbe: {httpGet: {path: /, port: 13133}}
          readinessProbe: {httpGet: {path: /, port: 13133}}
          volumeMounts: {{ concat $mounts (.Values.extraVolumeMounts | default list) | toJson }}
      volumes: {{ tpl (concat $volumes (.Values.extraVolumes | default list) | toJson) . }}
