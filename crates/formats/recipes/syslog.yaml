id: syslog
title: Syslog
description: Listens for syslog messages.
category: logs
name: syslog
optional: [resource_detection]
questions:
  - key: listen
    label: Address
    help: HOST:PORT. Use 0.0.0.0 to accept messages from other hosts
    default: 127.0.0.1:5514
    pattern: '[^\s/]+:([0-9]{1,5}|\$\{.+\})'
    references: true
  - {key: transport, label: Transport, default: udp, choices: [udp, tcp]}
  - {key: format, label: Format, help: The one to try first. The other is read too, default: rfc5424, choices: [rfc5424, rfc3164]}
  - key: timezone
    label: Time zone
    help: Of the senders, which RFC 3164 does not name. Such as Europe/Berlin. Local is the collector's
    default: Local
    pattern: '[A-Za-z][A-Za-z0-9_+/-]*'
config: |
  receivers:
    syslog/{{name}}:
      "{{transport}}": {listen_address: "{{listen}}"}
      protocol: "{{format}}"
      location: "{{timezone}}"
      on_error: send_quiet
      operators:
        - $include: strip-colours
        - {$include: strip-colours, field: attributes.message}
        - type: syslog_parser
          if: attributes.priority == nil
          protocol: {$when: format=rfc5424, $then: rfc3164, $else: rfc5424}
          location: "{{timezone}}"
          on_error: send_quiet
        # What fits neither RFC still has a priority, and often the rest: rsyslog's RSYSLOG_ForwardFormat, for one.
        - type: regex_parser
          if: attributes.priority == nil
          on_error: send_quiet
          regex: '(?s)^<(?P<priority>1?\d?\d)>(?:(?P<timestamp>\d{4}-\S+|\w{3} [ \d]\d [\d:]{8}) (?:(?P<hostname>\S*[^\s:]) )?(?:(?P<appname>[^\s:\[]+)(?:\[(?P<proc_id>\w+)\])?: ?)?)?(?P<message>.*)'
        - {type: add, if: type(attributes.priority) == 'string', field: attributes.severity, value: EXPR(int(attributes.priority) % 8)}
        - type: severity_parser
          if: attributes.severity != nil
          parse_from: attributes.severity
          preset: none
          overwrite_text: true
          mapping: {fatal: 0, error3: 1, error2: 2, error: 3, warn: 4, info2: 5, info: 6, debug: 7}
        - type: time_parser
          if: (attributes.timestamp ?? '') contains 'T'
          parse_from: attributes.timestamp
          layout_type: gotime
          layout: "2006-01-02T15:04:05Z07:00"
          on_error: send_quiet
        - type: time_parser
          if: (attributes.timestamp ?? '') contains ' '
          parse_from: attributes.timestamp
          layout_type: gotime
          layout: Jan _2 15:04:05
          location: "{{timezone}}"
          on_error: send_quiet
        - {type: add, if: "(attributes.hostname ?? '') != ''", field: 'resource["host.name"]', value: EXPR(attributes.hostname)}
        - type: add
          field: resource["service.name"]
          value: "EXPR((attributes.appname ?? '') != '' ? attributes.appname : '{{name}}')"
  processors:
    resource_detection/{{name}}: {$include: host-name}
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["syslog/{{name}}"]
        processors: ["resource_detection/{{name}}"]
