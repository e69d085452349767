id: otlp-backend
title: Second OTLP backend
description: Also sends the data to another backend, over OTLP/HTTP.
category: backend
forTenants: true
name: second
questions:
  - key: endpoint
    label: URL
    help: Without credentials, such as https://otlp.example.com
    pattern: 'https?://[^\s@?]+'
    references: true
  - key: secret
    label: Secret with the key
    help: The name of a secret in Muster. It holds the whole value of the header
    default: ""
    pattern: '[a-z][a-z0-9-]*'
  - key: key_env
    label: Variable with the key
    help: In place of a secret, the name of an environment variable on the hosts, in capitals
    default: ""
    pattern: '[A-Z_][A-Z0-9_]*'
  - key: header
    label: Header
    help: The name of the HTTP header that carries the key
    default: Authorization
    pattern: '[A-Za-z0-9_-]+'
  - {key: signal, label: Signal, default: all, choices: [all, logs, metrics, traces]}
oneOf: [secret, key_env]
insert: "{{signal}}"
config: |
  exporters:
    otlp_http/{{name}}:
      endpoint: "{{endpoint}}"
      headers:
        "{{header}}": {$when: secret, $then: "${secret:{{secret}}}", $else: "${env:{{key_env}}}"}
