# The payments team's logs have customers' email addresses. Its audit pipeline has no processors.
apiVersion: muster/v1
kind: Family
metadata: { name: checkout, owner: payments }
spec:
  precedence: 200
  telemetry: { interval: 1s, bytes: true }
  durability: { directory: /var/lib/otelcol/supervisor/durability }
  roles:
    - name: host
      selector: "role = checkout"
      config: |
        receivers:
          otlp: { protocols: { grpc: { endpoint: "127.0.0.1:4317" } } }
          filelog: { include: ["/var/log/checkout/audit.log"] }
        processors:
          memory_limiter: { check_interval: 1s, limit_mib: 400 }
        exporters:
          otlphttp:
            endpoint: "https://payments.telemetry.example.com"
            sending_queue: { batch: { sizer: bytes, flush_timeout: 200ms, min_size: 500000 } }
        service:
          pipelines:
            logs: { receivers: [otlp], processors: [memory_limiter], exporters: [otlphttp] }
            logs/audit: { receivers: [filelog], exporters: [otlphttp] }
