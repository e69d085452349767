id: multiline-log-file
title: Log file with multi-line records
description: Reads a file in which a record, such as a stack trace, has several lines.
category: logs
forTenants: true
name: multiline-app
optional: [resource_detection]
questions:
  - key: path
    label: Files
    help: A path or a glob, such as /var/log/shop/*.log
    references: true
  - key: first_line
    label: First line of a record
    help: "A regular expression. Empty: any line that is neither indented nor part of a stack trace"
    default: ""
    regex: true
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
      multiline: {$when: first_line, $then: {line_start_pattern: "{{first_line}}"}}
      preserve_leading_whitespaces: true
      operators:
        - $include: strip-colours
        - $when: first_line=
          $then:
            - {type: copy, from: 'attributes["log.file.path"]', to: attributes._line.stream}
            - $include: join-traces
        - {$include: line-head, id: parse}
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
