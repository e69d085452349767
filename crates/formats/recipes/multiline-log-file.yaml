id: multiline-log-file
title: Log file with multi-line records
description: Reads a file in which a record, such as a stack trace, has several lines.
name: multiline-app
questions:
  - key: path
    label: Files
    help: A path or a glob, such as /var/log/shop/*.log
    references: true
  - key: first_line
    label: First line of a record
    help: A regular expression. The default finds a date such as 2027-01-31
    default: '^\[?\d{4}-\d{2}-\d{2}'
    regex: true
config: |
  receivers:
    file_log/{{name}}:
      include: ["{{path}}"]
      include_file_path: true
      resource: {service.name: "{{name}}"}
      multiline: {line_start_pattern: "{{first_line}}"}
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["file_log/{{name}}"]
