id: json-log-file
title: Log file with JSON lines
description: Reads one JSON object from each line, and makes its fields attributes.
category: logs
forTenants: true
name: json-app
optional: [resource_detection]
questions:
  - key: path
    label: Files
    help: A path or a glob, such as /var/log/shop/*.log
    references: true
  - key: level
    label: Severity field
    help: "A top-level field. Empty: level, severity or another usual name"
    default: ""
    pattern: '[A-Za-z_@][A-Za-z0-9_.@-]*'
  - key: time
    label: Time field
    help: "A top-level field. Empty: time, timestamp or another usual name"
    default: ""
    pattern: '[A-Za-z_@][A-Za-z0-9_.@-]*'
  - key: timezone
    label: Time zone
    help: Of times that name none, such as Europe/Berlin. Local is the collector's
    default: Local
    pattern: '[A-Za-z][A-Za-z0-9_+/-]*'
  - {key: exclude, label: Files to skip, help: A path or a glob, default: "", references: true}
  - key: start_at
    label: Start at
    help: Where to start in the files that exist. The beginning includes rotated files
    default: end
    choices: [end, beginning]
  - key: encoding
    label: Encoding
    help: "Such as utf-16le or iso-8859-1. Empty: UTF-8"
    default: ""
    pattern: '(?i)utf-(8|16le|16be)|iso-8859-([1-9]|15)|windows-125[0-8]|shift_jis|euc-(jp|kr)|gbk|big5'
config: |
  receivers:
    file_log/{{name}}:
      include: {$include: files}
      exclude: [{$include: archives}, "{{exclude}}"]
      start_at: "{{start_at}}"
      encoding: "{{encoding}}"
      include_file_path: true
      resource: {service.name: "{{name}}"}
      operators:
        - $include: strip-colours
        - {type: json_parser, if: "body startsWith '{'", on_error: send_quiet}
        # As the part `line-head`, but with the fields that are parsed already.
        - type: add
          field: attributes._line.head
          on_error: send_quiet
          value: |-
            EXPR(let it = attributes;
            body not startsWith '{' ? body[:512] :
            'time=' + toJSON(it['{{time}}'] ?? it.time ?? it.timestamp ?? it.ts ?? it['@timestamp'] ?? it['@t'] ?? it.asctime ?? it.datetime) +
            ' level=' + toJSON(it['{{level}}'] ?? it.levelname ?? it.level_name ?? it.level ?? it.severity ?? it.lvl ?? it['log.level'] ?? it['@l']))
        - $include: time
        - $include: severity
        - $include: remove-line
  processors:
    resource_detection/{{name}}: {$include: host-name}
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["file_log/{{name}}"]
        processors: ["resource_detection/{{name}}"]
