id: host-metrics
title: Host metrics
description: Measures CPU, load, memory, disks, file systems and the network.
category: metrics
name: host
optional: [resource_detection]
questions:
  - key: interval
    label: Interval
    help: Seconds or minutes, such as 30s or 5m
    default: 60s
    pattern: '[1-9][0-9]{0,3}[sm]'
  - {key: root, label: Root of the host, help: "In a container, where the host's / is mounted", default: ""}
config: |
  receivers:
    host_metrics/{{name}}:
      collection_interval: "{{interval}}"
      root_path: "{{root}}"
      scrapers: {cpu: {}, load: {}, memory: {}, disk: {}, filesystem: {}, network: {}}
  processors:
    resource_detection/{{name}}: {$include: host-name}
  service:
    pipelines:
      metrics/{{name}}:
        receivers: ["host_metrics/{{name}}"]
        processors: ["resource_detection/{{name}}"]
