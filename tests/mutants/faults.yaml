# Faults that a short soak could miss, and a harmless edit that it could take for one. table.py describes the format.
# Each edit changes the three agents. All but `slow_batch` must stop at the canary.
base:
  agent:
    receivers:
      file_log:
        include: ["${env:LOGS}/*.log"]
        poll_interval: 1s
      otlp: {protocols: {http: {endpoint: "${env:HOST_IP}:4318"}}}
      host_metrics: {collection_interval: 60s, scrapers: {load: {}}}
    processors:
      batch: {timeout: 1s}
    exporters:
      otlp_http: {endpoint: "http://127.0.0.10:4318"}
      otlp_http/host: {endpoint: "http://127.0.0.1:9000"}
    service:
      pipelines:
        logs: {receivers: [file_log, otlp], processors: [batch], exporters: [otlp_http]}
        traces: &from_applications {receivers: [otlp], processors: [batch], exporters: [otlp_http]}
        metrics: *from_applications
        metrics/host: {receivers: [host_metrics], exporters: [otlp_http/host]}
  gateway:
    receivers:
      otlp: {protocols: {http: {endpoint: "${env:HOST_IP}:4318"}}}
    exporters:
      otlp_http: {endpoint: "http://127.0.0.1:9000"}
    service:
      pipelines:
        logs: &forward {receivers: [otlp], exporters: [otlp_http]}
        traces: *forward
        metrics: *forward

edits:
  unauthorized:
    agent: {exporters: {otlp_http: {endpoint: "http://127.0.0.1:9401"}}}
  closed_port:
    agent: {exporters: {otlp_http: {endpoint: "http://127.0.0.1:9999"}}}
  hanging_backend:
    agent: {exporters: {otlp_http: {endpoint: "http://127.0.0.1:9504"}}}
  filter_drops_all:
    agent:
      processors: {filter: {log_conditions: ['log.body != ""']}}
      service: {pipelines: {logs: {processors: [filter, batch]}}}
  minutely_metrics_not_found:
    agent: {exporters: {otlp_http/host: {endpoint: "http://127.0.0.1:9000/wrong"}}}
  slow_batch:
    agent: {processors: {batch: {timeout: 30s}}}
