id: prometheus-scrape
title: Prometheus scrape
description: Scrapes one Prometheus endpoint from each agent.
category: metrics
name: scrape
optional: [resource_detection]
questions:
  - key: target
    label: Target
    help: HOST:PORT, such as localhost:9100
    pattern: '[^\s/]+:([0-9]{1,5}|\$\{.+\})'
    references: true
  - {key: path, label: Path, help: It begins with a slash, default: /metrics, pattern: '/\S*'}
  - {key: scheme, label: Scheme, default: http, choices: [http, https]}
  - key: interval
    label: Interval
    help: Seconds or minutes, such as 30s or 5m
    default: 60s
    pattern: '[1-9][0-9]{0,3}[sm]'
config: |
  receivers:
    prometheus/{{name}}:
      config:
        scrape_configs:
          - job_name: "{{name}}"
            scheme: "{{scheme}}"
            metrics_path: "{{path}}"
            scrape_interval: "{{interval}}"
            static_configs:
              - targets: ["{{target}}"]
  processors:
    resource_detection/{{name}}: {$include: host-name}
  service:
    pipelines:
      metrics/{{name}}:
        receivers: ["prometheus/{{name}}"]
        processors: ["resource_detection/{{name}}"]
