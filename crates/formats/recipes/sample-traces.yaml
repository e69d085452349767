id: sample-traces
title: Sample traces
description: Keeps a share of the traces, chosen by their IDs, so every collector keeps the same ones.
category: filter
forTenants: true
name: sample
questions:
  - {key: percent, label: Share to keep, help: "In percent, from 1 to 99", pattern: '[1-9][0-9]?'}
insert: traces
mayDrop: "{{percent|rest}}%"
config: |
  processors:
    probabilistic_sampler/{{name}}:
      sampling_percentage: "{{percent|number}}"
      fail_closed: false
