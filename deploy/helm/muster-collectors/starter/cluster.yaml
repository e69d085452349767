# Reports the state of the cluster's nodes and workloads to the gateway collectors.
receivers:
  k8s_cluster: {collection_interval: 30s}
processors:
  memory_limiter: {check_interval: 1s, limit_percentage: 75, spike_limit_percentage: 20}
  batch: {}
exporters:
  otlp_http: {endpoint: "http://${env:GATEWAY_HOST}:4318"}
service:
  pipelines:
    metrics: {receivers: [k8s_cluster], processors: [memory_limiter, batch], exporters: [otlp_http]}
