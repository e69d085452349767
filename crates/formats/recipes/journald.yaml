id: journald
title: systemd journal
description: Reads the journal. The collector needs journalctl, and the group systemd-journal.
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
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["journald/{{name}}"]
