id: drop-spans
title: Drop spans by name
description: Drops the spans that have a name. Errors stay, and so do the children of a dropped span.
category: filter
forTenants: true
name: spans
questions:
  - key: span
    label: Span name
    help: The whole name, in which up to four * stand for any text, such as GET /healthz*
    pattern: '[^*]*(\*[^*]*){0,4}'
  - key: share
    label: Share that it may drop
    help: A percentage below 100%, of the records that reach the filter. The rollout stops if it drops far more
    default: 90%
    pattern: '[1-9][0-9]?%'
insert: traces
mayDrop: "{{share}}"
config: |
  processors:
    filter/{{name}}:
      error_mode: ignore
      trace_conditions:
        - 'span.status.code != STATUS_CODE_ERROR and IsMatch(span.name, {{span|ottl_glob}})'
