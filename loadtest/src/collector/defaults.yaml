# What collector 0.158 reports for settings that a config leaves out. A key that starts with `?` is filled in only if
# the config has it.
receivers:
  otlp:
    protocols:
      ?grpc:
        keepalive: {enforcement_policy: {}, server_parameters: {}}
        read_buffer_size: 524288
        transport: tcp
      ?http:
        cors: null
        idle_timeout: 0s
        keep_alives_enabled: true
        logs_url_path: /v1/logs
        metrics_url_path: /v1/metrics
        read_header_timeout: 0s
        tls: null
        traces_url_path: /v1/traces
        transport: tcp
        write_timeout: 0s
processors:
  batch: {metadata_cardinality_limit: 1000, metadata_keys: [], send_batch_max_size: 0, send_batch_size: 8192, timeout: 200ms}
  transform: {error_mode: ignore, flatten_data: false, metric_statements: [], profile_statements: [], trace_statements: []}
exporters:
  debug: {output_paths: [], sampling_initial: 2, sampling_thereafter: 1, sending_queue: null, use_internal_logger: true}
  otlphttp:
    compression: gzip
    encoding: proto
    force_attempt_http2: true
    idle_conn_timeout: 1m30s
    logs_endpoint: ""
    max_idle_conns: 100
    metrics_endpoint: ""
    profiles_endpoint: ""
    retry_on_failure:
      {enabled: true, initial_interval: 5s, max_elapsed_time: 5m0s, max_interval: 30s, multiplier: 1.5, randomization_factor: 0.5}
    sending_queue:
      {batch: null, block_on_overflow: false, num_consumers: 10, queue_size: 1000, sizer: {}, storage: null, wait_for_result: false}
    timeout: 30s
    traces_endpoint: ""
    write_buffer_size: 524288
extensions:
  health_check:
    check_collector_pipeline: {enabled: false, exporter_failure_threshold: 5, interval: 5m}
    component_health: null
    cors: null
    grpc: null
    http: null
    idle_timeout: 0s
    path: /
    read_header_timeout: 0s
    response_body: null
    tls: null
    transport: tcp
    use_v2: false
    write_timeout: 0s
  opamp:
    agent_description: {include_resource_attributes: false, non_identifying_attributes: {}}
    capabilities: {accepts_restart_command: false, reports_effective_config: true, reports_health: true}
    ppid_poll_interval: 5s
service:
  telemetry:
    logs:
      encoding: json
      error_output_paths: [stderr]
      level: info
      output_paths: [stdout]
      sampling: {enabled: true, initial: 10, thereafter: 100, tick: 10s}
