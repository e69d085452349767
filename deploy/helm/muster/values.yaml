# single: one `muster serve` pod. cluster: Raft nodes behind stateless gateways. Fixed at install.
mode: single

image:
  # Required. `make image` builds the image; push it to your registry.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  # The image's architecture, such as amd64 or arm64: pods run only on such hosts. `any` if all hosts can run it.
  architecture: any
  pullPolicy: IfNotPresent
  pullSecrets: []

# The prefix of all object names. Default: the release name, with "-muster" unless it contains "muster".
fullnameOverride: ""
clusterDomain: cluster.local
# Use "[::]" for IPv6 or dual-stack pods.
bindAddress: 0.0.0.0
logFormat: json

adminToken:
  # A Secret whose key `token` holds 32 to 256 characters. Default: the chart generates one.
  existingSecret: ""

sso:
  # OpenID Connect issuers and their roles, as in the file of --sso-config. See docs/operate/sso.md.
  issuers: []
  # A Secret whose key `ca.crt` is mounted at /etc/muster/sso/ca.crt, for an issuer's caFile.
  caSecret: ""

certificates:
  # generated, cert-manager, or existing (you create the Secrets).
  source: generated
  # More DNS names for the certificate that agents and operators see.
  extraNames: []
  # For cert-manager: a private issuer that sets ca.crt. Default: the chart creates a CA.
  issuerRef: {}

# The StatefulSet: the server in single mode, the nodes in cluster mode.
server:
  # Both are fixed at install. docs/operate/kubernetes.md describes how to grow the volumes.
  storage:
    size: 10Gi
    # Required if the cluster has no default StorageClass, like a new one on EKS.
    className: ""
  # Removes the records of pods this long after they have gone, such as 24h. Default: keep them.
  keepAbsent: ""
  # Validate configs and run leak tests with the collector that `make image OTELCOL=FILE` adds to the image.
  otelcol: false
  # For about 50,000 agents: see docs/operate/sizing.md.
  resources:
    requests: {cpu: 500m, memory: 1Gi}
  # For the sidecar that gives a node its key. Default: requests and limits of 50m and 32Mi.
  sidecarResources: {}
  extraArgs: []
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

cluster:
  # Fixed at install.
  name: muster
  nodes: 3
  # The first pods bootstrap the cluster and the others join it: 1, 3 or 5. Fixed at install.
  initialMembers: 3
  # Read at bootstrap only. Default: the server's.
  partitions: null
  replicationFactor: null
  region: ""
  # One zone for all nodes, or the pod label that holds each node's zone.
  zone: ""
  zoneLabel: ""
  # Gives a pod that `muster cluster remove` has removed a new identity, such as {"4": 1}. Its node ID is the ordinal plus 100
  # times this number. A pod that has only lost its volume needs no entry.
  replacements: {}
  # After nodes join, run a Job that moves replicas to them.
  rebalance: true
  # How long a node must be ready before the next one restarts. Keep it above the time for which DNS answers are cached.
  minReadySeconds: 35
  # Confirms that the nodes above `nodes` were removed with `muster cluster remove` and `apply`.
  allowShrink: false
  # DoNotSchedule leaves a pod Pending rather than break the rule. ScheduleAnyway only prefers it.
  spread:
    # Each node has its own host.
    hosts: DoNotSchedule
    # The nodes are spread evenly over at least three zones.
    zones: ScheduleAnyway

# Cluster mode only.
gateway:
  replicas: 2
  autoscaling:
    enabled: false
    minReplicas: 2
    maxReplicas: 10
    targetCPUUtilizationPercentage: 70
  # For about 10,000 wss agents on each gateway, with room for a large wave.
  resources:
    requests: {cpu: 250m, memory: 768Mi}
  extraArgs: []
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

service:
  type: ClusterIP
  annotations: {}

# An Ingress is created for each host that is set. examples/ has values for GKE, AWS and nginx.
ingress:
  className: ""
  opamp: {host: "", tlsSecret: "", annotations: {}}
  api: {host: "", tlsSecret: "", annotations: {}}

# Addresses or CIDR ranges of the proxies, such as Ingress controllers, whose X-Forwarded-For names the client.
trustedProxies: []

# Values of --limit for the pods that agents and operators connect to, such as {keep_alive: 620s}.
limits: {}

# More objects to create with the release, such as a BackendConfig on GKE.
extraObjects: []

# The peer port accepts only this release's pods. Each list holds NetworkPolicy peers.
networkPolicy:
  enabled: true
  # These two ports require tokens. Default: everyone.
  agentsFrom: []
  operatorsFrom: []
  # This port has no token. Default: this namespace, and with monitoring.podMonitor the Prometheus Operator's pods.
  # An upgrade leaves an open port open until you set this.
  metricsFrom: []

backup:
  # auto: on for a new single server, unless existingClaim or s3.url is set. An upgrade keeps what the release has.
  enabled: auto
  schedule: "17 2 * * *"
  # The number of newest backups to keep.
  keep: 7
  # A Secret whose key `key` holds 64 hex digits. Default: backups are not encrypted.
  keySecret: ""
  # Default: the chart creates a claim, which outlives the release.
  existingClaim: ""
  storage:
    # With S3, this limits the temporary copy that a Job keeps on its host.
    size: 20Gi
    # Default under `auto`: that of the server.
    className: ""
  s3:
    # s3://BUCKET/DIRECTORY, used by this release alone. Backups go there instead of to a claim.
    url: ""
    # Default: AWS.
    endpoint: ""
    region: us-east-1
    allowHttp: false
    # A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    credentialsSecret: ""
    # Or your service account for the backup and restore Jobs, with IRSA or EKS Pod Identity.
    serviceAccountName: ""
    # A Secret whose key `ca.crt` verifies the endpoint.
    caSecret: ""

restore:
  # A file on the backup volume, or in backup.s3.url. While this is set, a Job restores it and no server runs.
  file: ""

monitoring:
  # For the PodMonitor and the PrometheusRule, if your Prometheus selects them by label.
  labels: {}
  podMonitor:
    enabled: false
    interval: 15s
  alerts:
    enabled: false
    # The job that scrapes this release. Default: the PodMonitor's.
    job: ""
    # Names of alerts to leave out.
    disabled: []
    # Where your copy of this repository can be browsed. Adds a runbook_url to each alert.
    repositoryUrl: ""
  # A ConfigMap for Grafana's dashboard sidecar.
  dashboards:
    enabled: false
    labels: {grafana_dashboard: "1"}

# The backup, restore and rebalance Jobs. A restore uses server.resources.
jobs:
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  # Such as HTTPS_PROXY, for S3.
  extraEnv: []
  nodeSelector: {}
  tolerations: []

# For every pod. On OpenShift, use examples/openshift.yaml.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
