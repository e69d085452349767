# The configs of truth/adoption.rs. Each is merged over `base`, and what it delivers must contain each text of `shows`.
base:
  receivers: {otlp: {protocols: {http: {endpoint: "127.0.0.1:4318"}}}}
  exporters: {otlphttp: {endpoint: "${env:BACKEND}", encoding: json, compression: none}}
  service:
    pipelines:
      logs: {receivers: [otlp], exporters: [otlphttp]}
      traces: {receivers: [otlp], exporters: [otlphttp]}
secret_header:
  shows: [Bearer key-]
  config: {exporters: {otlphttp: {headers: {authorization: "Bearer ${env:API_KEY}"}}}}
file_operators:
  shows: [from a file, warn]
  config:
    receivers:
      filelog:
        include: ["${env:LOG_FILE}"]
        start_at: beginning
        include_file_name: false
        force_flush_period: 0s
        operators:
          - {type: regex_parser, regex: '^(?P<level>\w+) (?P<text>.*)$$', severity: {parse_from: attributes.level}}
          - {type: move, from: attributes.text, to: body}
    service: {pipelines: {logs: {receivers: [otlp, filelog]}}}
span_metrics:
  shows: ['"name":"calls"', tenant]
  config:
    connectors:
      spanmetrics:
        namespace: ""
        metrics_flush_interval: 500ms
        aggregation_temporality: AGGREGATION_TEMPORALITY_DELTA
        exclude_dimensions: [collector.instance.id]
        dimensions: [{name: tenant, default: ""}]
    service:
      pipelines:
        traces: {exporters: [otlphttp, spanmetrics]}
        metrics: {receivers: [spanmetrics], exporters: [otlphttp]}
tail_sampling:
  shows: []
  config:
    processors:
      tail_sampling: {decision_wait: 1s, policies: [{name: errors, type: status_code, status_code: {status_codes: [ERROR]}}]}
    service: {pipelines: {traces: {processors: [tail_sampling]}}}
typed_values:
  shows: [boolValue, '"no"', berlin]
  config:
    processors:
      attributes:
        actions:
          - {key: ratio, value: 1.5, action: upsert}
          - {key: flag, value: false, action: upsert}
          - {key: zero, value: 0, action: upsert}
          - {key: answer, value: "no", action: upsert}
          - {key: site, value: "${env:SITE:-berlin}", action: upsert}
    service: {pipelines: {logs: {processors: [attributes]}}}
escaped_statements:
  shows: [jane paid]
  config:
    processors: {transform: {log_statements: ['replace_pattern(log.body, "user=(\\w+)", "$${1}")']}}
    service: {pipelines: {logs: {processors: [transform]}}}
filters:
  shows: []
  config:
    processors:
      batch:
      filter: {logs: {log_record: ['body == "ping"']}}
    service: {pipelines: {logs: {processors: [filter, batch]}}}
settings_turned_off:
  shows: []
  config:
    exporters:
      otlphttp: {compression: "", timeout: 0s, force_attempt_http2: false, sending_queue: {enabled: false}, retry_on_failure: {enabled: false}}
second_backend:
  shows: [/archive/v1/logs]
  config:
    connectors: {forward: null}
    exporters:
      otlphttp/archive:
        endpoint: ${env:BACKEND}/archive
        encoding: json
        compression: none
        sending_queue: {sizer: bytes, queue_size: 1000000, batch: {sizer: items, min_size: 2, flush_timeout: 1s}}
    service:
      pipelines:
        logs: {exporters: [otlphttp, forward]}
        logs/archive: {receivers: [forward], exporters: [otlphttp/archive]}
listed_resource:
  shows: []
  config: {service: {telemetry: {resource: {attributes: [{name: team, value: pay}]}}}}
