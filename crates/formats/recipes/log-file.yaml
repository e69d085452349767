id: log-file
title: Log file
description: Reads each new line of a file as one record, with its time and severity.
category: logs
forTenants: true
name: app
optional: [resource_detection]
questions:
  - key: path
    label: Files
    help: A path or a glob, such as /var/log/shop/*.log
    references: true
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
        - $include: line-head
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
