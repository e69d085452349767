# A gateway: it routes logs to two backends, derives metrics from all spans, and then samples them.
receivers:
  otlp:
    protocols:
      http: {endpoint: "${env:HOST_IP}:4318"}
  otlp/partners:
    protocols:
      http: {endpoint: "${env:HOST_IP}:4328"}
processors:
  memory_limiter: {check_interval: 1s, limit_mib: 400}
  probabilistic_sampler: {sampling_percentage: 60}
  batch: {timeout: 3s, send_batch_size: 2048}
connectors:
  routing:
    error_mode: ignore
    default_pipelines: [logs/vendor]
    table:
      - context: resource
        condition: attributes["service.name"] == "audit"
        pipelines: [logs/archive]
      - context: resource
        condition: attributes["service.name"] == "ingress"
        pipelines: [logs/archive]
  span_metrics:
    metrics_flush_interval: 5s
    namespace: spans
    dimensions:
      - {name: http.route}
exporters:
  otlp_http/vendor:
    endpoint: http://${env:HOST_IP}:9000
    headers: {x-key: "${env:VENDOR_KEY}"}
    sending_queue: {num_consumers: 4, queue_size: 1000}
  otlp_http/archive:
    endpoint: http://${env:HOST_IP}:9001
    timeout: 30s
service:
  pipelines:
    logs:
      receivers: [otlp, otlp/partners]
      processors: [memory_limiter]
      exporters: [routing]
    logs/vendor:
      receivers: [routing]
      processors: [batch]
      exporters: [otlp_http/vendor]
    logs/archive:
      receivers: [routing]
      processors: [batch]
      exporters: [otlp_http/archive]
    traces:
      receivers: [otlp]
      processors: [memory_limiter, probabilistic_sampler, batch]
      exporters: [otlp_http/vendor]
    traces/all:
      receivers: [otlp]
      processors: [memory_limiter]
      exporters: [span_metrics]
    metrics:
      receivers: [otlp, span_metrics]
      processors: [memory_limiter, batch]
      exporters: [otlp_http/vendor]
