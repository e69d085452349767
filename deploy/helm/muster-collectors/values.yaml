# Required. Reported as k8s.cluster.name; give each Kubernetes cluster its own.
clusterName: ""

image:
  # Required. `deploy/images/build collector` builds the image; push it to your registry.
  repository: ""
  # Default: supervisor.version.
  tag: ""
  # The image's architecture, such as arm64: pods run only on such hosts. `any` for a multi-architecture image.
  # Default: amd64 at install. An upgrade keeps what the release has.
  architecture: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The prefix of all object names. Default: the release name.
fullnameOverride: ""

muster:
  # Required, such as wss://muster.muster.svc:4320/v1/opamp.
  endpoint: ""
  # Required. A Secret whose key `token` holds an agent token.
  tokenSecret: ""
  # A Secret whose key `ca.crt` verifies the endpoint. Default: the image's CA certificates.
  caSecret: ""

supervisor:
  # The version in the image, which decides the keys of its config. Default: the chart's appVersion.
  version: ""
  # Covers stopping the old collector (up to 10s) and starting the new one.
  applyTimeout: 30s
  # Merged over the generated Supervisor config, such as {agent: {args: [--feature-gates=NAME]}}.
  extraConfig: {}

# More attributes for selectors, such as {env: prod}.
attributes: {}

# One pod on each node. Its Service routes to the pod on the sender's node.
agent:
  enabled: true
  # Mounts /var/log/pods, which the starter family then reads. The namespace must allow host paths.
  podLogs: false
  # Lets the pods read their kubelet's metrics, which the starter family then collects.
  kubeletMetrics: false
  # Set false if the kubelets sign their own certificates. The pod's token then goes to an unverified peer.
  verifyKubelet: true
  # Keeps each pod's uid, config and queues on its node, below /var/lib/muster-collectors, so that they outlive the pod.
  persistence:
    # auto: an install has it if Helm sees that the cluster allows it, and an upgrade keeps what the release has.
    # podLogs turns it on too. `helm template` and Argo CD see no cluster, and need true or false.
    enabled: auto
    # The pod's share of the node's disk. Queues get an eighth, because their files grow larger than their content.
    size: 2Gi
  # Default: with persistence, stop a node's old pod first, because two must not share their state.
  # Without it, start the new pod first, so that the node's senders are never refused.
  updateStrategy: {}
  # A whole collector config for a pod that has none and cannot reach Muster. It has no overlays. Default: the pod waits.
  fallbackConfig: ""
  # A pod is ready once it accepts TCP connections on the first port. Muster refuses a config that closes a TCP port of this list.
  ports:
    - {name: otlp-http, port: 4318}
    - {name: otlp-grpc, port: 4317}
  # Read access to the Kubernetes API, here for the k8s_attributes processor.
  rules:
    - {apiGroups: [""], resources: [pods, namespaces, nodes], verbs: [get, list, watch]}
    - {apiGroups: [apps], resources: [replicasets], verbs: [get, list, watch]}
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 512Mi}
  # A Secret that is mounted at /etc/backend, as for the gateways. Default: none.
  backendSecret: ""
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}
  podLabels: {}
  serviceAccountAnnotations: {}
  podSecurityContext: {}
  nodeSelector: {}
  tolerations: [{operator: Exists, effect: NoSchedule}]
  affinity: {}
  # Default: a class of the chart's, which is scheduled before applications and evicts none of them. null for no class.
  priorityClassName: ""

# Receives from the other two roles and exports to your backend.
gateway:
  enabled: true
  replicas: 2
  # Keeps each pod's uid, config and queues on a claim of its own. The role is then a StatefulSet.
  persistence:
    # auto: as for the agents. An install has it if the cluster has a default StorageClass, or className is set.
    enabled: auto
    className: ""
    # Queues get an eighth, also without a claim.
    size: 10Gi
  # Whatever reaches the gateways is exported with their credentials, so only this namespace may connect.
  networkPolicy:
    # auto: an install has it, and an upgrade keeps what the release has. `from` turns it on too.
    enabled: auto
    # More NetworkPolicy peers, such as [{namespaceSelector: {matchLabels: {team: shop}}}].
    from: []
  fallbackConfig: ""
  ports:
    - {name: otlp-http, port: 4318}
    - {name: otlp-grpc, port: 4317}
  rules: []
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 1Gi}
  # A Secret that is mounted at /etc/backend, for ${file:/etc/backend/KEY}. `muster agents restart` reads a changed file,
  # but not a changed variable. Default: the Secret named like the gateways with -backend at the end, if it exists.
  backendSecret: ""
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}
  podLabels: {}
  serviceAccountAnnotations: {}
  podSecurityContext: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

# A single pod for cluster-wide receivers, which would report twice if there were two.
cluster:
  enabled: true
  persistence:
    enabled: auto
    className: ""
    size: 2Gi
  fallbackConfig: ""
  ports: []
  # For the k8s_cluster receiver.
  rules:
    - apiGroups: [""]
      resources: [events, namespaces, nodes, persistentvolumeclaims, persistentvolumes, pods, replicationcontrollers, resourcequotas, services]
      verbs: [get, list, watch]
    - {apiGroups: [apps], resources: [daemonsets, deployments, replicasets, statefulsets], verbs: [get, list, watch]}
    - {apiGroups: [autoscaling], resources: [horizontalpodautoscalers], verbs: [get, list, watch]}
    - {apiGroups: [batch], resources: [cronjobs, jobs], verbs: [get, list, watch]}
    - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch]}
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 512Mi}
  backendSecret: ""
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}
  podLabels: {}
  serviceAccountAnnotations: {}
  podSecurityContext: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

# For every pod, unless its role has one of its own. On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
