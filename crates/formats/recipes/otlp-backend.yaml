id: otlp-backend
title: Second OTLP backend
description: Also sends a role's data to another backend, over OTLP/HTTP.
category: backend
name: second
questions:
  - key: endpoint
    label: URL
    help: Without credentials, such as https://otlp.example.com
    pattern: 'https?://[^\s@?]+'
    references: true
  - key: key_env
    label: Variable with the key
    help: The name of an environment variable on the hosts, in capitals. It holds the whole value of the header
    pattern: '[A-Z_][A-Z0-9_]*'
  - key: header
    label: Header
    help: The name of the HTTP header that carries the key
    default: Authorization
    pattern: '[A-Za-z0-9_-]+'
  - {key: signal, label: Signal, default: all, choices: [all, logs, metrics, traces]}
insert: "{{signal}}"
config: |
  exporters:
    otlp_http/{{name}}:
      endpoint: "{{endpoint}}"
      headers:
        "{{header}}": "${env:{{key_env}}}"
