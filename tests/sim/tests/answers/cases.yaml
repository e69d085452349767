# Each case starts with the family `shop` rolled out to two collectors in the role `agent`, and then takes its steps.
# The answers in answers.txt are about the first collector, the subject. Numbers and shares include the second.
#
# Keys of a case:
#   attributes  The subject's, where they differ
#   host        The subject `only reports`, `hides its config` or `sends no metrics`
#   right       The right answers by column. answers.txt has a SHOULD BE line under each answer that differs
#
# Steps, in which `a::b: c` is short for `a: {b: c}`:
#   config      Merges this into the role's config, and rolls it out
#   overlay     Merges this into the spec of overlay/pii, and rolls it out
#   rename      Renames the role, and rolls it out
#   local       Gives the subject a file that is merged before its remote config
#   override    Gives the subject a file that is merged after its remote config
#   pin         Pins the subject to the stable revision
#   match       The subject's counter finds matches from now on
#   leave       The subject disconnects

manifests: |
  apiVersion: muster/v1
  kind: Policy
  metadata: {name: masked}
  spec: {mode: warn, rules: [{require: {mask: email}}]}
# The subject is in the second wave. The column `gate` has one outcome for each wave.
plan: 1 selector host.name=host-02 soak 0s | 100% soak 0s
family:
  precedence: 1
  telemetry: {interval: 2s, endpoint: "https://muster.example.com/v1/metrics"}
config: &default-config
  receivers::otlp::protocols::grpc::endpoint: 127.0.0.1:4317
  exporters::otlphttp::endpoint: https://logs.example.com
  service::pipelines::logs: {receivers: [otlp], exporters: [otlphttp]}
overlay:
  sensitive: {action: mask, patterns: [email]}
attributes: {app: shop}
# The collectors resolve these, and report any other reference as it is written.
references:
  ${env:BACKEND}: https://eu.example.com
  ${env:EXPORTER}: otlphttp
  ${env:EXPORTERS}: [otlphttp]
  ${env:PROCESSORS}: [batch]
  ${file:pipelines.yaml}: {logs: {receivers: [otlp], exporters: [otlphttp]}}
searches: [has mask:email, lacks mask:email, has connector:forward, has exporter:nop, sends-to *.example.com]

