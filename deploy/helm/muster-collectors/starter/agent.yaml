# Receives OTLP from the pods of one node, adds their Kubernetes attributes and the cluster's name, and forwards it to the gateways.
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
    # Pod logs and kubelet metrics name their pod. OTLP comes from its address.
    pod_association:
      - sources: [{from: resource_attribute, name: k8s.pod.ip}]
      - sources: [{from: resource_attribute, name: k8s.pod.uid}]
      - sources: [{from: connection}]
  resource/cluster:
    attributes: [{key: k8s.cluster.name, value: "${env:K8S_CLUSTER_NAME}", action: insert}]
exporters:
  otlp_http:
    endpoint: "http://${env:GATEWAY_HOST}:4318"
    sending_queue:
      batch: {sizer: bytes, flush_timeout: 200ms, min_size: 500000}
service:
  pipelines:
    logs: {receivers: [otlp], processors: [memory_limiter, k8s_attributes, resource/cluster], exporters: [otlp_http]}
    metrics: {receivers: [otlp], processors: [memory_limiter, k8s_attributes, resource/cluster], exporters: [otlp_http]}
    traces: {receivers: [otlp], processors: [memory_limiter, k8s_attributes, resource/cluster], exporters: [otlp_http]}
