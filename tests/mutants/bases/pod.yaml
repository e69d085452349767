# A node's agent in Kubernetes: the containers' log files, and OTLP from its pods.
extensions:
  file_storage: {directory: "${env:STATE}/positions", create_directory: true}
receivers:
  file_log/pods:
    include:
      - ${env:LOGS}/pods/shop_*/*/*.log
      - ${env:LOGS}/pods/ingress_*/*/*.log
    exclude:
      - ${env:LOGS}/pods/*/istio-proxy/*.log
    start_at: beginning
    include_file_path: true
    poll_interval: 1s
    storage: file_storage
    retry_on_failure: {enabled: true}
    operators:
      - {type: container, format: containerd}
      - {type: filter, expr: 'body contains "DEBUG"'}
  file_log/jobs:
    include: ["${env:LOGS}/pods/jobs_*/*/*.log"]
    include_file_path: true
    poll_interval: 1s
    storage: file_storage
    operators:
      - {type: container}
  otlp:
    protocols:
      http: {endpoint: "${env:HOST_IP}:4318", max_request_body_size: 100000}
processors:
  memory_limiter: {check_interval: 1s, limit_mib: 400}
  attributes:
    actions:
      - {key: user.email, action: delete}
      - {key: cluster, value: berlin, action: insert}
  transform:
    error_mode: propagate
    trace_statements:
      - replace_pattern(span.name, "[?].*", "")
    log_statements:
      - set(log.attributes["node"], "${env:HOST}")
      - truncate_all(log.attributes, 4096)
  filter/noise:
    error_mode: ignore
    trace_conditions:
      - span.attributes["http.route"] == "/healthz"
    log_conditions:
      - log.severity_text == "DEBUG"
  batch: {timeout: 3s, send_batch_size: 512, send_batch_max_size: 1024}
exporters:
  otlp_http:
    endpoint: http://${env:HOST_IP}:9000
    retry_on_failure: {enabled: true, max_elapsed_time: 300s}
  otlp_http/metrics:
    endpoint: http://${env:HOST_IP}:9090/api/v1/otlp
service:
  extensions: [file_storage]
  pipelines:
    logs:
      receivers: [file_log/pods, file_log/jobs, otlp]
      processors: [memory_limiter, filter/noise, attributes, transform, batch]
      exporters: [otlp_http]
    traces:
      receivers: [otlp]
      processors: [memory_limiter, filter/noise, attributes, transform, batch]
      exporters: [otlp_http]
    metrics:
      receivers: [otlp]
      processors: [memory_limiter, attributes, batch]
      exporters: [otlp_http/metrics]
