# Receives OTLP from the pods of one node, adds their Kubernetes attributes and forwards it to the gateway collectors.
receivers:
  otlp:
    protocols:
      grpc: {endpoint: ":4317"}
      http: {endpoint: ":4318"}
processors:
  memory_limiter: {check_interval: 1s, limit_percentage: 75, spike_limit_percentage: 20}
  k8s_attributes:
    filter: {node_from_env_var: K8S_NODE_NAME}
    wait_for_metadata: true
exporters:
  otlp_http:
    endpoint: "http://${env:GATEWAY_HOST}:4318"
    sending_queue:
      batch: {sizer: bytes, flush_timeout: 200ms, min_size: 500000}
service:
  pipelines:
    logs: {receivers: [otlp], processors: [memory_limiter, k8s_attributes], exporters: [otlp_http]}
    metrics: {receivers: [otlp], processors: [memory_limiter, k8s_attributes], exporters: [otlp_http]}
    traces: {receivers: [otlp], processors: [memory_limiter, k8s_attributes], exporters: [otlp_http]}
