# The CPU, memory, disk and network use of one node and its pods.
receivers:
  # Newer collectors also call it kubelet_stats.
  kubeletstats:
    collection_interval: 30s
    auth_type: serviceAccount
    endpoint: "https://${env:K8S_NODE_IP}:10250"
    # Many kubelets sign their own certificates. Remove this if the cluster's CA signs yours.
    insecure_skip_verify: true
service:
  pipelines:
    metrics/kubelet: {receivers: [kubeletstats]}