cases:
  # Engines and actions

  - name: no overlay
  - name: stock engine masks
    steps: [overlay]
  - name: stock engine counts
    steps:
      - overlay: &count {sensitive::action: count}
      - match
  - name: native engine masks
    steps:
      - overlay: &native {sensitive::native: ["*"]}
  - name: native engine counts
    steps:
      - overlay: &native-count {sensitive: {action: count, native: ["*"]}}
      - match
  - name: stock engine leaks
    steps: [overlay, match]
  - name: counting, then masking
    steps: [overlay: *count, overlay: {sensitive::action: mask}]
  - name: stock engine, then native
    steps: [overlay, overlay: *native]
  - name: another pattern is masked
    steps: [overlay: {sensitive::patterns: [card]}]

  # A team's own processors

  - name: own transform/pii
    steps:
      - config: &own-transform
          processors::transform/pii::log_statements: ['delete_key(log.attributes, "user.name")']
          service::pipelines::logs::processors: [transform/pii]
  - name: own transform/pii, stock engine counts
    steps: [config: *own-transform, overlay: *count, match]
  - name: own transform/pii, native engine counts
    steps: [config: *own-transform, overlay: *native-count, match]
  - name: own transform/pii, stock engine masks
    steps: [config: *own-transform, overlay]
  - name: own native processor
    steps:
      - config:
          processors::sensitive_data: {patterns: [email]}
          service::pipelines::logs::processors: [sensitive_data]

  # Exporters that discard data or keep it on the host

  - name: only nop
    steps:
      - config: &nop {exporters::nop: {}, service::pipelines::logs::exporters: [nop]}
  - name: only a named nop
    steps:
      - config: &named-nop {exporters::nop/drop: {}, service::pipelines::logs::exporters: [nop/drop]}
  - name: only debug
    steps:
      - config: &debug {exporters::debug: {}, service::pipelines::logs::exporters: [debug]}
  - name: only a file
    steps:
      - config: {exporters::file::path: /var/log/out.json, service::pipelines::logs::exporters: [file]}
  - name: a named nop beside the backend
    steps:
      - overlay
      - config: {exporters::nop/drop: {}, service::pipelines::logs::exporters: [otlphttp, nop/drop]}
  - name: only nop, then masking
    steps: [config: *nop, overlay]
  - name: masking, then only a named nop
    steps: [overlay, config: *named-nop]
  - name: only debug, then masking
    steps: [config: *debug, overlay]
  - name: only a nop receiver
    steps:
      - config: {receivers::nop: {}, service::pipelines::logs::receivers: [nop]}

  # Connectors and signals

  - name: forward connector
    steps:
      - config: &forward
          connectors::forward: {}
          service::pipelines:
            logs: {exporters: [forward]}
            logs/out: {receivers: [forward], exporters: [otlphttp]}
  - name: forward connector, stock engine masks
    steps: [config: *forward, overlay]
  - name: forward connector, native engine masks
    steps: [overlay: *native, config: *forward]
  - name: connector into nop
    steps:
      - overlay
      - config:
          connectors::forward: {}
          exporters::nop: {}
          service::pipelines:
            logs: {exporters: [forward]}
            logs/out: {receivers: [forward], exporters: [nop]}
  - name: connector from logs to metrics
    steps:
      - overlay
      - config:
          connectors::count: {}
          service::pipelines:
            logs: {exporters: [count]}
            metrics: {receivers: [count], exporters: [otlphttp]}
  - name: own masking on one branch of a connector
    steps:
      - config:
          connectors::forward: {}
          processors::sensitive_data: {patterns: [email]}
          exporters::otlphttp/raw::endpoint: https://raw.example.org
          service::pipelines:
            logs: {exporters: [forward]}
            logs/masked: {receivers: [forward], processors: [sensitive_data], exporters: [otlphttp]}
            logs/raw: {receivers: [forward], exporters: [otlphttp/raw]}
  - name: profiles pipeline
    steps:
      - overlay
      - config: {service::pipelines::profiles: {receivers: [otlp], exporters: [otlphttp]}}

  # References

  - name: reference as the endpoint
    steps: [overlay, config: {exporters::otlphttp::endpoint: "${env:BACKEND}"}]
  - name: unresolved reference as the endpoint
    steps: [config: {exporters::otlphttp::endpoint: "${env:UNKNOWN}"}]
  - name: reference as one exporter
    steps: [config: {service::pipelines::logs::exporters: ["${env:EXPORTER}"]}]
  - name: reference as the exporters, then masking
    steps: [config: {service::pipelines::logs::exporters: "${env:EXPORTERS}"}, overlay]
  - name: reference as the processors, then masking
    steps:
      - config: &hidden-processors {processors::batch: {}, service::pipelines::logs::processors: "${env:PROCESSORS}"}
      - overlay
  - name: reference as the processors, then counting
    steps: [config: *hidden-processors, overlay: *count]
  - name: reference as the pipelines
    steps: [config: {service::pipelines: "${file:pipelines.yaml}"}]

  # Local files

  - name: local pipeline, then masking
    steps:
      - local: &local-pipeline
          service::pipelines::logs/local: {receivers: [otlp], exporters: [otlphttp]}
      - overlay
  - name: local pipeline, native engine masks
    steps: [overlay: *native, local: *local-pipeline]
  - name: local pipeline, stock engine counts
    steps: [overlay: *count, local: *local-pipeline]
  - name: local pipeline into a named nop
    steps:
      - overlay
      - local: {exporters::nop/drop: {}, service::pipelines::logs/local: {receivers: [otlp], exporters: [nop/drop]}}
  - name: local pipeline into debug
    steps:
      - overlay
      - local: {exporters::debug: {}, service::pipelines::logs/local: {receivers: [otlp], exporters: [debug]}}
  - name: local processors, then masking
    steps:
      - local: {processors::batch: {}, service::pipelines::logs::processors: [batch]}
      - overlay
  - name: local file removes the masking processor
    steps: [overlay, override: {service::pipelines::logs::processors: []}]
  - name: local file empties the masking statements
    steps: [overlay, override: {processors::transform/pii::log_statements: []}]
  - name: local file replaces the masking statements
    steps: [overlay, override: {processors::transform/pii::log_statements: ['set(log.severity_text, "INFO")']}]
  - name: local file changes the endpoint
    steps: [overlay, override: {exporters::otlphttp::endpoint: "https://other.example.org"}]

  # Scope and renamed roles

  - name: selected role, local pipeline
    steps:
      - overlay: &one-role {roles: [agent]}
      - local: *local-pipeline
  - name: renamed role
    steps: [overlay: *one-role, rename: edge]
  - name: renamed role, local pipeline
    steps: [overlay: *one-role, rename: edge, local: *local-pipeline]
  - name: renamed role, local pipeline, native engine masks
    steps: [overlay: {roles: [agent], sensitive::native: ["*"]}, rename: edge, local: *local-pipeline]
  - name: renamed role, then a version with another pattern
    steps: [overlay: *one-role, rename: edge, overlay: {sensitive::patterns: [email, card]}]
  - name: role that is not selected
    steps: [overlay: {roles: [gateway]}]
  - name: excluded family
    steps: [overlay: {exclude: [shop]}]
  - name: no family
    attributes: {app: other}
    steps: [local: *default-config, overlay]
  - name: no family, overlay for one family
    attributes: {app: other}
    steps: [local: *default-config, overlay: {families: [shop]}]

  # Pins and exceptions

  - name: pinned before masking
    steps: [pin, overlay]
  - name: pinned with masking
    steps: [overlay, pin]
  - name: pinned to a version that only counts
    steps: [overlay: *count, pin, overlay: {sensitive::action: mask}]
  - name: pinned to a version with fewer patterns
    steps: [overlay, pin, overlay: {sensitive::patterns: [email, card]}]
  - name: pinned before masking, renamed role
    steps: [pin, overlay: *one-role, rename: edge]
  - name: excepted agent, pinned before masking
    steps:
      - pin
      # Virtual time begins in November 2023.
      - overlay: &excepted {exceptions: [{selector: host.name = host-01, reason: lab, until: "2024-01-01"}]}
  - name: excepted agent, local pipeline
    steps: [overlay: *excepted, local: *local-pipeline]
  - name: excepted agent leaks
    steps: [overlay: *excepted, match]
  - name: excepted family, local pipeline
    steps:
      - overlay: {exceptions: [{family: shop, reason: retiring, until: "2024-01-01"}]}
      - local: *local-pipeline

  # Agents that Muster cannot update or observe

  - name: agent only reports
    host: only reports
    steps: [local: *default-config, overlay]
  - name: agent hides its config
    host: hides its config
    steps: [overlay]
  - name: agent sends no metrics
    host: sends no metrics
    steps: [overlay]
  - name: collector is too old for the overlay
    attributes: {service.version: 0.125.0}
    steps: [overlay]
  - name: agent has left
    steps: [overlay, leave]
