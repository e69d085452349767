# The tooling team's logs reach their exporter through a connector.
apiVersion: muster/v1
kind: Family
metadata: { name: builds, owner: tooling }
spec:
  precedence: 220
  telemetry: { interval: 1s, bytes: true }
  durability: { directory: /var/lib/otelcol/supervisor/durability }
  roles:
    - name: host
      selector: "role = build"
      config: |
        receivers:
          otlp: { protocols: { http: { endpoint: "127.0.0.1:4318" } } }
        connectors:
          forward: {}
        exporters:
          otlphttp:
            endpoint: "https://ci.telemetry.example.com"
            sending_queue: { batch: { sizer: bytes, flush_timeout: 200ms, min_size: 500000 } }
        service:
          pipelines:
            logs/in: { receivers: [otlp], exporters: [forward] }
            logs/out: { receivers: [forward], exporters: [otlphttp] }
