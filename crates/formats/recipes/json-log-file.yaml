id: json-log-file
title: Log file with JSON lines
description: Reads one JSON object from each line, and makes its fields attributes.
name: json-app
questions:
  - key: path
    label: Files
    help: A path or a glob, such as /var/log/shop/*.log
    references: true
  - key: level
    label: Severity field
    help: A name of letters, digits and underscores
    default: level
    pattern: '[A-Za-z_][A-Za-z0-9_]*'
config: |
  receivers:
    file_log/{{name}}:
      include: ["{{path}}"]
      include_file_path: true
      resource: {service.name: "{{name}}"}
      operators:
        - {type: json_parser, on_error: send_quiet}
        - type: severity_parser
          if: '"{{level}}" in attributes'
          on_error: send_quiet
          parse_from: attributes.{{level}}
          mapping: {fatal: [critical, panic]}
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["file_log/{{name}}"]
