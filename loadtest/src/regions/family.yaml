---
apiVersion: muster/v1
kind: Family
metadata: {name: NAME}
spec:
  precedence: PRECEDENCE
  telemetry: TELEMETRY
  roles:
    - name: agent
      selector: "role = NAME"
      config: |
        receivers: {otlp: {protocols: {grpc: {endpoint: "127.0.0.1:4317"}}}}
        processors: {batch/VARIANT: {}}
        exporters: {otlphttp: {endpoint: "https://NAME.example.com:4318"}}
        service:
          pipelines:
            logs: {receivers: [otlp], processors: [batch/VARIANT], exporters: [otlphttp]}
            metrics: {receivers: [otlp], processors: [batch/VARIANT], exporters: [otlphttp]}
            traces: {receivers: [otlp], processors: [batch/VARIANT], exporters: [otlphttp]}
