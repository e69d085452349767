export const familyTemplate = (selector: string, precedence: bigint) => `apiVersion: muster/v1
kind: Family
metadata:
  name: my-family
spec:
  precedence: ${precedence}
  # true: collectors send their own metrics, for usage charts and the flow check.
  telemetry: false
  roles:
    - name: agent
      selector: ${JSON.stringify(selector || 'role = agent')}
      config: |
        receivers:
          otlp:
            protocols:
              grpc:
                endpoint: localhost:4317
        processors:
          batch: {}
        exporters:
          debug: {}
        service:
          pipelines:
            logs:
              receivers: [otlp]
              processors: [batch]
              exporters: [debug]
`

export const PLAN_TEMPLATE = `apiVersion: muster/v1
kind: Plan
metadata:
  name: my-plan
spec:
  waves:
    - size: 1
      soak: 2m
    - size: 10%
      soak: 10m
      gate:
        success: 99%
        maxFailures: 1%
    - size: 100%
  onStop: hold
`

export const POLICY_TEMPLATE = `apiVersion: muster/v1
kind: Policy
metadata:
  name: redact-logs
spec:
  # warn: violations are reported. enforce: they also block a family's apply and start.
  mode: warn
  rules:
    - require: {pipeline: logs, processor: redaction}
  # Exporters may send only to these hosts.
  # destinations: ["*.example.com"]
`
