# Run with `promtool test rules alerts.test.yaml`. Each test is healthy for ten minutes, then must fire exactly one alert.
rule_files: [alerts.yaml]
tests:
  - name: fires MusterNoLeader
    interval: 1m
    input_series:
      - series: 'muster_group_leads{job="muster", instance="a", group="control"}'
        values: 1x10 0x90
    promql_expr_test:
      - &healthy
        eval_time: 9m
        expr: ALERTS
        exp_samples: []
      - eval_time: 13m
        expr: &firing count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="MusterNoLeader"}', value: 1}]
    alert_rule_test:
      - eval_time: 13m
        alertname: MusterNoLeader
        exp_alerts:
          - exp_labels: {job: muster, group: control, severity: critical}
            exp_annotations:
              summary: Raft group control has no leader with a quorum.
              runbook: docs/operate/runbooks.md#musternoleader
  - name: fires MusterReplicasDiffer
    interval: 1m
    input_series:
      - series: 'muster_group_replicas_differing{job="muster", instance="a", group="control"}'
        values: 0x10 1x90
    promql_expr_test:
      - *healthy
      - eval_time: 12m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterReplicasDiffer"}', value: 1}]
  - name: fires MusterReplicasDisputed
    interval: 1m
    input_series:
      - series: 'muster_group_replicas_disputed{job="muster", instance="a", group="control"}'
        values: 0x10 2x90
    promql_expr_test:
      - *healthy
      - eval_time: 12m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterReplicasDisputed"}', value: 1}]
  - name: fires MusterGroupStopped
    interval: 1m
    input_series:
      - series: 'muster_group_stopped{job="muster", instance="a", group="control"}'
        values: 0x10 1x90
    promql_expr_test:
      - *healthy
      - eval_time: 13m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterGroupStopped"}', value: 1}]
  - name: fires MusterProcessDown
    interval: 1m
    input_series:
      - series: 'up{job="muster", instance="a"}'
        values: 1x10 0x90
    promql_expr_test:
      - *healthy
      - eval_time: 17m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterProcessDown"}', value: 1}]
  - name: fires MusterSettingsDiffer
    interval: 1m
    input_series:
      - series: 'muster_setting_differs{job="muster", instance="a", flag="keep-audit"}'
        values: _x11 1x90
    promql_expr_test:
      - *healthy
      - eval_time: 45m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterSettingsDiffer"}', value: 1}]
  - name: fires MusterCertificateExpiring
    interval: 1m
    input_series:
      - series: 'muster_certificate_expiring{job="muster", instance="a", flag="peer-cert"}'
        values: 0x10 1x90
    promql_expr_test:
      - *healthy
      - eval_time: 20m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterCertificateExpiring"}', value: 1}]
  - name: fires MusterCertificateExpired
    interval: 1m
    input_series:
      - series: 'muster_certificate_remaining_seconds{job="muster", instance="a", flag="peer-cert"}'
        values: 600-60x10 0x90
    promql_expr_test:
      - *healthy
      - eval_time: 12m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterCertificateExpired"}', value: 1}]
  - name: fires MusterDiskLow
    interval: 1m
    input_series:
      - series: 'muster_disk_low{job="muster", instance="a"}'
        values: 0x10 1x90
    promql_expr_test:
      - *healthy
      - eval_time: 20m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterDiskLow"}', value: 1}]
  - name: fires MusterTooFewVoters
    interval: 1m
    input_series:
      - series: 'muster_group_voters{job="muster", instance="a", group="control"}'
        values: 3x10 2x90
      - series: 'muster_edge_streams{job="muster", instance="a"}'
        values: 2x100
    promql_expr_test:
      - *healthy
      - eval_time: 22m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterTooFewVoters"}', value: 1}]
  - name: fires MusterNodeUnreachable
    interval: 1m
    input_series:
      - series: 'muster_group_replica_answers{job="muster", instance="a", group="control", node="2"}'
        values: 1x10 0x90
    promql_expr_test:
      - *healthy
      - eval_time: 13m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterNodeUnreachable"}', value: 1}]
  - name: fires MusterNodeCannotBeCalled
    interval: 1m
    input_series:
      - series: 'muster_node_unreachable{job="muster", instance="a"}'
        values: 0x10 1x90
      - series: 'muster_node_unreachable{job="muster", instance="b"}'
        values: 0x100
    promql_expr_test:
      - *healthy
      - eval_time: 13m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterNodeCannotBeCalled"}', value: 1}]
  - name: fires MusterClockWrong
    interval: 1m
    input_series:
      - series: 'muster_node_clock_ahead_seconds{job="muster", instance="a"}'
        values: 0x10 -90x10 3600x10
      - series: 'muster_node_clock_ahead_seconds{job="muster", instance="b"}'
        values: 0x100
    promql_expr_test:
      - *healthy
      - eval_time: 13m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterClockWrong"}', value: 1}]
    alert_rule_test:
      - eval_time: 13m
        alertname: MusterClockWrong
        exp_alerts:
          - exp_labels: {job: muster, instance: a, severity: warning}
            exp_annotations:
              summary: The clock of a is off by 1m 30s.
              runbook: docs/operate/runbooks.md#musterclockwrong
      - eval_time: 25m
        alertname: MusterClockWrong
        exp_alerts:
          - exp_labels: {job: muster, instance: a, severity: warning}
            exp_annotations:
              summary: The clock of a is off by 1h 0m 0s.
              runbook: docs/operate/runbooks.md#musterclockwrong
  - name: fires MusterClockUnconfirmed
    interval: 1m
    input_series:
      - series: 'muster_node_clock_confirmed{job="muster", instance="a"}'
        values: 1x10 0x14 1x70
    promql_expr_test:
      - *healthy
      - eval_time: 14m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterClockUnconfirmed"}', value: 1}]
  - name: fires MusterReplicaLagging
    interval: 1m
    input_series:
      - series: 'muster_group_replica_behind_entries{job="muster", instance="a", group="control", node="2"}'
        values: 9000-900x10 0+3000x90
    promql_expr_test:
      - *healthy
      - eval_time: 25m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterReplicaLagging"}', value: 1}]
  - name: fires MusterFrequentElections
    interval: 1m
    input_series:
      - series: 'muster_group_term{job="muster", instance="a", group="control"}'
        values: 1x4 2x5 2+1x90
    promql_expr_test:
      - *healthy
      - eval_time: 17m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterFrequentElections"}', value: 1}]
  - name: fires MusterSnapshotsFailing
    interval: 1m
    input_series:
      - series: 'muster_group_snapshots_failed_total{job="muster", instance="a", group="control"}'
        values: 0x10 0+1x90
    promql_expr_test:
      - *healthy
      - eval_time: 17m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterSnapshotsFailing"}', value: 1}]
  - name: fires MusterOffersBlocked
    interval: 1m
    input_series:
      - series: 'muster_partition_may_offer{job="muster", instance="a", group="inventory-0"}'
        values: 1x10 0x90
    promql_expr_test:
      - *healthy
      - eval_time: 13m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterOffersBlocked"}', value: 1}]
  - name: fires MusterSlowFsync
    interval: 1m
    input_series:
      - series: 'muster_log_sync_duration_seconds_bucket{job="muster", instance="a", le="0.005"}'
        values: 0+60x10 600x90
      - series: 'muster_log_sync_duration_seconds_bucket{job="muster", instance="a", le="0.25"}'
        values: 0+60x10 600x90
      - series: 'muster_log_sync_duration_seconds_bucket{job="muster", instance="a", le="0.5"}'
        values: 0+60x100
      - series: 'muster_log_sync_duration_seconds_bucket{job="muster", instance="a", le="+Inf"}'
        values: 0+60x100
    promql_expr_test:
      - *healthy
      - eval_time: 25m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterSlowFsync"}', value: 1}]
  - name: fires MusterDiskTooSlowToLead
    interval: 1m
    input_series:
      - series: 'muster_log_slow{job="muster", instance="a"}'
        values: 0x10 1x90
    promql_expr_test:
      - *healthy
      - eval_time: 13m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterDiskTooSlowToLead"}', value: 1}]
  - name: fires MusterLogQueueFull
    interval: 1m
    input_series:
      - series: 'muster_log_queue_bytes{job="muster", instance="a"}'
        values: 70x10 90x90
      - series: 'muster_log_queue_max_bytes{job="muster", instance="a"}'
        values: 100x100
    promql_expr_test:
      - *healthy
      - eval_time: 13m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterLogQueueFull"}', value: 1}]
  - name: fires MusterSlowCommits
    interval: 1m
    input_series:
      - series: 'muster_raft_commit_duration_seconds_bucket{job="muster", instance="a", kind="control", le="0.05"}'
        values: 0+60x10 600x90
      - series: 'muster_raft_commit_duration_seconds_bucket{job="muster", instance="a", kind="control", le="1.0"}'
        values: 0+60x10 600x90
      - series: 'muster_raft_commit_duration_seconds_bucket{job="muster", instance="a", kind="control", le="2.5"}'
        values: 0+60x100
      - series: 'muster_raft_commit_duration_seconds_bucket{job="muster", instance="a", kind="control", le="+Inf"}'
        values: 0+60x100
    promql_expr_test:
      - *healthy
      - eval_time: 25m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterSlowCommits"}', value: 1}]
  - name: fires MusterGatewayCannotReachLeader
    interval: 1m
    input_series:
      - series: 'muster_gateway_groups_unreached{job="muster", instance="a"}'
        values: 0x10 2x90
    promql_expr_test:
      - *healthy
      - eval_time: 13m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterGatewayCannotReachLeader"}', value: 1}]
  - name: fires MusterGatewayStreamDown
    interval: 1m
    input_series:
      - series: 'muster_gateway_line_connected{job="muster", instance="a", node="2"}'
        values: 1x10 0x90
      - series: 'muster_gateway_line_connected{job="muster", instance="a", node="unknown"}'
        values: 0x100
    promql_expr_test:
      - *healthy
      - eval_time: 13m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterGatewayStreamDown"}', value: 1}]
  - name: fires MusterGatewayRelaying
    interval: 1m
    input_series:
      - series: 'muster_gateway_line_passed_on{job="muster", instance="a", node="2"}'
        values: 0x10 1x90
    promql_expr_test:
      - *healthy
      - eval_time: 17m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterGatewayRelaying"}', value: 1}]
  - name: fires MusterGatewayShedding
    interval: 1m
    input_series:
      - series: 'muster_gateway_refused_total{job="muster", instance="a", reason="bytes"}'
        values: 0x10 0+60x90
      - series: 'muster_gateway_refused_total{job="muster", instance="a", reason="malformed"}'
        values: 0+60x100
    promql_expr_test:
      - *healthy
      - eval_time: 19m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterGatewayShedding"}', value: 1}]
  - name: fires MusterNodeShedding
    interval: 1m
    input_series:
      - series: 'muster_edge_reports_shed_total{job="muster", instance="a"}'
        values: 0x10 0+60x90
    promql_expr_test:
      - *healthy
      - eval_time: 19m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterNodeShedding"}', value: 1}]
  - name: fires MusterSlowReports
    interval: 1m
    input_series:
      - series: 'muster_gateway_report_duration_seconds_bucket{job="muster", instance="a", le="0.05"}'
        values: 0+60x10 600x90
      - series: 'muster_gateway_report_duration_seconds_bucket{job="muster", instance="a", le="2.5"}'
        values: 0+60x10 600x90
      - series: 'muster_gateway_report_duration_seconds_bucket{job="muster", instance="a", le="5.0"}'
        values: 0+60x100
      - series: 'muster_gateway_report_duration_seconds_bucket{job="muster", instance="a", le="+Inf"}'
        values: 0+60x100
    promql_expr_test:
      - *healthy
      - eval_time: 25m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterSlowReports"}', value: 1}]
  - name: fires MusterGatewayLagging
    interval: 1m
    input_series:
      - series: 'muster_edge_notices_queued{job="muster", instance="a"}'
        values: 100x10 3500x90
    promql_expr_test:
      - *healthy
      - eval_time: 13m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterGatewayLagging"}', value: 1}]
  - name: fires MusterSessionsEvicted
    interval: 1m
    input_series:
      - series: 'muster_gateway_sessions_evicted_total{job="muster", instance="a"}'
        values: 0x10 0+60x90
    promql_expr_test:
      - *healthy
      - eval_time: 24m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterSessionsEvicted"}', value: 1}]
  - name: fires MusterAgentsSwitchingGateways
    interval: 1m
    input_series:
      - series: 'muster_partition_recalls_total{job="muster", instance="a", group="inventory-0"}'
        values: 0+10x10 100+300x90
      - series: 'muster_gateway_check_ins_total{job="muster", instance="a", path="memory"}'
        values: 0+600x100
    promql_expr_test:
      - *healthy
      - eval_time: 50m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterAgentsSwitchingGateways"}', value: 1}]
  - name: fires MusterAgentsLost
    interval: 1m
    input_series:
      - series: 'muster_agents{job="muster", instance="a", state="lost"}'
        values: 4x10 10x90
      - series: 'muster_agents{job="muster", instance="a", state="connected"}'
        values: 96x10 90x90
    promql_expr_test:
      - *healthy
      - eval_time: 17m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterAgentsLost"}', value: 1}]
  - name: fires MusterAgentsLosingData
    interval: 1m
    input_series:
      - series: 'muster_agents_delivery{job="muster", instance="a", state="losing"}'
        values: 0x10 3x90
      - series: 'muster_agents_delivery{job="muster", instance="b", state="losing"}'
        values: 0x10 2x90
      - series: 'muster_agents_delivery{job="muster", instance="a", state="flowing"}'
        values: 100x10 97x90
    promql_expr_test:
      - *healthy
      - eval_time: 14m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterAgentsLosingData"}', value: 1}]
    alert_rule_test:
      - eval_time: 14m
        alertname: MusterAgentsLosingData
        exp_alerts:
          - exp_labels: {job: muster, severity: critical}
            exp_annotations:
              summary: Agents are losing data (3 in all).
              runbook: docs/operate/runbooks.md#musteragentslosingdata
  - name: fires MusterAgentsBacklogged
    interval: 1m
    input_series:
      - series: 'muster_agents_delivery{job="muster", instance="a", state="backlog"}'
        values: 0x10 3x90
      - series: 'muster_agents_delivery{job="muster", instance="b", state="backlog"}'
        values: 0x10 2x90
      - series: 'muster_agents_delivery{job="muster", instance="a", state="flowing"}'
        values: 100x10 97x90
    promql_expr_test:
      - *healthy
      - eval_time: 22m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterAgentsBacklogged"}', value: 1}]
  - name: fires MusterSourceStopped
    interval: 1m
    input_series:
      - series: 'muster_agents_delivery{job="muster", instance="a", state="source_stopped"}'
        values: 0x10 3x90
      - series: 'muster_agents_delivery{job="muster", instance="b", state="source_stopped"}'
        values: 0x10 2x90
      - series: 'muster_agents_delivery{job="muster", instance="a", state="flowing"}'
        values: 100x10 97x90
    promql_expr_test:
      - *healthy
      - eval_time: 17m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterSourceStopped"}', value: 1}]
  - name: fires MusterControllerStalled
    interval: 1m
    input_series:
      - series: 'muster_controller_looks_total{job="muster", instance="a"}'
        values: 0+120x10 1200x90
    promql_expr_test:
      - *healthy
      - eval_time: 23m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterControllerStalled"}', value: 1}]
  - name: fires MusterSlowReconcile
    interval: 1m
    input_series:
      - series: 'muster_controller_reconcile_duration_seconds_bucket{job="muster", instance="a", le="0.05"}'
        values: 0+60x10 600x90
      - series: 'muster_controller_reconcile_duration_seconds_bucket{job="muster", instance="a", le="2.5"}'
        values: 0+60x10 600x90
      - series: 'muster_controller_reconcile_duration_seconds_bucket{job="muster", instance="a", le="5.0"}'
        values: 0+60x100
      - series: 'muster_controller_reconcile_duration_seconds_bucket{job="muster", instance="a", le="+Inf"}'
        values: 0+60x100
    promql_expr_test:
      - *healthy
      - eval_time: 32m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterSlowReconcile"}', value: 1}]
  - name: fires MusterPartitionUnreachable
    interval: 1m
    input_series:
      - series: 'muster_controller_unread_total{job="muster", instance="a", group="inventory-0"}'
        values: 0x10 0+60x90
    promql_expr_test:
      - *healthy
      - eval_time: 18m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterPartitionUnreachable"}', value: 1}]
  - name: fires MusterRolloutStopped
    interval: 1m
    input_series:
      - series: 'muster_rollout_steps_total{job="muster", instance="a", step="stop"}'
        values: 0x10 1x90
      - series: 'muster_rollout_steps_total{job="muster", instance="a", step="complete"}'
        values: 0+1x100
    promql_expr_test:
      - *healthy
      - eval_time: 13m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterRolloutStopped"}', value: 1}]
  - name: fires MusterRolloutUnattended
    interval: 1m
    input_series:
      - series: 'muster_rollouts{job="muster", instance="a", state="halted"}'
        values: _x10 1x90
      - series: 'muster_rollouts{job="muster", instance="a", state="running"}'
        values: 1x100
    promql_expr_test:
      - *healthy
      - eval_time: 75m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterRolloutUnattended"}', value: 1}]
  - name: fires MusterChecksInconclusive
    interval: 1m
    input_series:
      - series: 'muster_checks{job="muster", instance="a", answer="inconclusive"}'
        values: 0x10 1x90
    promql_expr_test:
      - *healthy
      - eval_time: 22m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterChecksInconclusive"}', value: 1}]
  - name: fires MusterBudgetExhausted
    interval: 1m
    input_series:
      - series: 'muster_quota_waiting_agents{job="muster", instance="a"}'
        values: 5x100
      - series: 'muster_quota_in_flight_agents{job="muster", instance="a"}'
        values: 1x10 2x90
      - series: 'muster_quota_agents{job="muster", instance="a"}'
        values: 2x100
    promql_expr_test:
      - *healthy
      - eval_time: 42m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterBudgetExhausted"}', value: 1}]
  - name: fires MusterApiErrors
    interval: 1m
    input_series:
      - series: 'muster_api_requests_total{job="muster", instance="a", code="UNAVAILABLE"}'
        values: 0x10 0+30x90
      - series: 'muster_api_requests_total{job="muster", instance="a", code="NOT_FOUND"}'
        values: 0+30x100
      - series: 'muster_api_requests_total{job="muster", instance="a", code="OK"}'
        values: 0+60x100
    promql_expr_test:
      - *healthy
      - eval_time: 25m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterApiErrors"}', value: 1}]
  - name: fires MusterRequestsDenied
    interval: 1m
    input_series:
      - series: 'muster_requests_denied_total{job="muster", instance="a", reason="unauthenticated"}'
        values: 0+6x10 60+600x90
    promql_expr_test:
      - *healthy
      - eval_time: 30m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterRequestsDenied"}', value: 1}]
  - name: fires MusterTokenExpiring
    interval: 1m
    input_series:
      - series: 'muster_tokens{job="muster", instance="a", kind="agent", state="expiring"}'
        values: 0x10 1x90
      - series: 'muster_tokens{job="muster", instance="a", kind="operator", state="expiring"}'
        values: 1x100
    promql_expr_test:
      - *healthy
      - eval_time: 75m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterTokenExpiring"}', value: 1}]
  - name: fires MusterApprovalPending
    interval: 1m
    input_series:
      - series: 'muster_approval_wait_seconds{job="muster", instance="a"}'
        values: 28080+60x100
    promql_expr_test:
      - *healthy
      - eval_time: 15m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterApprovalPending"}', value: 1}]
  - name: fires MusterReviewPending
    interval: 1m
    input_series:
      - series: 'muster_reviews_pending{job="muster", instance="a"}'
        values: 0x10 1x90
    promql_expr_test:
      - *healthy
      - eval_time: 12m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterReviewPending"}', value: 1}]
  - name: fires MusterDataExposed
    interval: 1m
    input_series:
      - series: 'muster_leak_incidents{job="muster", instance="a", verdict="exposed"}'
        values: 0x10 1x90
    promql_expr_test:
      - *healthy
      - eval_time: 12m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterDataExposed"}', value: 1}]
  - name: fires MusterProtectionUnknown
    interval: 1m
    input_series:
      - series: 'muster_leak_incidents{job="muster", instance="a", verdict="unknown"}'
        values: 0x10 1x90
    promql_expr_test:
      - *healthy
      - eval_time: 22m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterProtectionUnknown"}', value: 1}]
  - name: fires MusterCountsMissing
    interval: 1m
    input_series:
      - series: 'muster_leak_agents{job="muster", instance="a", status="blind"}'
        values: 0x10 1x90
    promql_expr_test:
      - *healthy
      - eval_time: 42m
        expr: *firing
        exp_samples: [{labels: '{alertname="MusterCountsMissing"}', value: 1}]
  - name: a single server and other jobs fire nothing
    interval: 1m
    input_series:
      - series: 'muster_group_voters{job="muster", instance="a", group="control"}'
        values: 1x30
      - series: 'muster_edge_streams{job="muster", instance="a"}'
        values: 0x30
      - series: 'up{job="node", instance="b"}'
        values: 0x30
    promql_expr_test:
      - eval_time: 30m
        expr: ALERTS
        exp_samples: []
