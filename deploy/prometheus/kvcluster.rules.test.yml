# Run with `promtool test rules`. Series have one sample per minute.
rule_files:
  - kvcluster.rules.yml

tests:
  - name: an election does not alert, but a lost quorum does
    interval: 1m
    input_series:
      - series: kvcluster_leader_id{job="kvcluster", instance="a"}
        values: 1 0 2 0 0
    promql_expr_test:
      - expr: ALERTS{alertname="KvclusterNoLeader", alertstate="firing"}
        eval_time: 1m
        exp_samples: []
      - expr: sum by (job) (ALERTS{alertname="KvclusterNoLeader", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{job="kvcluster"}', value: 1}]

  - name: a stalled disk is a warning, and a cluster that cannot commit is critical at once
    interval: 1m
    input_series:
      - series: kvcluster_build_info{job="kvcluster", instance="a"}
        values: 1x2
      - series: kvcluster_warning{job="kvcluster", instance="a", name="cannot_commit"}
        values: 0 0 1
      - series: kvcluster_warning{job="kvcluster", instance="b", name="disk_stalled"}
        values: 0 1 1
    promql_expr_test:
      - expr: sum by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{alertname="KvclusterDiskStalled", severity="warning"}', value: 1}]
      - expr: sum by (alertname) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 2m
        exp_samples: [{labels: '{alertname="KvclusterCannotCommit"}', value: 1}]

  - name: a full disk is critical only while the leader refuses writes
    interval: 1m
    input_series:
      - series: kvcluster_is_leader{job="kvcluster", instance="a"}
        values: 1 1
      - series: kvcluster_is_leader{job="kvcluster", instance="b"}
        values: 0 0
      - series: kvcluster_quota_exceeded{job="kvcluster", instance="a"}
        values: 0 1
      - series: kvcluster_quota_exceeded{job="kvcluster", instance="b"}
        values: 1 1
    promql_expr_test:
      - expr: ALERTS{alertname="KvclusterQuotaExceeded"}
        eval_time: 0m
        exp_samples: []
      - expr: sum by (instance) (ALERTS{alertname="KvclusterQuotaExceeded", alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{instance="a"}', value: 1}]

  - name: a difference that no majority decides keeps alerting
    interval: 1m
    input_series:
      - series: kvcluster_hash_mismatches_total{job="kvcluster", instance="a"}
        values: 1x20
      - series: kvcluster_warning{job="kvcluster", instance="a", name="checksums_differ"}
        values: 1x20
    promql_expr_test:
      - expr: sum by (job) (ALERTS{alertname="KvclusterDiverged", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="kvcluster"}', value: 1}]

  - name: a leader that cannot be scraped is still a leader
    interval: 1m
    input_series:
      - series: up{job="kvcluster", instance="a"}
        values: 0+0x5
      - series: kvcluster_leader_id{job="kvcluster", instance="b"}
        values: 1x5
      - series: kvcluster_build_info{job="kvcluster", instance="b"}
        values: 1x5
    promql_expr_test:
      - expr: ALERTS{alertname="KvclusterNoLeader", alertstate="firing"}
        eval_time: 3m
        exp_samples: []
      - expr: ALERTS{alertname="KvclusterDown", alertstate="firing"}
        eval_time: 3m
        exp_samples: []
      - expr: sum by (instance) (ALERTS{alertname="KvclusterNodeDown", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{instance="a"}', value: 1}]

  - name: all targets disappear
    interval: 1m
    input_series:
      - series: kvcluster_build_info{job="kvcluster", instance="a"}
        values: 1 stale
    promql_expr_test:
      - expr: sum by (job) (ALERTS{alertname="KvclusterDown", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="kvcluster"}', value: 1}]

  - name: a mismatch alerts, whichever node found it
    interval: 1m
    input_series:
      - series: kvcluster_hash_mismatches_total{job="kvcluster", instance="a"}
        values: 0+0x5
      - series: kvcluster_hash_mismatches_total{job="kvcluster", instance="b"}
        values: 0 0 1x3
    promql_expr_test:
      - expr: ALERTS{alertname="KvclusterDiverged", alertstate="firing"}
        eval_time: 1m
        exp_samples: []
      - expr: sum by (job) (ALERTS{alertname="KvclusterDiverged", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="kvcluster"}', value: 1}]

  - name: only the leader reports members, and an unreachable member is not also lagging
    interval: 1m
    input_series:
      - series: kvcluster_is_leader{job="kvcluster", instance="a"}
        values: 1x9
      - series: kvcluster_is_leader{job="kvcluster", instance="b"}
        values: 0+0x9
      - series: kvcluster_last_log_index{job="kvcluster", instance="a"}
        values: 500000x9
      - series: kvcluster_member_connected{job="kvcluster", instance="a", member="2"}
        values: 1x9
      - series: kvcluster_member_connected{job="kvcluster", instance="a", member="3"}
        values: 0+0x9
      - series: kvcluster_member_connected{job="kvcluster", instance="b", member="3"}
        values: 0+0x9
      - series: kvcluster_member_match_index{job="kvcluster", instance="a", member="2"}
        values: 1000x9
      - series: kvcluster_member_match_index{job="kvcluster", instance="a", member="3"}
        values: 0+0x9
    promql_expr_test:
      - expr: sum by (member) (ALERTS{alertname="KvclusterMemberUnreachable", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{member="3"}', value: 1}]
      - expr: sum by (member) (ALERTS{alertname="KvclusterMemberLagging", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{member="2"}', value: 1}]

  - name: a joining node does not count as elections
    interval: 1m
    input_series:
      - series: kvcluster_term{job="kvcluster", instance="a"}
        values: 40x5 41+2x5
      - series: kvcluster_term{job="kvcluster", instance="b"}
        values: 0 0 40x3
    promql_expr_test:
      - expr: ALERTS{alertname="KvclusterFrequentElections", alertstate="firing"}
        eval_time: 5m
        exp_samples: []
      - expr: sum by (job) (ALERTS{alertname="KvclusterFrequentElections", alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{job="kvcluster"}', value: 1}]

  - name: growing data alerts hours before writes stop at minute 400
    interval: 1m
    input_series:
      - series: kvcluster_free_disk_bytes{job="kvcluster", instance="a"}
        values: 100e9-125e6x200
      - series: kvcluster_required_disk_bytes{job="kvcluster", instance="a"}
        values: 0+125e6x200
    promql_expr_test:
      - expr: ALERTS{alertname="KvclusterDiskFilling", alertstate="firing"}
        eval_time: 120m
        exp_samples: []
      - expr: sum by (instance) (ALERTS{alertname="KvclusterDiskFilling", alertstate="firing"})
        eval_time: 170m
        exp_samples: [{labels: '{instance="a"}', value: 1}]

  - name: low headroom alerts without a trend
    interval: 1m
    input_series:
      - series: kvcluster_free_disk_bytes{job="kvcluster", instance="a"}
        values: 50e9x5
      - series: kvcluster_required_disk_bytes{job="kvcluster", instance="a"}
        values: 35e9x5
      - series: kvcluster_warning{job="kvcluster", instance="a", name="disk_nearly_full"}
        values: 1x5
    promql_expr_test:
      - expr: sum by (instance) (ALERTS{alertname="KvclusterDiskFilling", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{instance="a"}', value: 1}]

  - name: the initial copy of a new node is not a trend
    interval: 1m
    input_series:
      - series: kvcluster_free_disk_bytes{job="kvcluster", instance="a"}
        values: 100e9 99e9x30
      - series: kvcluster_required_disk_bytes{job="kvcluster", instance="a"}
        values: 0 1e9x30
      - series: kvcluster_warning{job="kvcluster", instance="a", name="disk_nearly_full"}
        values: 0x31
    promql_expr_test:
      - expr: ALERTS{alertname="KvclusterDiskFilling", alertstate="firing"}
        eval_time: 3m
        exp_samples: []
      - expr: ALERTS{alertname="KvclusterDiskFilling", alertstate="firing"}
        eval_time: 12m
        exp_samples: []

  - name: each warning of the health report raises its alert, which ends with the warning
    interval: 1m
    input_series:
      - series: kvcluster_warning{job="kvcluster", instance="a", name="quota_nearly_full"}
        values: 0x0 1 1 1 0x20
      - series: kvcluster_warning{job="kvcluster", instance="a", name="backup_too_old"}
        values: 0x3 1 1 1 0x17
      - series: kvcluster_warning{job="kvcluster", instance="a", name="archiver_stopped"}
        values: 0x6 1 1 1 0x14
      - series: kvcluster_warning{job="kvcluster", instance="a", name="archive_gap"}
        values: 0x9 1 1 1 0x11
      - series: kvcluster_warning{job="kvcluster", instance="a", name="certificate_expiring"}
        values: 0x12 1 1 1 0x8
      - series: kvcluster_warning{job="kvcluster", instance="a", name="limits_hit"}
        values: 0x15 1 1 1 0x5
      - series: kvcluster_warning{job="kvcluster", instance="a", name="dump_failed"}
        values: 0x18 1 1 1 0x2
    promql_expr_test:
      - expr: sum by (alertname) (ALERTS{alertstate="firing", severity="warning"})
        eval_time: 3m
        exp_samples: [{labels: '{alertname="KvclusterDataNearLimit"}', value: 1}]
      - expr: sum by (alertname) (ALERTS{alertstate="firing", severity="warning"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="KvclusterBackupTooOld"}', value: 1}]
      - expr: sum by (alertname) (ALERTS{alertstate="firing", severity="warning"})
        eval_time: 9m
        exp_samples: [{labels: '{alertname="KvclusterArchiverStopped"}', value: 1}]
      - expr: sum by (alertname) (ALERTS{alertstate="firing", severity="warning"})
        eval_time: 12m
        exp_samples: [{labels: '{alertname="KvclusterArchiveGap"}', value: 1}]
      - expr: sum by (alertname) (ALERTS{alertstate="firing", severity="warning"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="KvclusterCertificateExpiring"}', value: 1}]
      - expr: sum by (alertname) (ALERTS{alertstate="firing", severity="warning"})
        eval_time: 18m
        exp_samples: [{labels: '{alertname="KvclusterLimitsHit"}', value: 1}]
      - expr: sum by (alertname) (ALERTS{alertstate="firing", severity="warning"})
        eval_time: 21m
        exp_samples: [{labels: '{alertname="KvclusterDumpFailed"}', value: 1}]
      - expr: ALERTS{severity="warning"}
        eval_time: 23m
        exp_samples: []

  - name: slow requests fire for the node that has them
    interval: 1m
    input_series:
      - series: kvcluster_warning{job="kvcluster", instance="a", name="slow_requests"}
        values: 0 1 1 1 0
      - series: kvcluster_warning{job="kvcluster", instance="b", name="slow_requests"}
        values: 0x4
    promql_expr_test:
      - expr: sum by (instance) (ALERTS{alertname="KvclusterSlowRequests", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{instance="a"}', value: 1}]
      - expr: ALERTS{alertname="KvclusterSlowRequests"}
        eval_time: 4m
        exp_samples: []

  - name: a node that stays slow fires, and a short spell does not
    interval: 1m
    input_series:
      - series: kvcluster_warning{job="kvcluster", instance="a", name="node_slow"}
        values: 0 1 1
      - series: kvcluster_warning{job="kvcluster", instance="b", name="node_slow"}
        values: 0 0 1
      - series: kvcluster_proxy_node_slow{job="kvcluster-proxy", instance="p", node="c"}
        values: 0 1 1
    promql_expr_test:
      - expr: sum by (instance) (ALERTS{alertname="KvclusterNodeSlow", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{instance="a"}', value: 1}, {labels: '{instance="p"}', value: 1}]

  - name: an import has an hour to finish
    interval: 1m
    input_series:
      - series: kvcluster_warning{job="kvcluster", instance="a", name="import_unfinished"}
        values: 1x70
      - series: kvcluster_warning{job="kvcluster", instance="b", name="import_unfinished"}
        values: 1x70
    promql_expr_test:
      - expr: ALERTS{alertname="KvclusterImportUnfinished", alertstate="firing"}
        eval_time: 55m
        exp_samples: []
      - expr: sum by (job) (ALERTS{alertname="KvclusterImportUnfinished", alertstate="firing"})
        eval_time: 65m
        exp_samples: [{labels: '{job="kvcluster"}', value: 1}]

  - name: a change of settings has 15 minutes to finish, and an upgrade has a day
    interval: 1m
    input_series:
      - series: kvcluster_warning{job="kvcluster", instance="a", name="settings_differ"}
        values: 1x1500
      - series: kvcluster_warning{job="kvcluster", instance="a", name="passwords_differ"}
        values: 1x1500
      - series: kvcluster_warning{job="kvcluster", instance="a", name="setting_overridden"}
        values: 1x1500
      - series: kvcluster_warning{job="kvcluster", instance="a", name="upgrade_unfinished"}
        values: 1x1500
    promql_expr_test:
      - expr: sum by (job) (ALERTS{alertname="KvclusterSettingsConflict", alertstate="firing"})
        eval_time: 10m
        exp_samples: []
      - expr: sum by (job) (ALERTS{alertname="KvclusterSettingsConflict", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="kvcluster"}', value: 3}]
      - expr: sum by (job) (ALERTS{alertname="KvclusterUpgradeUnfinished", alertstate="firing"})
        eval_time: 23h
        exp_samples: []
      - expr: sum by (job) (ALERTS{alertname="KvclusterUpgradeUnfinished", alertstate="firing"})
        eval_time: 25h
        exp_samples: [{labels: '{job="kvcluster"}', value: 1}]

  - name: an idle disk is not slow
    interval: 1m
    input_series:
      - series: kvcluster_wal_syncs_total{job="kvcluster", instance="a"}
        values: 0+100x9
      - series: kvcluster_wal_sync_seconds_total{job="kvcluster", instance="a"}
        values: 0+10x9
      - series: kvcluster_wal_syncs_total{job="kvcluster", instance="b"}
        values: 5x9
      - series: kvcluster_wal_sync_seconds_total{job="kvcluster", instance="b"}
        values: 1x9
    promql_expr_test:
      - expr: sum by (instance) (ALERTS{alertname="KvclusterSlowDisk", alertstate="firing"})
        eval_time: 8m
        exp_samples: [{labels: '{instance="a"}', value: 1}]

  - name: uncertain writes alert
    interval: 1m
    input_series:
      - series: kvcluster_uncertain_replies_total{job="kvcluster", instance="a"}
        values: 0 0 1
      - series: kvcluster_uncertain_replies_total{job="kvcluster", instance="b"}
        values: 7 7 7
    promql_expr_test:
      - expr: sum by (instance) (ALERTS{alertname="KvclusterUncertainWrites", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{instance="a"}', value: 1}]

  - name: a proxy alerts if it has no node or misses one, but not briefly or for another cluster
    interval: 1m
    input_series:
      - series: kvcluster_ready{job="kvcluster", instance="a"}
        values: 1x5
      - series: kvcluster_ready{job="kvcluster", instance="b"}
        values: 1x5
      - series: kvcluster_ready{job="kvcluster", instance="c"}
        values: 0+0x5
      - series: kvcluster_proxy_usable_nodes{job="kvcluster-proxy", instance="p"}
        values: 0+0x5
      - series: kvcluster_proxy_usable_nodes{job="kvcluster-proxy", instance="q"}
        values: 1x5
      - series: kvcluster_proxy_usable_nodes{job="kvcluster-proxy", instance="r"}
        values: 2 2 1 0 2 2
      - series: kvcluster_proxy_usable_nodes{job="kvcluster-proxy", instance="s"}
        values: 2x5
      - series: kvcluster_proxy_usable_nodes{job="other-proxy", instance="t"}
        values: 0+0x5
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertname=~".*Proxy.*", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="KvclusterProxyHasNoNode", instance="p"}', value: 1}
          - {labels: '{alertname="KvclusterProxyMissesNodes", instance="q"}', value: 1}

  - name: unready nodes and other clusters raise no proxy alert
    interval: 1m
    input_series:
      - series: kvcluster_ready{job="kvcluster", instance="a"}
        values: 1x5
      - series: kvcluster_ready{job="kvcluster", instance="b"}
        values: 0+0x5
      - series: kvcluster_ready{job="other", instance="a"}
        values: 1x5
      - series: kvcluster_ready{job="other", instance="b"}
        values: 1x5
      - series: kvcluster_proxy_usable_nodes{job="kvcluster-proxy", instance="p"}
        values: 1x5
      - series: up{job="other-proxy", instance="r"}
        values: 0+0x5
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertname=~".*Proxy.*", alertstate="firing"})
        eval_time: 4m
        exp_samples: []

  - name: connections that are passed through alert, but not subscribers or a single short one
    interval: 1m
    input_series:
      - series: >-
          kvcluster_proxy_open_unprotected_connections{job="kvcluster-proxy", instance="p",
          reason="tls"}
        values: 2x10
      - series: kvcluster_proxy_unprotected_connections_total{job="kvcluster-proxy", instance="q"}
        values: 0+3x10
      - series: >-
          kvcluster_proxy_open_unprotected_connections{job="kvcluster-proxy", instance="r",
          reason="subscriber"}
        values: 2x10
      - series: kvcluster_proxy_unprotected_connections_total{job="kvcluster-proxy", instance="r"}
        values: 0 0 1x8
      - series: kvcluster_proxy_certificate_expiring{job="kvcluster-proxy", instance="r"}
        values: 0x10
      - series: kvcluster_proxy_certificate_expiring{job="kvcluster-proxy", instance="s"}
        values: 1x10
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertname=~".*Proxy.*", alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="KvclusterProxyUnprotected", instance="p"}', value: 1}
          - {labels: '{alertname="KvclusterProxyUnprotected", instance="q"}', value: 1}
          - {labels: '{alertname="KvclusterProxyCertificateExpiring", instance="s"}', value: 1}

  - name: a proxy that cannot be scraped alerts
    interval: 1m
    input_series:
      - series: up{job="kvcluster-proxy", instance="p"}
        values: 0+0x5
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertname=~".*Proxy.*", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="KvclusterProxyDown", instance="p"}', value: 1}
