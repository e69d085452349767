id: postgresql-logs
title: PostgreSQL logs
description: Reads the server log, with the default log_line_prefix of PostgreSQL or Debian.
name: postgresql
questions:
  - {key: path, label: Files, default: /var/log/postgresql/*.log, references: true}
config: |
  receivers:
    file_log/{{name}}:
      include: ["{{path}}"]
      include_file_path: true
      resource: {service.name: "{{name}}"}
      multiline: {line_start_pattern: '^\d{4}-\d{2}-\d{2} '}
      operators:
        - type: regex_parser
          on_error: send_quiet
          regex: '^\S+ \S+ \S+ \[(?P<pid>\d+)\] (?:(?P<user>\S*)@(?P<database>\S*) )?(?P<level>[A-Z]+):'
          severity:
            parse_from: attributes.level
            mapping: {info: log, info2: notice, fatal2: panic}
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["file_log/{{name}}"]
