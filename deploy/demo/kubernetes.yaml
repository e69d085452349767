# The platform team's collectors: one on each node and one for each cluster, which send through the gateways.
apiVersion: muster/v1
kind: Family
metadata: { name: kubernetes, owner: platform }
spec:
  precedence: 100
  telemetry: { interval: 1s, bytes: true } # for a short demo; `telemetry: true` exports every 60 s
  durability: { directory: /var/lib/otelcol/supervisor/durability }
  roles:
    - name: gateway
      selector: "role = gateway"
      config: |
        receivers:
          otlp: { protocols: { grpc: { endpoint: "0.0.0.0:4317" } } }
        processors:
          memory_limiter: { check_interval: 1s, limit_percentage: 80, spike_limit_percentage: 20 }
        exporters:
          otlphttp:
            endpoint: "https://telemetry.example.com"
            sending_queue: { batch: { sizer: bytes, flush_timeout: 200ms, min_size: 500000 } }
        service:
          pipelines:
            logs: { receivers: [otlp], processors: [memory_limiter], exporters: [otlphttp] }
            traces: { receivers: [otlp], processors: [memory_limiter], exporters: [otlphttp] }
            metrics: { receivers: [otlp], processors: [memory_limiter], exporters: [otlphttp] }
    - name: cluster
      selector: "role = cluster"
      after: [gateway]
      config: |
        receivers:
          otlp: { protocols: { grpc: { endpoint: "127.0.0.1:4317" } } }
          kubeletstats: { collection_interval: 30s, auth_type: serviceAccount }
          filelog: { include: ["/var/log/pods/*/*/*.log"] }
        processors:
          memory_limiter: { check_interval: 1s, limit_percentage: 80, spike_limit_percentage: 20 }
        exporters:
          otlp:
            endpoint: "gateway.example.com:4317"
            sending_queue: { batch: { sizer: bytes, flush_timeout: 200ms, min_size: 500000 } }
        service:
          pipelines:
            logs: { receivers: [filelog], processors: [memory_limiter], exporters: [otlp] }
            traces: { receivers: [otlp], processors: [memory_limiter], exporters: [otlp] }
            metrics: { receivers: [kubeletstats], processors: [memory_limiter], exporters: [otlp] }
    - name: agent
      selector: "role = agent"
      after: [gateway]
      config: |
        receivers:
          otlp: { protocols: { grpc: { endpoint: "127.0.0.1:4317" } } }
          filelog: { include: ["/var/log/app/*.log"] }
          hostmetrics: { collection_interval: 30s, scrapers: { cpu: {}, memory: {} } }
        processors:
          memory_limiter: { check_interval: 1s, limit_percentage: 80, spike_limit_percentage: 20 }
        exporters:
          otlp:
            endpoint: "gateway.example.com:4317"
            sending_queue: { batch: { sizer: bytes, flush_timeout: 200ms, min_size: 500000 } }
        service:
          pipelines:
            logs: { receivers: [filelog], processors: [memory_limiter], exporters: [otlp] }
            traces: { receivers: [otlp], processors: [memory_limiter], exporters: [otlp] }
            metrics: { receivers: [hostmetrics], processors: [memory_limiter], exporters: [otlp] }
