id: drop-logs
title: Drop logs by severity
description: Drops the logs below a severity. Errors and records without a severity stay.
category: filter
forTenants: true
name: low-severity
questions:
  - {key: below, label: Drop below, default: INFO, choices: [DEBUG, INFO, WARN, ERROR]}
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
        - 'log.severity_number > SEVERITY_NUMBER_UNSPECIFIED and log.severity_number < SEVERITY_NUMBER_{{below}}'
