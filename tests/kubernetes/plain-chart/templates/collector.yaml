{{- $isAgent := eq .Values.mode "daemonset" }}
{{- $labels := dict "app.kubernetes.io/name" .Chart.Name "app.kubernetes.io/component" .Release.Name | toJson }}
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ .Release.Name }}}
data: {relay.yaml: {{ toYaml .Values.config | toJson }}}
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
metadata: {name: {{ .Release.Name }}}
spec:
  {{- if not $isAgent }}
  replicas: 2
  {{- end }}
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata:
      labels: {{ $labels }}
      annotations: {checksum: {{ toJson .Values.config | sha256sum }}}
    spec:
      nodeSelector: {kubernetes.io/arch: amd64}
      initContainers: {{ toJson .Values.initContainers }}
      containers:
        - name: collector
          image: {{ .Values.image.repository }}:0.158.0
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
          volumeMounts: {{ concat (list (dict "name" "config" "mountPath" "/conf")) (.Values.extraVolumeMounts | default list) | toJson }}
      volumes: {{ concat (list (dict "name" "config" "configMap" (dict "name" .Release.Name))) (.Values.extraVolumes | default list) | toJson }}
