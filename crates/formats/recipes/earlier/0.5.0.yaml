# The recipes of 0.5.0 that have changed since. A job that adds one again finds what it wrote then, and changes nothing.
id: drop-text
title: Drop logs by text
name: noise
questions:
  - {key: text, label: Text, help: "Matched as it is written, such as GET /healthz"}
  - key: share
    label: Share that it may drop
    default: 90%
    pattern: '[1-9][0-9]?%'
insert: logs
mayDrop: "{{share}}"
config: |
  processors:
    filter/{{name}}:
      error_mode: ignore
      log_conditions:
        - 'log.severity_number > SEVERITY_NUMBER_UNSPECIFIED and log.severity_number < SEVERITY_NUMBER_ERROR and IsMatch(log.body, {{text|ottl_regex}})'
---
id: host-metrics
title: Host metrics
name: host
questions:
  - key: interval
    label: Interval
    default: 60s
    pattern: '[1-9][0-9]{0,3}[sm]'
  - {key: root, label: Root of the host, help: "In a container, where the host's / is mounted", default: ""}
config: |
  receivers:
    host_metrics/{{name}}:
      collection_interval: "{{interval}}"
      root_path: "{{root}}"
      scrapers: {cpu: {}, load: {}, memory: {}, disk: {}, filesystem: {}, network: {}}
  service:
    pipelines:
      metrics/{{name}}:
        receivers: ["host_metrics/{{name}}"]
---
id: journald
title: systemd journal
name: journal
questions:
  - {key: unit, label: Unit, help: "Such as ssh.service. Empty: all units", default: ""}
  - {key: priority, label: Lowest priority, default: info, choices: [debug, info, notice, warning, err]}
  - {key: directory, label: Directory, help: "Empty: the host's journal", default: "", references: true}
config: |
  receivers:
    journald/{{name}}:
      directory: "{{directory}}"
      units: ["{{unit}}"]
      priority: "{{priority}}"
      operators:
        - type: severity_parser
          on_error: send_quiet
          parse_from: body.PRIORITY
          preset: none
          overwrite_text: true
          mapping: {fatal: "0", error3: "1", error2: "2", error: "3", warn: "4", info2: "5", info: "6", debug: "7"}
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["journald/{{name}}"]
---
id: json-log-file
title: Log file with JSON lines
name: json-app
questions:
  - key: path
    label: Files
    references: true
  - key: level
    label: Severity field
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
---
id: kubernetes-logs
title: Kubernetes pod logs
name: pods
questions:
  - key: namespace
    label: Namespace
    default: "*"
    pattern: '[a-z0-9*?-]+'
  - key: skip_container
    label: Container to skip
    default: "*collector*"
    pattern: '[a-z0-9*?-]+'
  - {key: directory, label: Directory, default: /var/log/pods, references: true}
config: |
  receivers:
    file_log/{{name}}:
      include: ["{{directory}}/{{namespace}}_*/*/*.log"]
      exclude: ["{{directory}}/*/{{skip_container}}/*.log"]
      include_file_path: true
      operators:
        - {type: container}
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["file_log/{{name}}"]
---
id: log-file
title: Log file
name: app
questions:
  - key: path
    label: Files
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
---
id: multiline-log-file
title: Log file with multi-line records
name: multiline-app
questions:
  - key: path
    label: Files
    references: true
  - key: first_line
    label: First line of a record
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
---
id: nginx-logs
title: nginx logs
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
---
id: postgresql-logs
title: PostgreSQL logs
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
---
id: prometheus-scrape
title: Prometheus scrape
name: scrape
questions:
  - key: target
    label: Target
    pattern: '[^\s/]+:([0-9]{1,5}|\$\{.+\})'
    references: true
  - {key: path, label: Path, help: It begins with a slash, default: /metrics, pattern: '/\S*'}
  - {key: scheme, label: Scheme, default: http, choices: [http, https]}
  - key: interval
    label: Interval
    default: 60s
    pattern: '[1-9][0-9]{0,3}[sm]'
config: |
  receivers:
    prometheus/{{name}}:
      config:
        scrape_configs:
          - job_name: "{{name}}"
            scheme: "{{scheme}}"
            metrics_path: "{{path}}"
            scrape_interval: "{{interval}}"
            static_configs:
              - targets: ["{{target}}"]
  service:
    pipelines:
      metrics/{{name}}:
        receivers: ["prometheus/{{name}}"]
---
id: syslog
title: Syslog
name: syslog
questions:
  - key: listen
    label: Address
    default: 127.0.0.1:5514
    pattern: '[^\s/]+:([0-9]{1,5}|\$\{.+\})'
    references: true
  - {key: transport, label: Transport, default: udp, choices: [udp, tcp]}
  - {key: format, label: Format, default: rfc5424, choices: [rfc5424, rfc3164]}
config: |
  receivers:
    syslog/{{name}}:
      "{{transport}}": {listen_address: "{{listen}}"}
      protocol: "{{format}}"
      location: Local
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["syslog/{{name}}"]
