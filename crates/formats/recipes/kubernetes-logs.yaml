id: kubernetes-logs
title: Kubernetes pod logs
description: Reads the logs of the pods on each node. The collector's pod must mount /var/log/pods.
name: pods
questions:
  - key: namespace
    label: Namespace
    help: A name or a glob
    default: "*"
    pattern: '[a-z0-9*?-]+'
  - key: skip_container
    label: Container to skip
    help: A name or a glob. It should match the collector, which would otherwise read its own output
    default: "*collector*"
    pattern: '[a-z0-9*?-]+'
  - {key: directory, label: Directory, default: /var/log/pods, references: true}
config: |
  receivers:
    file_log/{{name}}:
      include: ["{{directory}}/{{namespace}}_*/*/*.log"]
      exclude: ["{{directory}}/*/{{skip_container}}/*.log"]
      include_file_path: true
      operators:
        - {type: container}
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["file_log/{{name}}"]
