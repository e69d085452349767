# Prometheus alerts for Muster. Scrape all processes of a cluster as one job whose name contains "muster",
# or replace the job selector in every rule.
groups:
  - name: muster-cluster
    rules:
      - alert: MusterNoLeader
        expr: |
          sum by (job, group) (muster_group_leads{job=~".*muster.*"}) == 0
          or min by (job, group) (muster_group_quorum_silent_seconds{job=~".*muster.*"}) > 10
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "Raft group {{ $labels.group }} has no leader with a quorum."
          runbook: docs/operate/runbooks.md#musternoleader
      - alert: MusterReplicasDiffer
        expr: |
          max by (job, group) (muster_group_replicas_differing{job=~".*muster.*"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "A replica of {{ $labels.group }} differs from the majority."
          runbook: docs/operate/runbooks.md#musterreplicasdiffer
      - alert: MusterReplicasDisputed
        expr: |
          max by (job, group) (muster_group_replicas_disputed{job=~".*muster.*"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "The replicas of {{ $labels.group }} differ, and none has a majority."
          runbook: docs/operate/runbooks.md#musterreplicasdisputed
      - alert: MusterGroupStopped
        expr: |
          muster_group_stopped{job=~".*muster.*"} == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The replica of {{ $labels.group }} on {{ $labels.instance }} has stopped."
          runbook: docs/operate/runbooks.md#mustergroupstopped
      - alert: MusterProcessDown
        expr: |
          up{job=~".*muster.*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          runbook: docs/operate/runbooks.md#musterprocessdown
      - alert: MusterSettingsDiffer
        expr: |
          max by (job, flag) (muster_setting_differs{job=~".*muster.*"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The nodes have different values of --{{ $labels.flag }}."
          runbook: docs/operate/runbooks.md#mustersettingsdiffer
      - alert: MusterCertificateExpiring
        expr: |
          muster_certificate_expiring{job=~".*muster.*"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "--{{ $labels.flag }} of {{ $labels.instance }} is due for replacement."
          runbook: docs/operate/runbooks.md#mustercertificateexpiring
      - alert: MusterCertificateExpired
        expr: |
          muster_certificate_remaining_seconds{job=~".*muster.*"} == 0
        labels: {severity: critical}
        annotations:
          summary: "--{{ $labels.flag }} of {{ $labels.instance }} has expired."
          runbook: docs/operate/runbooks.md#mustercertificateexpired
      - alert: MusterDiskLow
        expr: |
          muster_disk_low{job=~".*muster.*"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The data volume of {{ $labels.instance }} is nearly full."
          runbook: docs/operate/runbooks.md#musterdisklow
      - alert: MusterTooFewVoters
        expr: |
          max by (job, group) (muster_group_voters{job=~".*muster.*"}) < 3
          # A single server has no gateway streams.
          and on (job) muster_edge_streams{job=~".*muster.*"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Raft group {{ $labels.group }} has fewer than three voters."
          runbook: docs/operate/runbooks.md#mustertoofewvoters
      - alert: MusterNodeUnreachable
        expr: |
          min by (job, node) (muster_group_replica_answers{job=~".*muster.*"}) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} does not respond to its leaders."
          runbook: docs/operate/runbooks.md#musternodeunreachable
      - alert: MusterNodeCannotBeCalled
        expr: |
          muster_node_unreachable{job=~".*muster.*"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} runs, but other nodes cannot call it."
          runbook: docs/operate/runbooks.md#musternodecannotbecalled
      - alert: MusterClockWrong
        expr: |
          abs(muster_node_clock_ahead_seconds{job=~".*muster.*"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by {{ $value | humanizeDuration }}."
          runbook: docs/operate/runbooks.md#musterclockwrong
      - alert: MusterClockUnconfirmed
        expr: |
          muster_node_clock_confirmed{job=~".*muster.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} started with a clock that has jumped, and stores no evidence."
          runbook: docs/operate/runbooks.md#musterclockunconfirmed
      - alert: MusterReplicaLagging
        expr: |
          muster_group_replica_behind_entries{job=~".*muster.*"} > 5000
          and deriv(muster_group_replica_behind_entries{job=~".*muster.*"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} keeps falling behind in {{ $labels.group }}."
          runbook: docs/operate/runbooks.md#musterreplicalagging
      - alert: MusterFrequentElections
        expr: |
          max by (job, group) (changes(muster_group_term{job=~".*muster.*"}[10m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "Raft group {{ $labels.group }} keeps changing its leader."
          runbook: docs/operate/runbooks.md#musterfrequentelections
      - alert: MusterSnapshotsFailing
        expr: |
          increase(muster_group_snapshots_failed_total{job=~".*muster.*"}[30m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot send snapshots of {{ $labels.group }}."
          runbook: docs/operate/runbooks.md#mustersnapshotsfailing
      - alert: MusterOffersBlocked
        expr: |
          muster_partition_may_offer{job=~".*muster.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.group }} cannot offer configs."
          runbook: docs/operate/runbooks.md#musteroffersblocked
  - name: muster-storage
    rules:
      - alert: MusterSlowFsync
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(muster_log_sync_duration_seconds_bucket{job=~".*muster.*"}[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Log fsyncs on {{ $labels.instance }} take over 250 ms at the 99th percentile."
          runbook: docs/operate/runbooks.md#musterslowfsync
      - alert: MusterDiskTooSlowToLead
        expr: |
          muster_log_slow{job=~".*muster.*"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has given up leadership because of its disk."
          runbook: docs/operate/runbooks.md#musterdisktooslowtolead
      - alert: MusterLogQueueFull
        expr: |
          muster_log_queue_bytes{job=~".*muster.*"} / muster_log_queue_max_bytes{job=~".*muster.*"} > 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The log queue on {{ $labels.instance }} is over 80% full."
          runbook: docs/operate/runbooks.md#musterlogqueuefull
      - alert: MusterSlowCommits
        expr: |
          histogram_quantile(0.99, sum by (job, kind, le) (rate(muster_raft_commit_duration_seconds_bucket{job=~".*muster.*"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Raft commits of {{ $labels.kind }} groups take over 1 s at the 99th percentile."
          runbook: docs/operate/runbooks.md#musterslowcommits
  - name: muster-gateways
    rules:
      - alert: MusterGatewayCannotReachLeader
        expr: |
          muster_gateway_groups_unreached{job=~".*muster.*"} > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Gateway {{ $labels.instance }} cannot reach the leaders of {{ $value }} groups."
          runbook: docs/operate/runbooks.md#mustergatewaycannotreachleader
      - alert: MusterGatewayStreamDown
        expr: |
          muster_gateway_line_connected{job=~".*muster.*", node!="unknown"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Gateway {{ $labels.instance }} has no stream to node {{ $labels.node }}."
          runbook: docs/operate/runbooks.md#mustergatewaystreamdown
      - alert: MusterGatewayRelaying
        expr: |
          muster_gateway_line_passed_on{job=~".*muster.*"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Gateway {{ $labels.instance }} reaches node {{ $labels.node }} only through another node."
          runbook: docs/operate/runbooks.md#mustergatewayrelaying
      - alert: MusterGatewayShedding
        expr: |
          sum by (job, reason) (rate(muster_gateway_refused_total{job=~".*muster.*", reason=~"bytes|reports|connections|overloaded"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Gateways refuse agents under load ({{ $labels.reason }})."
          runbook: docs/operate/runbooks.md#mustergatewayshedding
      - alert: MusterNodeShedding
        expr: |
          rate(muster_edge_reports_shed_total{job=~".*muster.*"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses reports under load."
          runbook: docs/operate/runbooks.md#musternodeshedding
      - alert: MusterSlowReports
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(muster_gateway_report_duration_seconds_bucket{job=~".*muster.*"}[5m]))) > 2.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Reports from {{ $labels.instance }} take over 2.5 s at the 99th percentile."
          runbook: docs/operate/runbooks.md#musterslowreports
      - alert: MusterGatewayLagging
        expr: |
          muster_edge_notices_queued{job=~".*muster.*"} > 3000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A gateway reads the notices of {{ $labels.instance }} too slowly."
          runbook: docs/operate/runbooks.md#mustergatewaylagging
      - alert: MusterSessionsEvicted
        expr: |
          rate(muster_gateway_sessions_evicted_total{job=~".*muster.*"}[10m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The session table of {{ $labels.instance }} is full."
          runbook: docs/operate/runbooks.md#mustersessionsevicted
      - alert: MusterAgentsSwitchingGateways
        expr: |
          sum by (job) (rate(muster_partition_recalls_total{job=~".*muster.*"}[10m]))
          > 0.1 * sum by (job) (rate(muster_gateway_check_ins_total{job=~".*muster.*"}[10m]))
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Over 10% of check-ins reach a different gateway than the last one."
          runbook: docs/operate/runbooks.md#musteragentsswitchinggateways
  - name: muster-fleet-rollouts
    rules:
      - alert: MusterAgentsLost
        expr: |
          max by (job) (muster_agents{job=~".*muster.*", state="lost"})
          > 0.05 * max by (job) (sum by (job, instance) (muster_agents{job=~".*muster.*"}))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Over 5% of the agents are lost."
          runbook: docs/operate/runbooks.md#musteragentslost
      # The control leader counts the fleet, and other nodes only their replicas, so the maximum is the total.
      - alert: MusterAgentsLosingData
        expr: |
          max by (job) (muster_agents_delivery{job=~".*muster.*", state="losing"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Agents are losing data ({{ $value }} in all)."
          runbook: docs/operate/runbooks.md#musteragentslosingdata
      - alert: MusterAgentsBacklogged
        expr: |
          max by (job) (muster_agents_delivery{job=~".*muster.*", state="backlog"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Agents queue more data than they send ({{ $value }} in all)."
          runbook: docs/operate/runbooks.md#musteragentsbacklogged
      - alert: MusterSourceStopped
        expr: |
          max by (job) (muster_agents_delivery{job=~".*muster.*", state="source_stopped"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Agents have a source that has stopped ({{ $value }} in all)."
          runbook: docs/operate/runbooks.md#mustersourcestopped
      - alert: MusterControllerStalled
        expr: |
          sum by (job) (rate(muster_controller_looks_total{job=~".*muster.*"}[5m])) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No node reconciles rollouts."
          runbook: docs/operate/runbooks.md#mustercontrollerstalled
      - alert: MusterSlowReconcile
        expr: |
          histogram_quantile(0.5, sum by (job, le) (rate(muster_controller_reconcile_duration_seconds_bucket{job=~".*muster.*"}[5m]))) > 2.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Most reconcile passes take over 2.5 s."
          runbook: docs/operate/runbooks.md#musterslowreconcile
      - alert: MusterPartitionUnreachable
        expr: |
          rate(muster_controller_unread_total{job=~".*muster.*"}[5m]) > 0.2
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The controller cannot read {{ $labels.group }}."
          runbook: docs/operate/runbooks.md#musterpartitionunreachable
      - alert: MusterRolloutStopped
        expr: |
          sum by (job, step) (increase(muster_rollout_steps_total{job=~".*muster.*", step=~"stop|pause"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "The controller stopped or paused a rollout."
          runbook: docs/operate/runbooks.md#musterrolloutstopped
      - alert: MusterRolloutUnattended
        expr: |
          max by (job, state) (muster_rollouts{job=~".*muster.*", state=~"halted|paused"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A rollout has been {{ $labels.state }} for an hour."
          runbook: docs/operate/runbooks.md#musterrolloutunattended
      - alert: MusterChecksInconclusive
        expr: |
          muster_checks{job=~".*muster.*", answer="inconclusive"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "An external check of a rollout is inconclusive."
          runbook: docs/operate/runbooks.md#musterchecksinconclusive
      - alert: MusterBudgetExhausted
        expr: |
          sum by (job) (muster_quota_waiting_agents{job=~".*muster.*"}) > 0
          and sum by (job) (muster_quota_in_flight_agents{job=~".*muster.*"}) >= sum by (job) (muster_quota_agents{job=~".*muster.*"})
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Agents have waited for the disruption budget for 30 minutes."
          runbook: docs/operate/runbooks.md#musterbudgetexhausted
  - name: muster-api-governance
    rules:
      - alert: MusterApiErrors
        expr: |
          sum by (job) (rate(muster_api_requests_total{job=~".*muster.*", code=~"UNKNOWN|INTERNAL|UNAVAILABLE|DEADLINE_EXCEEDED|DATA_LOSS"}[5m]))
          > 0.05 * sum by (job) (rate(muster_api_requests_total{job=~".*muster.*"}[5m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Over 5% of API calls fail on the server."
          runbook: docs/operate/runbooks.md#musterapierrors
      - alert: MusterRequestsDenied
        expr: |
          sum by (job, reason) (rate(muster_requests_denied_total{job=~".*muster.*"}[5m])) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "More than one request a second is {{ $labels.reason }}."
          runbook: docs/operate/runbooks.md#musterrequestsdenied
      - alert: MusterTokenExpiring
        expr: |
          max by (job, kind) (muster_tokens{job=~".*muster.*", kind="agent", state="expiring"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "An agent token expires within seven days."
          runbook: docs/operate/runbooks.md#mustertokenexpiring
      - alert: MusterApprovalPending
        expr: |
          max by (job) (muster_approval_wait_seconds{job=~".*muster.*"}) > 8 * 3600
        labels: {severity: warning}
        annotations:
          summary: "A rollout has awaited approval for eight hours."
          runbook: docs/operate/runbooks.md#musterapprovalpending
      - alert: MusterReviewPending
        expr: |
          max by (job) (muster_reviews_pending{job=~".*muster.*"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "A rollout skipped its approvals and has not been reviewed."
          runbook: docs/operate/runbooks.md#musterreviewpending
  - name: muster-protection
    rules:
      - alert: MusterDataExposed
        expr: |
          max by (job) (muster_leak_incidents{job=~".*muster.*", verdict="exposed"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "Collectors can export sensitive data unmasked, or could in the last five minutes."
          runbook: docs/operate/runbooks.md#musterdataexposed
      - alert: MusterProtectionUnknown
        expr: |
          max by (job) (muster_leak_incidents{job=~".*muster.*", verdict="unknown"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Muster cannot tell whether some collectors mask."
          runbook: docs/operate/runbooks.md#musterprotectionunknown
      - alert: MusterCountsMissing
        expr: |
          max by (job) (muster_leak_agents{job=~".*muster.*", status="blind"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Connected collectors send no counts of sensitive data."
          runbook: docs/operate/runbooks.md#mustercountsmissing
