# Reports the state of the cluster's nodes and workloads to the gateway collectors.
receivers:
  k8s_cluster: {collection_interval: 30s}
processors:
  memory_limiter: {check_interval: 1s, limit_percentage: 75, spike_limit_percentage: 20}
  resource/cluster:
    attributes: [{key: k8s.cluster.name, value: "${env:K8S_CLUSTER_NAME}", action: insert}]
exporters:
  otlp_http:
    endpoint: "http://${env:GATEWAY_HOST}:4318"
    sending_queue:
      batch: {sizer: bytes, flush_timeout: 200ms, min_size: 500000}
service:
  pipelines:
    metrics: {receivers: [k8s_cluster], processors: [memory_limiter, resource/cluster], exporters: [otlp_http]}
