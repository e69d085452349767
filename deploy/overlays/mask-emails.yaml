# Masks plain ASCII email addresses in the logs, traces and metrics of every family. It is an example of a hand-written
# overlay: personal-data.yaml finds more spellings, and damages less other data.
#
# It needs collector 0.156.0, and has these limits:
# - Span links stay unmasked, because no stock processor can edit them.
# - A map or array attribute that holds an address becomes a JSON string. So does a log body with an address in a key.
# - Keys that differ only in an address are merged into one.
# - It misses encoded addresses such as jane%40example.com, and masks look-alikes such as getty@tty1.service.
#
#   muster test -f mask-emails.yaml --otelcol /usr/bin/otelcol-contrib
#   muster apply -f mask-emails.yaml
#   muster rollout start overlay/mask-emails
apiVersion: muster/v1
kind: Overlay
metadata:
  name: mask-emails
  owner: security
spec:
  families: ["*"]
  # For the `exemplar` context.
  minVersion: 0.156.0
  config: |
    processors:
      # Attribute values and log bodies. A map or array attribute that holds an address becomes a JSON string.
      redaction/mask-emails:
        allow_all_keys: true
        redact_all_types: true
        blocked_values:
          - '[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}'
        summary: silent
      # What redaction does not read: names, keys, status messages, metric metadata and exemplars.
      transform/mask-emails:
        # A statement that fails must not drop the data, or keep the others from running.
        error_mode: ignore
        log_statements:
          - &resource
            context: resource
            statements:
              - replace_all_patterns(resource.attributes, "key", "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              - replace_pattern(resource.schema_url, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
          - &scope
            context: scope
            statements:
              - replace_all_patterns(scope.attributes, "key", "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              - replace_pattern(scope.name, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              - replace_pattern(scope.version, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              - replace_pattern(scope.schema_url, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
          - context: log
            statements:
              - replace_all_patterns(log.attributes, "key", "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              - replace_pattern(log.severity_text, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              - replace_pattern(log.event_name, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              # Only a key can still hold an address here, at any depth, so such a body becomes a JSON string.
              - set(log.body, String(log.body)) where (IsMap(log.body) or IsList(log.body)) and IsMatch(log.body, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}")
              - replace_pattern(log.body, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****") where IsString(log.body)
        trace_statements:
          - *resource
          - *scope
          - context: span
            statements:
              - replace_all_patterns(span.attributes, "key", "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              - replace_pattern(span.name, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              - replace_pattern(span.status.message, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              - replace_pattern(span.trace_state, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
          - context: spanevent
            statements:
              - replace_all_patterns(spanevent.attributes, "key", "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              - replace_pattern(spanevent.name, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
        metric_statements:
          - *resource
          - *scope
          - context: metric
            statements:
              - replace_pattern(metric.name, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              - replace_pattern(metric.description, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              - replace_pattern(metric.unit, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              - stringify_all(metric.metadata) where IsMatch(metric.metadata, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}")
              - replace_all_patterns(metric.metadata, "value", "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              - replace_all_patterns(metric.metadata, "key", "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
          - context: datapoint
            statements:
              - replace_all_patterns(datapoint.attributes, "key", "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
          - context: exemplar
            statements:
              - stringify_all(exemplar.filtered_attributes) where IsMatch(exemplar.filtered_attributes, "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}")
              - replace_all_patterns(exemplar.filtered_attributes, "value", "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
              - replace_all_patterns(exemplar.filtered_attributes, "key", "[A-Za-z0-9._%+-]+@[A-Za-z0-9.-]+[.][A-Za-z]{2,}", "****")
  insert:
    - {processor: redaction/mask-emails, pipelines: [logs, traces, metrics], at: last}
    - {processor: transform/mask-emails, pipelines: [logs, traces, metrics], at: last}
  tests:
    - neverExports: jane@example.com
      # No stock processor can edit a span's links.
      except: [span.link.attributes, span.link.trace_state]
