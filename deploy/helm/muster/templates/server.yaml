{{- $name := include "muster.name" . }}
{{- $isCluster := eq .Values.mode "cluster" }}
{{- $cluster := .Values.cluster }}
{{- $server := .Values.server }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "muster.metadata" (list . "server" $name) | nindent 2 }}
spec:
  replicas: {{ if .Values.restore.file }}0{{ else if $isCluster }}{{ $cluster.nodes }}{{ else }}1{{ end }}
  # Node IDs start at 1.
  ordinals: {start: 1}
  serviceName: {{ $name }}-pods
  # No initial member is ready until all of them run.
  podManagementPolicy: Parallel
  {{- if $isCluster }}
  # A node is ready once it knows the leaders. The others may still have its old address, and it may be catching up.
  minReadySeconds: {{ $cluster.minReadySeconds | default 35 }}
  {{- end }}
  selector:
    matchLabels: {{- include "muster.selector" (list . "server") | nindent 6 }}
  template:
    metadata: {{- include "muster.podMetadata" (list . "server") | nindent 6 }}
    spec:
      {{- include "muster.pod" (list . (set (omit $server "affinity") "affinity" (include "muster.nodeAffinity" . | fromJson))) | nindent 6 }}
      {{- if $isCluster }}
      {{- include "muster.spread" (list . "server" $cluster.spread) | nindent 6 }}
      {{- end }}
      containers:
        - name: muster
          {{- include "muster.container" (list . $server) | nindent 10 }}
          {{- if $isCluster }}
          command:
            - /bin/sh
            - -c
            - | {{- .Files.Get "files/start-node.sh" | nindent 14 }}
            - start-node
          {{- end }}
          args:
            {{- if $isCluster }}
            - node
            - --listen={{ .Values.bindAddress }}:4322
            {{- with $cluster.zone }}
            - --zone={{ . }}
            {{- end }}
            {{- with $cluster.partitions }}
            - --partitions={{ . }}
            {{- end }}
            {{- with $cluster.replicationFactor }}
            - --replication-factor={{ . }}
            {{- end }}
            {{- else }}
            - serve
            {{- include "muster.edgeArgs" . | nindent 12 }}
            {{- end }}
            - --data-dir=/var/lib/muster/data
            - --admin-token-file=/etc/muster/client/token
            {{- include "muster.commonArgs" . | nindent 12 }}
            {{- with $server.keepAbsent }}
            - --keep-absent={{ . }}
            {{- end }}
            {{- if $server.otelcol }}
            - --otelcol=/usr/local/bin/otelcol
            {{- end }}
            {{- range $server.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            {{- include "muster.clientEnv" . | nindent 12 }}
            {{- if $isCluster }}
            - {name: PEER_DOMAIN, value: {{ include "muster.peerDomain" . }}}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- range $variable, $key := dict "NODES" "nodes" "INITIAL_MEMBERS" "initialMembers" "BOOTSTRAPPING_PODS" "bootstrappingPods" }}
            - name: {{ $variable }}
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: {{ $key }}}}
            {{- end }}
            {{- with $cluster.zoneLabel }}
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: {{ printf "metadata.labels['%s']" . | quote }}}}
            {{- end }}
            {{- end }}
            {{- with $server.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: metrics, containerPort: 4323}
            {{- if $isCluster }}
            - {name: peer, containerPort: 4322}
            {{- else }}
            {{- include "muster.edgePorts" . | nindent 12 }}
            {{- end }}
          {{- include "muster.probes" . | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/muster}
            - {name: tmp, mountPath: /tmp}
            {{- include "muster.clientMount" . | nindent 12 }}
            {{- if $isCluster }}
            - {name: own-certificate, mountPath: /etc/muster/peer, readOnly: true}
            {{- else }}
            - {name: certificates, mountPath: /etc/muster/tls, readOnly: true}
            {{- include "muster.ssoMount" . | nindent 12 }}
            {{- end }}
            {{- with $server.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- if $isCluster }}
        - name: copy-key
          {{- /* Equal requests and limits keep the pod's QoS class. `--reuse-values` would miss a default in values.yaml. */}}
          {{- $small := dict "cpu" "50m" "memory" "32Mi" }}
          {{- $resources := $server.sidecarResources | default (dict "requests" $small "limits" $small) }}
          {{- include "muster.container" (list . (dict "resources" $resources)) | nindent 10 }}
          command:
            - /bin/sh
            - -c
            - | {{- .Files.Get "files/copy-key.sh" | nindent 14 }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          volumeMounts:
            - {name: certificates, mountPath: /etc/muster/peers, readOnly: true}
            - {name: own-certificate, mountPath: /etc/muster/peer}
        {{- end }}
      volumes:
        - {name: tmp, emptyDir: {sizeLimit: 64Mi}}
        {{- if $isCluster }}
        - {name: own-certificate, emptyDir: {medium: Memory, sizeLimit: 8Mi}}
        {{- end }}
        {{- include "muster.clientVolume" . | nindent 8 }}
        - name: certificates
          {{- if $isCluster }}
          # Lists more pods than exist, so that scaling up to nine leaves the pod template unchanged.
          projected:
            sources:
              {{- range untilStep 1 (int (add1 (max 9 $cluster.nodes))) 1 }}
              - secret:
                  name: {{ $name }}-{{ . }}-tls
                  optional: true
                  items:
                    - {key: tls.crt, path: {{ . }}/tls.crt}
                    - {key: tls.key, path: {{ . }}/tls.key}
                    - {key: ca.crt, path: {{ . }}/ca.crt}
              {{- end }}
          {{- else }}
          secret: {secretName: {{ $name }}-tls}
          {{- end }}
        {{- if not $isCluster }}
        {{- include "muster.ssoVolume" . | nindent 8 }}
        {{- end }}
        {{- with $server.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec: {{- include "muster.claimSpec" $server.storage | nindent 8 }}
