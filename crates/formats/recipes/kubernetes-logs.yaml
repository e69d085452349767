id: kubernetes-logs
title: Kubernetes pod logs
description: Reads the logs of the pods on each node. The collector's pod must mount /var/log/pods, as Muster's chart does with agent.podLogs.
category: logs
name: pods
questions:
  - key: namespace
    label: Namespace
    help: A name or a glob
    default: "*"
    pattern: '[a-z0-9*?-]+'
  - key: skip_container
    label: Container to skip
    help: A name or a glob. The collector's own pod is always skipped
    default: ""
    pattern: '[a-z0-9*?-]+'
  - {key: directory, label: Directory, default: /var/log/pods, references: true}
  - key: stack_traces
    label: Stack traces
    help: Whether a stack trace is one record, or one for each line
    default: join
    choices: [join, split]
  - key: service
    label: Service name
    help: The container's name, or none if a processor of the role sets it
    default: container
    choices: [container, none]
config: |
  receivers:
    file_log/{{name}}:
      # The kubelet renames a full file to 0.log.20270131-120000.
      include: ["{{directory}}/{{namespace}}_*/*/*.log", "{{directory}}/{{namespace}}_*/*/*.log.????????-??????"]
      exclude:
        # The collector's pod, as Muster's chart, upstream's chart, the Operator and the container runtime name it.
        - "{{directory}}/*_${env:K8S_POD_NAME:-}_*/*/*"
        - "{{directory}}/*_${env:OTEL_K8S_POD_NAME:-}_*/*/*"
        - "{{directory}}/*_${env:POD_NAME:-}_*/*/*"
        - "{{directory}}/*_${env:HOSTNAME:-}_*/*/*"
        - {$when: skip_container, $then: "{{directory}}/*/{{skip_container}}/*"}
      include_file_path: true
      # The runtime may cut a long line at a space.
      preserve_trailing_whitespaces: true
      # A managed pod sets both variables, so that it reads what was written while it waited for its first config.
      start_at: "${env:MUSTER_POD_LOGS_START_AT:-end}"
      operators:
        - {type: container, on_error: send_quiet}
        - type: filter
          id: before_first_pod
          expr: "'${env:MUSTER_POD_LOGS_SINCE:-}' != '' && !timestamp.IsZero() && timestamp.Unix() + 10 < date('${env:MUSTER_POD_LOGS_SINCE:-}', '2006-01-02T15:04:05Z07:00').Unix()"
        # A line that no runtime wrote has no pod yet.
        - type: add
          if: resource['k8s.pod.name'] == nil
          field: resource["k8s.pod.name"]
          value: EXPR(split(split(attributes['log.file.path'], '/')[-3], '_')[1])
          on_error: send_quiet
        - $when: service=container
          $then: {type: add, field: 'resource["service.name"]', value: "EXPR(split(attributes['log.file.path'], '/')[-2])", on_error: send_quiet}
        - {type: add, field: attributes._line.stream, value: "EXPR(attributes['log.file.path'] + (attributes['log.iostream'] ?? ''))"}
        # Docker cuts a line every 16 KiB, and keeps its line feed.
        - type: recombine
          if: attributes.logtag == nil && attributes['log.iostream'] != nil
          source_identifier: attributes._line.stream
          combine_field: body
          combine_with: ""
          is_last_entry: body endsWith '\n' || len(body) < 4096
        - {type: add, if: body endsWith '\n', field: body, value: "EXPR(trimSuffix(body[:-1], '\\r'))"}
        - $include: strip-colours
        - {$when: stack_traces=join, $then: {$include: join-traces}}
        - {$include: line-head, id: parse}
        - $include: severity
        - $include: remove-line
  service:
    pipelines:
      logs/{{name}}:
        receivers: ["file_log/{{name}}"]
