id: drop-text
title: Drop logs by text
description: Drops the logs that contain a text. Errors stay.
category: filter
forTenants: true
name: noise
questions:
  - {key: text, label: Text, help: "Matched as it is written, such as GET /healthz"}
  - key: share
    label: Share that it may drop
    help: A percentage below 100%, of the logs that reach the filter. The rollout stops if it drops far more
    default: 90%
    pattern: '[1-9][0-9]?%'
insert: logs
mayDrop: "{{share}}"
config: |
  processors:
    filter/{{name}}:
      error_mode: ignore
      log_conditions:
        - 'log.severity_number < SEVERITY_NUMBER_ERROR and IsMatch(log.body, {{text|ottl_regex}})'
        # The body of a JSON line has the message with its quotes and slashes escaped.
        - 'log.severity_number < SEVERITY_NUMBER_ERROR and IsMatch(log.attributes["message"], {{text|ottl_regex}})'
        - 'log.severity_number < SEVERITY_NUMBER_ERROR and IsMatch(log.attributes["msg"], {{text|ottl_regex}})'
