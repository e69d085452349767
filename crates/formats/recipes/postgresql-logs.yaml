id: postgresql-logs
title: PostgreSQL logs
description: Reads the server log, with any log_line_prefix.
category: logs
name: postgresql
optional: [resource_detection]
questions:
  - {key: path, label: Files, default: /var/log/postgresql/*.log, references: true}
  - key: details
    label: Details
    help: Whether DETAIL, HINT, STATEMENT and the like are records of their own, or join their message
    default: separate
    choices: [separate, join]
  - key: timezone
    label: Time zone
    help: The server's log_timezone, if its abbreviation is ambiguous. Local is the collector's
    default: Local
    pattern: '[A-Za-z][A-Za-z0-9_+/-]*'
config: |
  receivers:
    file_log/{{name}}:
      include: {$include: files}
      exclude: [{$include: archives}]
      include_file_path: true
      resource: {service.name: "{{name}}"}
      # The server starts each further line of a message with a tab.
      multiline: {line_start_pattern: '^[^\t\r\n]'}
      operators:
        - $include: strip-colours
        - type: regex_parser
          on_error: send_quiet
          regex: '^\S+ \S+ \S+ \[(?P<pid>\d+)\] (?:(?P<user>\S*)@(?P<database>\S*) )?(?P<level>[A-Z]+):'
        - type: regex_parser
          if: attributes.level == nil
          on_error: send_quiet
          regex: '^.*?(?P<level>DEBUG|LOG|INFO|NOTICE|WARNING|ERROR|FATAL|PANIC|DETAIL|HINT|QUERY|CONTEXT|LOCATION|STATEMENT):  '
        - $when: details=join
          $then:
            type: recombine
            combine_field: body
            is_first_entry: attributes.level not in ['DETAIL', 'HINT', 'QUERY', 'CONTEXT', 'LOCATION', 'STATEMENT']
            force_flush_period: 2s
        - type: severity_parser
          if: attributes.level != nil
          parse_from: attributes.level
          mapping: {info: log, info2: notice, fatal2: panic}
        # The time can be anywhere in the prefix, as %m, %t or %n.
        - type: add
          if: attributes.level != nil
          field: attributes._line.prefix
          value: EXPR(body[:indexOf(body, attributes.level + ':')])
        - type: regex_parser
          if: attributes.level != nil
          parse_from: attributes._line.prefix
          parse_to: attributes._line
          on_error: send_quiet
          regex: '(?P<head>\d{4}-\d\d-\d\d \d\d:.*|\b1\d{9}\.\d{3}\b)'
        - {type: add, if: 'attributes._line?.head != nil', field: attributes._line.head, value: EXPR('time=' + attributes._line.head)}
        - $include: time
        - $include: remove-line
  processors:
    resource_detection/{{name}}: {$include: host-name}
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["file_log/{{name}}"]
        processors: ["resource_detection/{{name}}"]
