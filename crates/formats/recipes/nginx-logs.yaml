id: nginx-logs
title: nginx logs
description: Reads the access log in the combined format, and the error log.
name: nginx
questions:
  - {key: access_log, label: Access log, default: /var/log/nginx/access.log, references: true}
  - {key: error_log, label: Error log, default: /var/log/nginx/error.log, references: true}
config: |
  receivers:
    file_log/{{name}}:
      include: ["{{access_log}}"]
      resource: {service.name: "{{name}}"}
      operators:
        - type: regex_parser
          on_error: send_quiet
          regex: '^(?P<remote_addr>\S+) \S+ (?P<remote_user>.+?) \[(?P<time_local>[^\]]+)\] "(?:(?P<method>[A-Z]+) (?P<path>\S+) (?P<protocol>[^"]+)|[^"]*)" (?P<status>\d{3}) (?P<body_bytes_sent>\d+) "(?P<referer>[^"]*)" "(?P<user_agent>[^"]*)"'
          timestamp: {parse_from: attributes.time_local, layout: "%d/%b/%Y:%H:%M:%S %z"}
          severity:
            parse_from: attributes.status
            overwrite_text: true
            mapping: {info: [2xx, 3xx], warn: 4xx, error: 5xx}
    file_log/{{name}}_errors:
      include: ["{{error_log}}"]
      resource: {service.name: "{{name}}"}
      operators:
        - type: regex_parser
          on_error: send_quiet
          regex: '^\S+ \S+ \[(?P<level>\w+)\] (?P<pid>\d+)#'
          severity:
            parse_from: attributes.level
            mapping: {info2: notice, error2: crit, error3: alert, fatal: emerg}
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["file_log/{{name}}", "file_log/{{name}}_errors"]
