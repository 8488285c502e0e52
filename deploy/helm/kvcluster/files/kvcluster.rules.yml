# Alerts for one cluster, described in docs/runbooks/monitoring.md. If your nodes' scrape job has
# another name, replace it in every job matcher. The proxies' job must have the same name with the
# suffix -proxy. The server computes kvcluster_warning.
groups:
  - name: kvcluster.rules
    rules:
      - record: job:kvcluster_writes:rate5m
        expr: sum by (job) (rate(kvcluster_requests_total{job="kvcluster", kind="write"}[5m]))
      - record: job:kvcluster_reads:rate5m
        expr: sum by (job) (rate(kvcluster_requests_total{job="kvcluster", kind!="write"}[5m]))
      # Writes are refused when the headroom reaches zero, which is before the disk is full.
      - record: instance:kvcluster_disk_headroom:bytes
        expr: >-
          kvcluster_free_disk_bytes{job="kvcluster"}
          - kvcluster_required_disk_bytes{job="kvcluster"}

  - name: kvcluster.alerts
    rules:
      - alert: KvclusterNoLeader
        # Followers also report the leader, so a failed scrape of the leader does not fire this.
        expr: max by (job) (kvcluster_leader_id{job="kvcluster"}) == 0
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: No reachable node of {{ $labels.job }} has a leader. Reads and writes fail.
          description: >-
            Run `kvcluster status`. A majority of the members must be running and connected.
      - alert: KvclusterCannotCommit
        # The leader has already waited for 10 seconds.
        expr: max by (job) (kvcluster_warning{job="kvcluster", name="cannot_commit"}) == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has a leader, but commits no writes."
          description: Run `kvcluster status`. Check the disks of the members, and their network.
      - alert: KvclusterDown
        expr: absent(kvcluster_build_info{job="kvcluster"})
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: Prometheus cannot scrape any node of the cluster.
          description: >-
            Run `kvcluster status`. If the cluster is healthy, check the scrape targets and their
            TLS settings.
      - alert: KvclusterNodeDown
        expr: up{job="kvcluster"} == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}.
          description: >-
            Restart the node. If its disk is lost, start it with an empty data directory. While the
            other members have a quorum, it rejoins after --replace-lost-disk-seconds (60 by
            default) and copies the data.
      - alert: KvclusterNodeNotReady
        expr: kvcluster_ready{job="kvcluster"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is running but is not ready for clients."
          description: >-
            The node is joining, catching up or cut off from the leader. Its /readyz endpoint gives
            the reason.
      - alert: KvclusterProxyHasNoNode
        expr: kvcluster_proxy_usable_nodes{job="kvcluster-proxy"} == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: The proxy {{ $labels.instance }} has no ready node.
          description: >-
            Run `kvcluster status`. If the cluster is healthy, read the proxy's log. Check its list
            of nodes, and that it can reach their client ports.
      - alert: KvclusterProxyMissesNodes
        # The delay outlasts a DNS cache that has the old address of a node.
        expr: >-
          (kvcluster_proxy_usable_nodes{job="kvcluster-proxy"} > 0)
          < on (job) group_left () label_replace(
          sum by (job) (kvcluster_ready{job="kvcluster"}), "job", "$1-proxy", "job", "(.*)")
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The proxy {{ $labels.instance }} has only {{ $value }} of the ready nodes.
          description: >-
            Read the proxy's log. Check its list of nodes, and that it can reach their client ports.
      - alert: KvclusterProxyDown
        expr: up{job="kvcluster-proxy"} == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Prometheus cannot scrape the proxy {{ $labels.instance }}.
          description: Check that the proxy runs, and that Prometheus can reach its --status port.
      - alert: KvclusterProxyUnprotected
        # The counter covers short connections.
        expr: >-
          sum without (reason) (kvcluster_proxy_open_unprotected_connections{job="kvcluster-proxy",
          reason=~"tls|node"}) > 0
          or increase(kvcluster_proxy_unprotected_connections_total{job="kvcluster-proxy"}[4m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The proxy {{ $labels.instance }} only passes connections through.
          description: >-
            The failure of a node closes them, and can repeat their writes. Remove the cause that
            the proxy's status page names, and reconnect the clients.
      - alert: KvclusterProxyCertificateExpiring
        expr: kvcluster_proxy_certificate_expiring{job="kvcluster-proxy"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The TLS certificate of the proxy {{ $labels.instance }} expires soon.
          description: >-
            Renew it, such as with `kvcluster init --renew`, and replace its files. After the
            expiry, the proxy leaves new TLS connections unprotected.
      - alert: KvclusterDiverged
        expr: >-
          sum by (job) (increase(kvcluster_hash_mismatches_total{job="kvcluster"}[10m])) > 0
          or max by (job) (kvcluster_warning{job="kvcluster", name="checksums_differ"}) == 1
        labels:
          severity: critical
        annotations:
          summary: The checksums of the members of {{ $labels.job }} did not match.
          description: >-
            Search the logs for critical messages. A node with a corrupted state repairs itself from
            its peers. Check its memory and disk.
      - alert: KvclusterMemberUnreachable
        expr: >-
          kvcluster_member_connected{job="kvcluster"} == 0
          and ignoring (member) kvcluster_is_leader{job="kvcluster"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The leader {{ $labels.instance }} cannot reach member {{ $labels.member }}.
          description: Check the member and its network. Another failure may cost the quorum.
      - alert: KvclusterMemberLagging
        expr: >-
          kvcluster_last_log_index{job="kvcluster"} - ignoring (member) group_right ()
          kvcluster_member_match_index{job="kvcluster"} > 100000
          and kvcluster_member_connected{job="kvcluster"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.member }} has not caught up with the leader for 5 minutes.
          description: Check its disk and network, unless it is new and still copying the data.
      - alert: KvclusterFrequentElections
        # Uses the highest term in the cluster, because a node's own term jumps when it joins.
        expr: >-
          max by (job) (kvcluster_term{job="kvcluster"})
          - min_over_time((max by (job) (kvcluster_term{job="kvcluster"}) > 0)[10m:10s]) > 5
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} had {{ $value }} elections in 10 minutes."
          description: >-
            Look for swapping, CPU throttling, slow disks and packet loss, or raise
            --election-timeout-ms.
      - alert: KvclusterUncertainWrites
        expr: increase(kvcluster_uncertain_replies_total{job="kvcluster"}[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} reported writes with an unknown outcome."
          description: >-
            The writes timed out or lost their leader, and may have been applied. Clients that use
            KV.ONCE retry them safely. Other clients must check before they retry.
      - alert: KvclusterQuotaExceeded
        # Only the leader refuses writes. A follower's full disk raises KvclusterDiskFilling.
        expr: >-
          kvcluster_quota_exceeded{job="kvcluster"} == 1
          and kvcluster_is_leader{job="kvcluster"} == 1
        labels:
          severity: critical
        annotations:
          summary: The leader {{ $labels.instance }} refuses writes that add data.
          description: >-
            Run kvcluster status. It says whether disks are full or the data has reached
            max-data-bytes, how much space must be free, and whether deleting keys helps.
      - alert: KvclusterDataNearLimit
        expr: max by (job) (kvcluster_warning{job="kvcluster", name="quota_nearly_full"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The data of {{ $labels.job }} takes more than 80% of its quota.
          description: Delete keys or raise max-data-bytes. Writes are refused at 100%.
      - alert: KvclusterDiskFilling
        # A trend needs 10 minutes of samples.
        expr: >-
          clamp_min(instance:kvcluster_disk_headroom:bytes{job="kvcluster"}, 0)
          and ignoring (name) (
          kvcluster_warning{job="kvcluster", name="disk_nearly_full"} == 1
          or predict_linear(instance:kvcluster_disk_headroom:bytes{job="kvcluster"}[30m], 4 * 3600)
          < 0 and instance:kvcluster_disk_headroom:bytes{job="kvcluster"} offset 10m)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk headroom left."
          description: >-
            The headroom is low, or will run out within 4 hours at the current rate. Add disk space.
            Writes are refused when less than kvcluster_required_disk_bytes is free.
      - alert: KvclusterDiskStalled
        expr: kvcluster_warning{job="kvcluster", name="disk_stalled"} == 1
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} has completed no sync for 10 seconds.
          description: Check that disk, and the kernel's log.
      - alert: KvclusterSlowDisk
        expr: >-
          rate(kvcluster_wal_sync_seconds_total{job="kvcluster"}[5m])
          / rate(kvcluster_wal_syncs_total{job="kvcluster"}[5m]) > 0.05
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            The mean WAL sync takes {{ $value | humanizeDuration }} on {{ $labels.instance }}.
          description: Use a faster or dedicated disk. Every write waits for a sync on a majority.
      - alert: KvclusterNodeSlow
        expr: >-
          kvcluster_warning{job="kvcluster", name="node_slow"} == 1
          or kvcluster_proxy_node_slow{job="kvcluster-proxy"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ if $labels.node }}The proxy {{ $labels.instance }} finds {{ $labels.node }}
            {{- else }}A majority of the voters finds {{ $labels.instance }}{{ end }} much slower
            than the other nodes.
          description: >-
            A slow leader transfers leadership, and the proxies leave a slow node. `kvcluster
            status` and the proxy's page show what was done. Look for packet loss, a CPU limit or
            swapping on that host.
      - alert: KvclusterSlowRequests
        expr: kvcluster_warning{job="kvcluster", name="slow_requests"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The median read or write takes over 100 ms on {{ $labels.instance }}.
          description: Run `kvcluster status` for the likely cause.
      - alert: KvclusterBackupTooOld
        expr: max by (job) (kvcluster_warning{job="kvcluster", name="backup_too_old"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The last backup of {{ $labels.job }} is more than 26 hours old.
          description: Check the log of the backup job. See docs/runbooks/backup.md.
      - alert: KvclusterDumpFailed
        expr: kvcluster_warning{job="kvcluster", name="dump_failed"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The last dump of {{ $labels.instance }} failed.
          description: Run `kvcluster status` for the cause. Remove it, and run SAVE on that node.
      - alert: KvclusterArchiverStopped
        expr: max by (job) (kvcluster_warning{job="kvcluster", name="archiver_stopped"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The archiver of {{ $labels.job }} has stored nothing for 5 minutes.
          description: Check the log of `kvcluster archive`, and restart it.
      - alert: KvclusterArchiveGap
        expr: max by (job) (kvcluster_warning{job="kvcluster", name="archive_gap"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The archive of {{ $labels.job }} has a period that cannot be restored.
          description: Run `kvcluster backup list`, and find the cause in the archiver's log.
      - alert: KvclusterImportUnfinished
        expr: max by (job) (kvcluster_warning{job="kvcluster", name="import_unfinished"}) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: An import into {{ $labels.job }} has not finished for an hour.
          description: Let `kvcluster import` finish, or run it again.
      - alert: KvclusterSettingsConflict
        expr: >-
          max by (job, name) (kvcluster_warning{job="kvcluster",
          name=~"settings_differ|passwords_differ|setting_overridden"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has conflicting settings ({{ $labels.name }})."
          description: Run `kvcluster status` to see the members and their values.
      - alert: KvclusterUpgradeUnfinished
        expr: max by (job) (kvcluster_warning{job="kvcluster", name="upgrade_unfinished"}) == 1
        for: 1d
        labels:
          severity: warning
        annotations:
          summary: An upgrade of {{ $labels.job }} has not been finished for a day.
          description: Upgrade all members, and run `kvcluster upgrade finish`.
      - alert: KvclusterCertificateExpiring
        expr: kvcluster_warning{job="kvcluster", name="certificate_expiring"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The TLS certificate of {{ $labels.instance }} expires soon.
          description: Renew it, such as with `kvcluster init --renew`, and replace its files.
      - alert: KvclusterLimitsHit
        expr: kvcluster_warning{job="kvcluster", name="limits_hit"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Clients of {{ $labels.instance }} hit a limit.
          description: The node's log names the user, the command and the setting.
      - alert: KvclusterAuthFailures
        expr: increase(kvcluster_auth_failures_total{job="kvcluster"}[5m]) > 20
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} rejected more than 20 logins in 5 minutes."
          description: >-
            A client has an outdated password, or someone is guessing passwords. ACL LOG shows the
            addresses.
