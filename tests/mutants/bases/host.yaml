# A host: a busy and a quiet log file, a rarely written one, host metrics and one instrumented service.
extensions:
  file_storage: {directory: "${env:STATE}/positions", create_directory: true}
receivers:
  file_log/app:
    include: ["${env:LOGS}/app.log"]
    exclude: ["${env:LOGS}/*.gz"]
    start_at: end
    poll_interval: 1s
    storage: file_storage
    resource: {service.name: cart}
    operators:
      - type: regex_parser
        regex: '^(?P<time>\S+) (?P<level>[A-Z]+) (?P<message>.*)'
        on_error: send_quiet
        severity: {parse_from: attributes.level}
  file_log/audit:
    include: ["${env:LOGS}/audit.log"]
    start_at: beginning
    poll_interval: 1s
    storage: file_storage
    resource: {service.name: audit}
    operators:
      - type: json_parser
        on_error: drop
        timestamp: {parse_from: attributes.ts, layout: "%Y-%m-%dT%H:%M:%SZ"}
  file_log/cron:
    include: ["${env:LOGS}/cron.log"]
    poll_interval: 1s
    storage: file_storage
  host_metrics:
    collection_interval: 5s
    scrapers: {cpu: {}, memory: {}, load: {}}
  otlp:
    protocols:
      http: {endpoint: "${env:HOST_IP}:4318"}
processors:
  resource:
    attributes:
      - {key: host.name, value: "${env:HOST}", action: upsert}
      - {key: deployment.environment, value: prod, action: insert}
  filter/debug:
    error_mode: ignore
    log_conditions:
      - log.severity_number > 0 and log.severity_number < 9
  batch: {timeout: 3s, send_batch_size: 1024}
exporters:
  otlp_http:
    endpoint: http://${env:HOST_IP}:9000
    timeout: 10s
    sending_queue: {queue_size: 1000}
service:
  extensions: [file_storage]
  pipelines:
    logs:
      receivers: [file_log/app, file_log/audit, file_log/cron, otlp]
      processors: [resource, filter/debug, batch]
      exporters: [otlp_http]
    metrics:
      receivers: [host_metrics, otlp]
      processors: [resource, batch]
      exporters: [otlp_http]
    traces:
      receivers: [otlp]
      processors: [resource, batch]
      exporters: [otlp_http]
