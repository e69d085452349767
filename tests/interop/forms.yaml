# Config forms for forms.rs. A text, or `change`, is delivered as a second file over site.rs's BASE.
# `whole` is delivered alone. `local` is a config file on the host. ADDRESS is a free loopback port.

# Numbers and durations
duration-milliseconds: |
  processors: {batch: {timeout: 1400ms}}
duration-fraction: |
  processors: {batch: {timeout: 0.7s}}
duration-nanoseconds: |
  processors: {batch: {timeout: 5000000000}}
duration-compound: |
  processors: {batch: {timeout: 1h90m500us}}
duration-zero: |
  processors: {batch: {timeout: 0}}
number-hex-and-octal: |
  processors: {batch: {send_batch_size: 0x100, send_batch_max_size: 01000}}
number-underscores: |
  processors: {batch: {send_batch_size: 10_000}}
number-exponent: |
  processors: {batch: {send_batch_size: 1e3}}
number-whole-float: |
  exporters:
    otlp_http:
      endpoint: http://${env:ADDRESS}
      retry_on_failure: {multiplier: 2.0, randomization_factor: .50}
  service: {pipelines: {logs: {exporters: [otlp_http]}}}

# References
ref-scalar: |
  processors: {batch: {send_batch_size: "${env:NUMBER}", send_batch_max_size: "${NUMBER}"}}
ref-default: |
  processors: {batch: {timeout: "${env:UNSET:-2s}"}}
ref-list: |
  service: {pipelines: {logs: {processors: "${env:LIST}"}}}
ref-list-item: |
  service: {pipelines: {logs: {processors: ["${env:ID}"]}}}
ref-in-id: |
  processors: {batch/eu: {}}
  service: {pipelines: {logs: {processors: ["batch/${env:REGION}"]}}}
ref-component: |
  processors: {batch: "${file:${env:SHARED}/batch.yaml}"}
ref-section: |
  processors: ${file:${env:SHARED}/processors.yaml}
ref-pipeline: |
  service: {pipelines: {traces: "${file:${env:SHARED}/pipeline.yaml}"}}
ref-extension: |
  extensions: {health_check: {endpoint: "${env:ADDRESS}"}}
  service: {extensions: ["${env:EXTENSION}"]}
ref-escaped: |
  processors:
    transform:
      log_statements: [{context: log, statements: ['replace_pattern(body, "(a)$$", "$${1}")']}]
  service: {pipelines: {logs: {processors: [transform]}}}

# YAML
colons-top-level: |
  processors::batch::timeout: 4s
  service::telemetry::logs::level: warn
# Beside an empty `batch`, the collector would drop the key at random; `apply` warns about that.
colons-nested: |
  processors:
    batch: {send_batch_size: 100}
    batch::timeout: 4s
anchors: |
  processors:
    batch: &common {timeout: 2s}
    batch/big: {<<: *common, send_batch_size: 9000}
  service: {pipelines: {logs: {processors: [batch, batch/big]}}}
json: |
  {"processors": {"batch": {"timeout": "1s"}}}
document-markers: |
  ---
  processors: {batch: {timeout: 1s}} # comment
  ...
null-list: |
  service: {pipelines: {logs: {processors: null}}}
null-section: |
  connectors:
empty-extensions: |
  extensions: {}
  service: {extensions: []}
null-service-keys: |
  service:
    extensions:
    telemetry:
null-components:
  whole: |
    receivers:
      nop:
    exporters:
      nop:
    service: {pipelines: {logs: {receivers: [nop], exporters: [nop]}}}

# Settings that a component prints differently
enum-case: |
  exporters: {debug: {verbosity: DETAILED, use_internal_logger: True}}
comma-list: |
  processors: {batch: {metadata_keys: "tenant,region"}}
url-path: |
  receivers: {otlp: {protocols: {http: {logs_url_path: ingest/logs}}}}
headers-map: |
  exporters:
    otlp_http:
      endpoint: http://${env:ADDRESS}
      headers: {X-Tenant: a, Authorization: "Bearer ${env:REGION}"}
  service: {pipelines: {logs: {exporters: [otlp_http]}}}
