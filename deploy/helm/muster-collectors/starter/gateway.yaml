# Logs a count of what it receives. Replace the debug exporter with the one for your backend,
# and give it a sending_queue like that of agent.yaml. For its key, write ${secret:NAME}, or
# ${file:/etc/backend/key} for the entry `key` of the chart's gateway.backendSecret.
receivers:
  otlp:
    protocols:
      grpc: {endpoint: ":4317"}
      http: {endpoint: ":4318"}
processors:
  memory_limiter: {check_interval: 1s, limit_percentage: 75, spike_limit_percentage: 20}
exporters:
  debug: {verbosity: basic}
service:
  pipelines:
    logs: {receivers: [otlp], processors: [memory_limiter], exporters: [debug]}
    metrics: {receivers: [otlp], processors: [memory_limiter], exporters: [debug]}
    traces: {receivers: [otlp], processors: [memory_limiter], exporters: [debug]}
