id: remove-attribute
title: Remove an attribute
description: Removes an attribute from each log, span or metric point. Their resources keep theirs.
category: transform
forTenants: true
name: remove
questions:
  - {key: key, label: Attribute, help: "Its name, such as http.request.header.cookie"}
  - {key: signal, label: Signal, default: all, choices: [all, logs, metrics, traces]}
insert: "{{signal}}"
config: |
  processors:
    attributes/{{name}}:
      actions:
        - {key: "{{key}}", action: delete}
