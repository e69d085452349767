apiVersion: muster/v1
kind: Overlay
metadata:
  name: personal-data
spec:
  config: |
    connectors:
      forward/muster.count.5a07c1f0: {}
    exporters:
      nop/muster.count.5a07c1f0: {}
    processors:
      sensitive_data/muster.count.5a07c1f0:
        action: count
        keys:
          - "*token"
          - "*secret"
          - "*cookie"
          - "*authorization"
          - cvv
          - cvc
        patterns:
          - email
          - card
          - token
          - credentials
      sensitive_data/personal-data.5a07c1f0:
        action: mask
        keys:
          - "*token"
          - "*secret"
          - "*cookie"
          - "*authorization"
          - cvv
          - cvc
        patterns:
          - email
          - card
          - token
          - credentials
    service:
      pipelines:
        logs/muster.count.5a07c1f0:
          exporters:
            - nop/muster.count.5a07c1f0
          processors:
            - sensitive_data/muster.count.5a07c1f0
          receivers:
            - forward/muster.count.5a07c1f0
        metrics/muster.count.5a07c1f0:
          exporters:
            - nop/muster.count.5a07c1f0
          processors:
            - sensitive_data/muster.count.5a07c1f0
          receivers:
            - forward/muster.count.5a07c1f0
        traces/muster.count.5a07c1f0:
          exporters:
            - nop/muster.count.5a07c1f0
          processors:
            - sensitive_data/muster.count.5a07c1f0
          receivers:
            - forward/muster.count.5a07c1f0
  families: ["*"]
  insert:
    - pipelines: [logs, traces, metrics]
      processor: sensitive_data/personal-data.5a07c1f0
  tests:
    - neverExports: "jane@example.com"
    - neverExports: "jane%40example.com"
    - neverExports: "zoë.o'neil@example.com"
    - neverExports: "4111111111111111"
    - neverExports: "5555-5555-5555-4444"
    - neverExports: "Bearer 0000-example-0000"
    - neverExports: "Basic ZXhhbXBsZTpleGFtcGxl"
    - neverExports: "token=example"
