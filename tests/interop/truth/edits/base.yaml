# What every row of table.yaml starts from. That file explains the keys and the $NAMES.
spec:
  telemetry: {interval: 2s}
  # The rows also judge what Muster says about queues in memory.
  durability: false

config:
  receivers:
    otlp: {protocols: {$PROTOCOL: {endpoint: $LISTENER}}}
  processors:
    resource: {attributes: [{key: team, value: shop, action: upsert}]}
    batch: {}
  exporters:
    otlp_http:
      endpoint: http://$VENDOR
      headers: {x-vendor-key: "${env:VENDOR_KEY}"}
      compression: none
      retry_on_failure: &retries {initial_interval: 500ms, max_interval: 1s}
      sending_queue: {num_consumers: 2}
  service:
    # Without a reader of its own, every collector would want port 8888.
    telemetry: &telemetry
      metrics: {readers: [{pull: {exporter: {prometheus: {host: 127.0.0.1, port: "${env:METRICS_PORT}"}}}}]}
    pipelines:
      logs: &to_vendor {receivers: [otlp], processors: [resource, batch], exporters: [otlp_http]}
      metrics: *to_vendor
      traces: *to_vendor

agents:
  receivers:
    otlp: {protocols: {http: {endpoint: "${env:AGENT_OTLP_ENDPOINT}"}}}
  processors:
    batch: {}
  exporters:
    otlp_grpc: {endpoint: $LISTENER, tls: {insecure: true}, retry_on_failure: *retries}
  service:
    telemetry: *telemetry
    pipelines:
      logs: &to_gateway {receivers: [otlp], processors: [batch], exporters: [otlp_grpc]}
      metrics: *to_gateway
      traces: *to_gateway
