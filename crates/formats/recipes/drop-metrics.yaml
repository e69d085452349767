id: drop-metrics
title: Drop metrics by name
description: Drops the metrics that have a name.
category: filter
forTenants: true
name: metrics
questions:
  - key: metric
    label: Metric name
    help: The whole name, in which up to four * stand for any text, such as go_gc_*
    pattern: '[^*]*(\*[^*]*){0,4}'
  - key: share
    label: Share that it may drop
    help: A percentage below 100%, of the records that reach the filter. The rollout stops if it drops far more
    default: 90%
    pattern: '[1-9][0-9]?%'
insert: metrics
mayDrop: "{{share}}"
config: |
  processors:
    filter/{{name}}:
      error_mode: ignore
      metric_conditions:
        - 'IsMatch(metric.name, {{metric|ottl_glob}})'
