id: syslog
title: Syslog
description: Listens for syslog messages.
name: syslog
questions:
  - key: listen
    label: Address
    help: HOST:PORT. Use 0.0.0.0 to accept messages from other hosts
    default: 127.0.0.1:5514
    pattern: '[^\s/]+:([0-9]{1,5}|\$\{.+\})'
    references: true
  - {key: transport, label: Transport, default: udp, choices: [udp, tcp]}
  - {key: format, label: Format, default: rfc5424, choices: [rfc5424, rfc3164]}
config: |
  receivers:
    syslog/{{name}}:
      "{{transport}}": {listen_address: "{{listen}}"}
      protocol: "{{format}}"
      location: Local
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["syslog/{{name}}"]
