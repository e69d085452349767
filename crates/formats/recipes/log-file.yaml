id: log-file
title: Log file
description: Reads each new line of a file as one record.
name: app
questions:
  - key: path
    label: Files
    help: A path or a glob, such as /var/log/shop/*.log
    references: true
config: |
  receivers:
    file_log/{{name}}:
      include: ["{{path}}"]
      include_file_path: true
      resource: {service.name: "{{name}}"}
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["file_log/{{name}}"]
