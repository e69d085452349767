# The CPU, memory, disk and network use of one node and its pods.
receivers:
  # Newer collectors also call it kubelet_stats.
  kubeletstats:
    collection_interval: 30s
    auth_type: serviceAccount
    endpoint: "https://${env:K8S_NODE_IP}:10250"
    # The chart sets this variable under agent.verifyKubelet=false.
    insecure_skip_verify: "${env:KUBELET_INSECURE_SKIP_VERIFY:-false}"
service:
  pipelines:
    metrics/kubelet: {receivers: [kubeletstats]}