headers-list: |
  exporters:
    otlp_http:
      endpoint: http://${env:ADDRESS}
      headers: [{name: X-Zone, value: z}, {name: X-App, value: a}]
  service: {pipelines: {logs: {exporters: [otlp_http]}}}
queue-disabled: |
  exporters:
    otlp_http:
      endpoint: http://${env:ADDRESS}
      sending_queue: {enabled: false}
      compression: none
  service: {pipelines: {logs: {exporters: [otlp_http]}}}
queue-batch: |
  exporters:
    otlp_http:
      endpoint: http://${env:ADDRESS}
      sending_queue: {sizer: items, queue_size: 10000, batch: {flush_timeout: 1500ms}}
  service: {pipelines: {logs: {exporters: [otlp_http]}}}
tls-version: |
  exporters:
    otlp_http:
      endpoint: http://${env:ADDRESS}
      tls: {insecure_skip_verify: true, min_version: "1.3"}
  service: {pipelines: {logs: {exporters: [otlp_http]}}}
deprecated-name: |
  exporters:
    otlphttp:
      endpoint: http://${env:ADDRESS}
      timeout: 90s
  service: {pipelines: {logs: {exporters: [otlphttp]}}}
scrapers: |
  receivers: {hostmetrics: {collection_interval: 60s, scrapers: {load: null, memory: {}}}}
  service: {pipelines: {metrics: {receivers: [hostmetrics], exporters: [debug]}}}
ottl-shorthand: |
  processors:
    transform:
      log_statements: ['set(log.attributes["password"], "[REDACTED]")']
  service: {pipelines: {logs: {processors: [transform]}}}
redaction-rules: |
  processors:
    redaction:
      allow_all_keys: true
      blocked_values: ["4[0-9]{12}", "token=.*"]
  service: {pipelines: {logs: {processors: [redaction]}}}
file-rotation: |
  exporters: {file: {path: "${env:DIR}/out.json", rotation: null}}
  service: {pipelines: {logs: {exporters: [file]}}}

# Connectors and extensions
connector: |
  connectors: {forward: null}
  service: {pipelines: {logs: {exporters: [forward]}, logs/out: {receivers: [forward], exporters: [debug]}}}
health-check: |
  extensions: {health_check: {endpoint: "${env:ADDRESS}"}}
  service: {extensions: [health_check]}
file-storage: |
  extensions: {file_storage: {directory: "${env:DIR}/queue", create_directory: true, directory_permissions: "0750"}}
  exporters: {otlp_http: {endpoint: "http://${env:ADDRESS}", sending_queue: {storage: file_storage}}}
  service: {extensions: [file_storage], pipelines: {logs: {exporters: [otlp_http]}}}
opamp-named: |
  extensions: {opamp/vendor: {server: {http: {endpoint: "http://${env:ADDRESS}/v1/opamp"}}}}
  service: {extensions: [opamp/vendor]}
opamp-description: |
  extensions: {opamp: {agent_description: {non_identifying_attributes: {team: a}}}}
  service: {extensions: [opamp]}
own-telemetry: |
  service: {telemetry: {logs: {level: WARN}, resource: {team: a}}}

# The host's local files
local-exporter:
  local: |
    exporters: {debug/host: {verbosity: normal}}
  change: |
    service: {pipelines: {logs: {exporters: [debug/host]}}}
local-extension:
  local: |
    extensions: {health_check: {endpoint: "${env:ADDRESS}"}}
    service: {extensions: [health_check]}
  change: |
    {}
local-setting:
  local: |
    processors: {batch: {send_batch_size: 7}}
  change: |
    processors: {batch: {timeout: 1s}}
local-pipeline:
  local: |
    receivers:
      nop:
    exporters:
      nop:
    service: {pipelines: {logs: {receivers: [nop], exporters: [nop]}}}
  whole: |
    processors: {batch: {timeout: 1s}}
