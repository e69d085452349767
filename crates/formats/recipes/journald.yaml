id: journald
title: systemd journal
description: Reads the journal. The collector needs journalctl, and the group systemd-journal.
category: logs
name: journal
optional: [resource_detection]
questions:
  - {key: unit, label: Unit, help: "Such as ssh.service. Empty: all units", default: ""}
  - {key: priority, label: Lowest priority, default: info, choices: [debug, info, notice, warning, err]}
  - {key: directory, label: Directory, help: "Empty: the host's journal", default: "", references: true}
  - key: body
    label: Body
    help: The message, with the other fields as attributes, or the whole entry as a map
    default: message
    choices: [message, entry]
config: |
  receivers:
    journald/{{name}}:
      directory: "{{directory}}"
      units: ["{{unit}}"]
      priority: "{{priority}}"
      # Without these, a long message arrives as null, and one with colours as numbers that no pattern can mask.
      all: true
      convert_message_bytes: true
      operators:
        - type: severity_parser
          on_error: send_quiet
          parse_from: body.PRIORITY
          preset: none
          overwrite_text: true
          mapping: {fatal: "0", error3: "1", error2: "2", error: "3", warn: "4", info2: "5", info: "6", debug: "7"}
        - {type: add, if: body._HOSTNAME != nil, field: 'resource["host.name"]', value: EXPR(body._HOSTNAME)}
        - type: add
          field: resource["service.name"]
          value: EXPR(string(body.SYSLOG_IDENTIFIER ?? body._SYSTEMD_UNIT ?? body._COMM ?? '{{name}}'))
        # It repeats the message, and with colours it is numbers again.
        - {type: remove, if: body.SYSLOG_RAW != nil, field: body.SYSLOG_RAW}
        - $when: body=message
          $then:
            - {type: move, from: body, to: attributes.entry}
            - {type: move, from: attributes.entry.MESSAGE, to: body, on_error: send_quiet}
            - {type: flatten, field: attributes.entry, on_error: send_quiet}
            - $include: strip-colours
            # The journal gives the priority info to all that a service prints, so there the line knows better.
            - $include: line-head
              if: attributes._TRANSPORT == 'stdout' && attributes.PRIORITY == '6'
            - $include: severity
            - $include: remove-line
  processors:
    resource_detection/{{name}}: {$include: host-name}
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["journald/{{name}}"]
        processors: ["resource_detection/{{name}}"]
