type: sensitive_data
display_name: Sensitive Data Processor

status:
  class: processor
  stability:
    alpha: [logs, traces, metrics]
  distributions: []

tests:
  config:
    patterns: [email]
