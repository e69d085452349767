# OpAMP Supervisor 0.158, managed by Muster. For another version, generate a new file:
# muster supervisor-config --version V
server:
  # http(s) polls every 30 s, ws(s) keeps a connection.
  endpoint: "ws://muster:4320/v1/opamp"

agent:
  # The collector must include the opamp extension.
  executable: "/usr/local/bin/otelcol"
  # Includes up to 10s for the old collector to stop, as it needs when its backend is down.
  # Too short a time rolls back the config that fixes the outage. APPLIED is reported after it.
  config_apply_timeout: 15s
  # The default of 3s makes the Supervisor exit on a busy host.
  bootstrap_timeout: 30s
  # Shows the collector's output in the container's log.
  passthrough_logs: true
  # Restore the last working config if the collector crashes on a new one.
  automatic_config_rollback: true
  # Report the collector's own error message when it exits.
  collector_crash_log_snippet_kib: 4
  args: ["--feature-gates=service.AllowNoPipelines"]
  # Where the collector sends its own metrics.
  env:
    MUSTER_METRICS_ENDPOINT: "http://muster:4320/v1/metrics"
    # A parser's error has five attributes of its own, and then its record's. This keeps those on the host.
    OTEL_LOGRECORD_ATTRIBUTE_COUNT_LIMIT: "5"
    # Where it keeps its queues and file positions.
    MUSTER_STORAGE_DIR: "/var/lib/otelcol/supervisor"
  description:
    non_identifying_attributes:
      "muster.own_metrics": "true"
      "role": "agent"

capabilities:
  accepts_remote_config: true
  # Without it the server never learns whether a config was applied. From 0.163 on the Supervisor
  # refuses to start with this key: remove it before upgrading.
  reports_remote_config: true
  reports_effective_config: true
  reports_health: true
  # Lets a config be checked against the components the collector has, before it is sent.
  reports_available_components: true
  # muster agents restart
  accepts_restart_command: true
  # Off, because the server's settings would replace this connection's headers and TLS.
  accepts_opamp_connection_settings: false

storage:
  # Holds the agent's UID. Leave it out of machine images, or their agents will share one UID.
  directory: "/var/lib/otelcol/supervisor"
