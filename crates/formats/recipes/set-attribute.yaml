id: set-attribute
title: Set an attribute
description: Sets an attribute of each log, span or metric point to a text.
category: transform
forTenants: true
name: set
questions:
  - {key: key, label: Attribute, help: "Its name, such as cost.centre"}
  - {key: value, label: Value}
  - {key: signal, label: Signal, default: all, choices: [all, logs, metrics, traces]}
insert: "{{signal}}"
config: |
  processors:
    attributes/{{name}}:
      actions:
        - {key: "{{key}}", value: "{{value}}", action: upsert}
