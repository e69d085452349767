id: nginx-logs
title: nginx logs
description: Reads the access log in the combined format, and the error log.
category: logs
name: nginx
optional: [resource_detection]
questions:
  - {key: access_log, label: Access log, default: /var/log/nginx/access.log, references: true}
  - {key: error_log, label: Error log, default: /var/log/nginx/error.log, references: true}
  - key: timezone
    label: Time zone
    help: Of the error log, such as Europe/Berlin. Local is the collector's
    default: Local
    pattern: '[A-Za-z][A-Za-z0-9_+/-]*'
config: |
  receivers:
    file_log/{{name}}:
      include: ["{{access_log}}", "{{access_log}}.1", "{{access_log}}-20??????"]
      exclude: [{$include: archives}]
      resource: {service.name: "{{name}}"}
      operators:
        - $include: strip-colours
        - type: regex_parser
          on_error: send_quiet
          regex: '^(?P<remote_addr>\S+) \S+ (?P<remote_user>.+?) \[(?P<time_local>[^\]]+)\] "(?:(?P<method>[A-Z]+) (?P<path>\S+) (?P<protocol>[^"]+)|[^"]*)" (?P<status>\d{3}) (?P<body_bytes_sent>\d+|-)(?: "(?P<referer>[^"]*)" "(?P<user_agent>[^"]*)")?'
          timestamp: {parse_from: attributes.time_local, layout: "%d/%b/%Y:%H:%M:%S %z"}
          severity:
            parse_from: attributes.status
            overwrite_text: true
            mapping: {info: [101, 2xx, 3xx], warn: 4xx, error: 5xx}
    file_log/{{name}}_errors:
      include: ["{{error_log}}", "{{error_log}}.1", "{{error_log}}-20??????"]
      exclude: [{$include: archives}]
      resource: {service.name: "{{name}}"}
      operators:
        - $include: strip-colours
        - type: regex_parser
          on_error: send_quiet
          regex: '^(?P<time_local>\S+ \S+) \[(?P<level>\w+)\] (?P<pid>\d+)#'
          timestamp: {parse_from: attributes.time_local, layout: "%Y/%m/%d %H:%M:%S", location: "{{timezone}}"}
          severity:
            parse_from: attributes.level
            mapping: {info2: notice, error2: crit, error3: alert, fatal: emerg}
  processors:
    resource_detection/{{name}}: {$include: host-name}
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["file_log/{{name}}", "file_log/{{name}}_errors"]
        processors: ["resource_detection/{{name}}"]
