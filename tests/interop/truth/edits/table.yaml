# Everyday edits of base.yaml. `Row` in table.rs has the keys of a row, and ../edits.rs says where each row runs.
#
# `given` and `edit` are JSON merge patches, so null deletes a key. `config` is that of the host or the gateway, and
# `agents` is that of the agents behind the gateway.
#
#   $VENDOR, $RIVAL, $ARCHIVE   the backends' addresses
#   $PROTOCOL, $LISTENER        how and where the host or the gateway takes OTLP
#   $PORT                       the gateway's port
#   $SPARE                      a free address
#   $CERT, $CERT_KEY            the paths of a certificate for loopback and of its key

harmless:
  add_receiver:
    edit: &second_receiver
      config:
        receivers: {otlp/spare: {protocols: {http: {endpoint: $SPARE}}}}
        service: {pipelines: {logs: {receivers: [otlp, otlp/spare]}}}
  delete_idle_receiver:
    given: *second_receiver
    edit:
      config:
        receivers: {otlp/spare: null}
        service: {pipelines: {logs: {receivers: [otlp]}}}
  rename_receiver:
    edit: {rename: {otlp: otlp/apps}}

  add_processor:
    edit: &another_processor
      config:
        processors: {attributes: {actions: [{key: tier, value: web, action: upsert}]}}
        service: {pipelines: {logs: {processors: [resource, attributes, batch]}}}
  delete_processor:
    given: *another_processor
    edit:
      config:
        processors: {attributes: null}
        service: {pipelines: {logs: {processors: [resource, batch]}}}
  rename_processor:
    edit: {rename: {resource: resource/team}}

  add_exporter:
    edit: &second_exporter
      config:
        exporters: &archive
          otlp_http/archive: {endpoint: http://$ARCHIVE, headers: {x-archive-key: "${env:ARCHIVE_KEY}"}, compression: none}
        service: {pipelines: {logs: {exporters: [otlp_http, otlp_http/archive]}}}
      routes: {logs: [vendor, archive]}
  delete_exporter:
    given: *second_exporter
    edit:
      config:
        exporters: {otlp_http/archive: null}
        service: {pipelines: {logs: {exporters: [otlp_http]}}}
      routes: {logs: [vendor]}
  rename_exporter:
    edit: {rename: {otlp_http: otlp_http/vendor}}

  add_connector:
    edit: &connector
      config:
        connectors: {forward: {}}
        service:
          pipelines:
            logs: {exporters: [forward]}
            logs/out: {receivers: [forward], exporters: [otlp_http]}
  delete_connector:
    given: *connector
    edit:
      config:
        connectors: null
        service: {pipelines: {logs: {exporters: [otlp_http]}, logs/out: null}}
  rename_connector:
    given: *connector
    edit: {rename: {forward: forward/out}}

  add_extension:
    edit: &extension
      config:
        extensions: {health_check: {endpoint: $SPARE}}
        service: {extensions: [health_check]}
  delete_extension:
    given: *extension
    edit: {config: {extensions: null, service: {extensions: null}}}
  rename_extension:
    given: *extension
    edit: {rename: {health_check: health_check/probe}}

  add_pipeline:
    edit: &second_pipeline
      config:
        exporters: *archive
        service: {pipelines: {logs/archive: {receivers: [otlp], processors: [batch], exporters: [otlp_http/archive]}}}
      routes: {logs: [vendor, archive]}
  delete_pipeline:
    given: *second_pipeline
    edit: &no_second_pipeline
      config:
        exporters: {otlp_http/archive: null}
        service: {pipelines: {logs/archive: null}}
      routes: {logs: [vendor]}
  rename_pipeline:
    edit: {rename: {logs: logs/app}}
  add_pipeline_under_stock_masking:
    stock: true
    edit: *second_pipeline

  # These leave the merged config as it is, so the Supervisor does not restart the collector.
  add_comment:
    edit: {comment: "# Owned by the shop team.\n"}
  replace_the_local_file:
    given: {role: {localConfig: merge}}
    edit: {role: {localConfig: replace}}

  rotate_key:
    edit: {config: {exporters: {otlp_http: {headers: {x-vendor-key: "${env:VENDOR_NEXT_KEY}"}}}}}
  change_vendor:
    edit:
      config:
        exporters:
          otlp_http: {endpoint: http://$RIVAL, headers: {x-vendor-key: null, x-rival-key: "${env:RIVAL_KEY}"}}
      routes: {logs: [rival], metrics: [rival], traces: [rival]}
  move_agents_to_a_new_port_with_tls:
    edit:
      config:
        receivers: {otlp/tls: {protocols: {grpc: {endpoint: $SPARE, tls: &certificate {cert_file: $CERT, key_file: $CERT_KEY}}}}}
        service: {pipelines: {logs: &both {receivers: [otlp, otlp/tls]}, metrics: *both, traces: *both}}
      agents: {exporters: {otlp_grpc: {endpoint: $SPARE, tls: {insecure: null, ca_file: $CERT}}}}

  turn_durability_on:
    edit: &durable {spec: {durability: {directory: "${env:VOLUME}"}}}
    outage: afterwards
    may_warn: ["in a rollback, exporter"]
  turn_durability_off:
    given: *durable
    edit: {spec: {durability: false}}
    outage: afterwards
    may_warn: [durability is turned off, has durability false, loses its storage]

  undo:
    edit: *second_pipeline
    undo: true
  undo_a_second_family:
    edit:
      <<: *second_pipeline
      name: web
      spec: {precedence: 1000}
    undo: true

  add_addon:
    edit: &addon
      role:
        addons:
          - name: archive
            selector: host.name = host*
            config: |
              exporters:
                otlp_http/archive: {endpoint: "http://$ARCHIVE", headers: {x-archive-key: "${env:ARCHIVE_KEY}"}, compression: none}
              service: {pipelines: {logs/archive: {receivers: [otlp], processors: [batch], exporters: [otlp_http/archive]}}}
      routes: {logs: [vendor, archive]}
  delete_addon:
    earlier: *addon
    edit: {role: {addons: null}, routes: {logs: [vendor]}}
  undo_addon:
    edit: *addon
    undo: true

harmful:
  wrong_key:
    edit: &wrong_key {config: {exporters: {otlp_http: {headers: {x-vendor-key: "${env:REVOKED_KEY}"}}}}}
  delete_key:
    edit: {config: {exporters: {otlp_http: {headers: null}}}}
  wrong_key_with_durability:
    given: *durable
    edit: *wrong_key
  wrong_key_with_only_the_overlays_telemetry:
    given: {spec: {telemetry: false}}
    edit: *wrong_key
  change_vendor_but_not_the_key:
    edit:
      config: {exporters: {otlp_http: {endpoint: http://$RIVAL}}}
      routes: {logs: [rival], metrics: [rival], traces: [rival]}
  add_exporter_without_its_key:
    edit:
      config:
        exporters: {otlp_http/archive: {endpoint: http://$ARCHIVE, compression: none}}
        service: {pipelines: {logs: {exporters: [otlp_http, otlp_http/archive]}}}
      routes: {logs: [vendor, archive]}

  addon_without_its_key:
    edit:
      role:
        addons:
          - name: archive
            selector: host.name = host*
            config: |
              exporters: {otlp_http/archive: {endpoint: "http://$ARCHIVE", compression: none}}
              service: {pipelines: {logs/archive: {receivers: [otlp], processors: [batch], exporters: [otlp_http/archive]}}}
      routes: {logs: [vendor, archive]}
  addon_with_a_missing_certificate:
    edit:
      role:
        addons:
          - name: tls
            selector: host.name = host*
            config: |
              receivers:
                otlp/tls: {protocols: {http: {endpoint: "$SPARE", tls: {cert_file: "$CERT.missing", key_file: "$CERT_KEY"}}}}
              service: {pipelines: {logs/tls: {receivers: [otlp/tls], processors: [batch], exporters: [otlp_http]}}}

  wrong_backend_port:
    edit: {config: {exporters: {otlp_http: {endpoint: http://$SPARE}}}}
  wrong_backend_path:
    edit: {config: {exporters: {otlp_http: {endpoint: http://$VENDOR/v1/logs}}}}
  wrong_path_for_traces:
    edit: {config: {exporters: {otlp_http: {traces_endpoint: http://$VENDOR/v1/spans}}}}
  tls_to_a_plain_backend:
    edit: {config: {exporters: {otlp_http: {endpoint: https://$VENDOR}}}}
  wrong_gateway_port:
    edit: {agents: {exporters: {otlp_grpc: {endpoint: $SPARE}}}}
  tls_to_a_plain_gateway:
    edit: {agents: {exporters: {otlp_grpc: {tls: {insecure: null, ca_file: $CERT}}}}}

  move_receiver_port:
    edit: {config: {receivers: {otlp: {protocols: {$PROTOCOL: {endpoint: $SPARE}}}}}}
  move_receiver_path:
    edit: {config: {receivers: {otlp: {protocols: {$PROTOCOL: {logs_url_path: /logs}}}}}}
  require_tls_at_the_gateway:
    edit: {config: {receivers: {otlp: {protocols: {$PROTOCOL: {tls: *certificate}}}}}}
  delete_pipeline_that_agents_send_to:
    edit: {config: {service: {pipelines: {traces: null}}}}
  add_extension_on_the_receivers_port:
    edit:
      config:
        extensions: {health_check: {endpoint: $LISTENER}}
        service: {extensions: [health_check]}
  missing_certificate:
    edit: {config: {receivers: {otlp: {protocols: {$PROTOCOL: {tls: {cert_file: $CERT.missing, key_file: $CERT_KEY}}}}}}}
  tiny_memory_limit:
    edit:
      config:
        processors: {memory_limiter: {check_interval: 1s, limit_mib: 3, spike_limit_mib: 1}}
        service: {pipelines: {logs: {processors: [memory_limiter, resource, batch]}}}

  # Meant for debug logs, but these records have no severity.
  filter_drops_all_logs:
    edit:
      config:
        processors: {filter: {log_conditions: [log.severity_number < SEVERITY_NUMBER_INFO]}}
        service: {pipelines: {logs: &filtered {processors: [filter, resource, batch]}}}
    uncounted: true
  filter_drops_most_of_each_signal:
    edit:
      config:
        processors:
          filter:
            log_conditions: ['IsMatch(log.body, "guest")']
            metric_conditions: ['IsMatch(datapoint.attributes["order"], "guest")']
            trace_conditions: ['IsMatch(span.name, "guest")']
        service: {pipelines: {logs: *filtered, metrics: *filtered, traces: *filtered}}
    uncounted: true
  leave_only_the_debug_exporter:
    edit:
      config:
        exporters: {otlp_http: null, debug: {}}
        service: {pipelines: {logs: &debug {exporters: [debug]}, metrics: *debug, traces: *debug}}
    uncounted: true

  add_processor_in_an_outage:
    edit: *another_processor
    outage: until_restart
  rename_durable_exporter_in_an_outage:
    given: *durable
    edit: {rename: {otlp_http: otlp_http/vendor}}
    outage: until_restart
    uncounted: true
  turn_durability_off_in_an_outage:
    given: *durable
    edit: {spec: {durability: false}}
    outage: until_restart
    uncounted: true

  # A Supervisor joins the lists of extensions, so no delivered config can stop a local one. These edits must not pass for done.
  delete_local_extension:
    given: *extension
    edit: {config: {extensions: null, service: {extensions: null}}}
  rename_local_extension:
    given: *extension
    edit: {rename: {health_check: health_check/probe}}
  uncover_a_local_pipeline:
    given: *second_pipeline
    earlier: *no_second_pipeline
    edit: {role: {localConfig: merge}}
