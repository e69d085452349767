{{- if eq .Values.mode "cluster" }}
{{- $name := include "muster.name" . }}
{{- $gateway := .Values.gateway }}
{{- $metadata := include "muster.metadata" (list . "gateway" (printf "%s-gateway" $name)) }}
{{- /* Gateways discover the other nodes from these. */}}
{{- $seeds := list }}
{{- range list 1 2 3 }}
{{- $seeds = append $seeds (printf "%s-%d.%s:4322" $name . (include "muster.peerDomain" $)) }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- $metadata | nindent 2 }}
spec:
  {{- if .Values.restore.file }}
  replicas: 0
  {{- else if not $gateway.autoscaling.enabled }}
  replicas: {{ $gateway.replicas }}
  {{- end }}
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {{- include "muster.selector" (list . "gateway") | nindent 6 }}
  template:
    metadata: {{- include "muster.podMetadata" (list . "gateway") | nindent 6 }}
    spec:
      {{- include "muster.pod" (list . $gateway) | nindent 6 }}
      {{- include "muster.spread" (list . "gateway" (dict "hosts" "ScheduleAnyway" "zones" "ScheduleAnyway")) | nindent 6 }}
      containers:
        - name: muster
          {{- include "muster.container" (list . $gateway) | nindent 10 }}
          args:
            - gateway
            - --nodes={{ join "," $seeds }}
            - --peer-cert=/etc/muster/peer/tls.crt
            - --peer-key=/etc/muster/peer/tls.key
            - --peer-ca=/etc/muster/peer/ca.crt
            {{- include "muster.edgeArgs" . | nindent 12 }}
            {{- include "muster.commonArgs" . | nindent 12 }}
            {{- range $gateway.extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- with $gateway.extraEnv }}
          env: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: metrics, containerPort: 4323}
            {{- include "muster.edgePorts" . | nindent 12 }}
          {{- include "muster.probes" . | nindent 10 }}
          # Lets load balancers drop the pod before it stops accepting connections.
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          volumeMounts:
            - {name: tls, mountPath: /etc/muster/tls, readOnly: true}
            - {name: peer, mountPath: /etc/muster/peer, readOnly: true}
            {{- include "muster.ssoMount" . | nindent 12 }}
            {{- with $gateway.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - {name: tls, secret: {secretName: {{ $name }}-tls}}
        - {name: peer, secret: {secretName: {{ $name }}-gateway-tls}}
        {{- include "muster.ssoVolume" . | nindent 8 }}
        {{- with $gateway.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- if $gateway.autoscaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {{- $metadata | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $name }}-gateway}
  minReplicas: {{ $gateway.autoscaling.minReplicas }}
  maxReplicas: {{ $gateway.autoscaling.maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: {{ $gateway.autoscaling.targetCPUUtilizationPercentage }}}
  # The agents of a removed gateway all reconnect, which raises the load on the others.
  behavior:
    scaleDown:
      policies: [{type: Pods, value: 1, periodSeconds: 300}]
{{- end }}
{{- end }}
