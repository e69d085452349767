export const plan = (name: string, firstWave = '{size: 1}') => `apiVersion: muster/v1
kind: Plan
metadata: {name: ${name}}
spec:
  waves: [${firstWave}, {size: 100%}]
  onStop: hold
`

/** Simulated agents send no own metrics unless `spec` asks for them, so `telemetry` is otherwise off. */
export const family = ({
  name = 'logs',
  role = 'agent',
  processors = 'batch',
  exporter = 'debug',
  exporterSettings = '{}',
  precedence = 100,
  spec = '',
} = {}) => `apiVersion: muster/v1
kind: Family
metadata: {name: ${name}}
spec:
  precedence: ${precedence}
  ${spec.includes('telemetry') ? spec : `telemetry: false\n  ${spec}`.trimEnd()}
  roles:
    - name: ${role}
      selector: role = ${role}
      config: |
        receivers:
          otlp: {protocols: {grpc: {endpoint: "localhost:4317"}}}
        processors:
          batch: {}
          ${processors.includes('redaction') ? 'redaction: {allow_all_keys: true, blocked_values: ["4[0-9]{15}"]}' : ''}
        exporters:
          ${exporter}: ${exporterSettings}
        service:
          pipelines:
            logs:
              receivers: [otlp]
              processors: [${processors}]
              exporters: [${exporter}]
`

export const OVERLAY = `apiVersion: muster/v1
kind: Overlay
metadata: {name: mask, owner: security}
spec:
  config: |
    processors:
      redaction/mask: {allow_all_keys: true, blocked_values: ["[a-z]+@[a-z.]+"]}
  insert: [{processor: redaction/mask, pipelines: [logs]}]
  tests: [{neverExports: jane@example.com}]
`

export const POLICY = `apiVersion: muster/v1
kind: Policy
metadata: {name: redact, owner: security}
spec:
  mode: warn
  rules: [{require: {pipeline: logs, processor: redaction}}]
`
