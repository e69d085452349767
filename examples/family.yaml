# The family that the examples preview.
apiVersion: muster/v1
kind: Family
metadata: {name: logs, owner: platform}
spec:
  roles:
    - name: agent
      selector: "role = agent"
      config: |
        receivers:
          otlp: {protocols: {grpc: {endpoint: "127.0.0.1:4317"}}}
        exporters:
          otlp: {endpoint: "gateway.example.com:4317"}
        service:
          pipelines:
            logs: {receivers: [otlp], exporters: [otlp]}
