# The data team ships PostgreSQL's logs, which quote the values in failed statements.
apiVersion: muster/v1
kind: Family
metadata: { name: databases, owner: data }
spec:
  precedence: 210
  telemetry: { interval: 1s, bytes: true }
  durability: { directory: /var/lib/otelcol/supervisor/durability }
  roles:
    - name: host
      selector: "role = postgres"
      config: |
        receivers:
          filelog: { include: ["/var/log/postgresql/*.log"] }
        exporters:
          otlphttp:
            endpoint: "https://telemetry.example.com"
            sending_queue: { batch: { sizer: bytes, flush_timeout: 200ms, min_size: 500000 } }
        service:
          pipelines:
            logs: { receivers: [filelog], exporters: [otlphttp] }
