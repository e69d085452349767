apiVersion: muster/v1
kind: Family
metadata: {name: logs}
spec:
  telemetry: {interval: 5s, errors: true, bytes: true}
  durability: {directory: /var/lib/otelcol/durability}
  roles:
    - name: agent
      selector: "role = agent"
      config: |
        receivers:
          otlp: {protocols: {http: {endpoint: "0.0.0.0:4318"}}}
        exporters:
          debug: {verbosity: detailed, use_internal_logger: false}
        service:
          pipelines:
            logs: {receivers: [otlp], exporters: [debug]}
---
apiVersion: muster/v1
kind: Plan
metadata: {name: quick}
spec:
  waves:
    - {size: 1, soak: 2s}
    - {size: 100%}
