# Agents that send traces to a gateway through `loadbalancing`. table.py describes the format.
# `wrong_port` must wait at the canary, `closed_protocol` must ask there, and the others must complete.
base:
  agent:
    receivers:
      otlp: {protocols: {http: {endpoint: "${env:HOST_IP}:4318"}}}
      file_log: {include: ["${env:LOGS}/*.log"], poll_interval: 1s}
    processors:
      batch: {timeout: 1s}
    exporters:
      otlp_grpc: {endpoint: "127.0.0.10:4317", tls: {insecure: true}}
      loadbalancing:
        protocol: {otlp: {tls: {insecure: true}}}
        resolver: {static: {hostnames: ["127.0.0.10:4317"]}}
    service:
      pipelines:
        traces: {receivers: [otlp], processors: [batch], exporters: [loadbalancing]}
        logs: {receivers: [otlp, file_log], processors: [batch], exporters: [otlp_grpc]}
        metrics: {receivers: [otlp], processors: [batch], exporters: [otlp_grpc]}
  gateway:
    receivers:
      otlp:
        protocols:
          grpc: {endpoint: "${env:HOST_IP}:4317"}
          http: {endpoint: "${env:HOST_IP}:4318"}
    exporters:
      otlp_http: {endpoint: "http://127.0.0.1:9000"}
    service:
      pipelines:
        logs: &forward {receivers: [otlp], exporters: [otlp_http]}
        traces: *forward
        metrics: *forward

edits:
  wrong_port:
    agent: {exporters: {loadbalancing: {resolver: {static: {hostnames: ["127.0.0.10:4319"]}}}}}
  closed_protocol:
    gateway: {receivers: {otlp: {protocols: {http: null}}}}
  longer_timeout:
    agent: {exporters: {loadbalancing: {protocol: {otlp: {timeout: 20s}}}}}
  by_service:
    agent: {exporters: {loadbalancing: {routing_key: service}}}
