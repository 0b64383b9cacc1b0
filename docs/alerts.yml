# Prometheus alerting rules; list this file under `rule_files`. Each scrape job must cover exactly one cluster.
# docs/guides/monitoring.md describes the scrape setup. `runbook` names the section of the manual for each alert.
groups:
  - name: archipelago
    rules:
      # Identifies the jobs of clusters, whatever their names. The rule reads its own history, so that the series of a
      # dead cluster remains, at 0, as long as its job has targets.
      - record: job:archipelago:scraped_nodes
        expr: |
          count by (job) (archipelago_build_info)
          or (0 * last_over_time(job:archipelago:scraped_nodes[1d]) and on (job) up)

      # Only its name identifies a job that has never had a successful scrape.
      - alert: ArchipelagoClusterSilent
        expr: job:archipelago:scraped_nodes == 0 or max by (job) (up{job=~"(?i).*archipelago.*"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No node of the cluster {{ $labels.job }} can be scraped
          description: All nodes are down or unreachable, or the token has expired. No other alert can fire.
          runbook: docs/guides/troubleshooting.md#missing-metrics

      - alert: ArchipelagoNodeSilent
        expr: up == 0 and on (job) job:archipelago:scraped_nodes > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: The node is down or unreachable, or refuses the token. Its own alerts cannot fire.
          runbook: docs/guides/troubleshooting.md#missing-metrics

      - alert: ArchipelagoTargetsMissing
        expr: last_over_time(job:archipelago:scraped_nodes[1d]) unless job:archipelago:scraped_nodes
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The scrape job {{ $labels.job }} has lost all its targets
          description: The cluster is no longer monitored. If the job was renamed or retired, this ends after a day.
          runbook: docs/guides/troubleshooting.md#missing-metrics

      - alert: ArchipelagoNoMetrics
        expr: absent_over_time(job:archipelago:scraped_nodes[1d]) unless on () up{job=~"(?i).*archipelago.*"} == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Prometheus has no metrics of any Archipelago cluster
          description: These rules are loaded, but no scrape job reaches a node.
          runbook: docs/guides/troubleshooting.md#missing-metrics

      # Every node exports the unmuted findings. A partitioned node would report the majority as down, and lacks new
      # mutes, so nodes without a leader count only if no node has one.
      - alert: ArchipelagoHealthCritical
        expr: |
          max by (job, code) (
            archipelago_health_finding{severity="critical"}
            unless on (job, instance) (archipelago_raft_has_leader == 0 and on (job) archipelago_raft_has_leader == 1)
          ) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The cluster {{ $labels.job }} has the health finding {{ $labels.code }}
          description: The command `archipelago health` shows what is affected, and the remedy.
          runbook: docs/guides/monitoring.md#health

      - alert: ArchipelagoHealthWarning
        expr: |
          max by (job, code) (
            archipelago_health_finding{severity="warning"}
            unless on (job, instance) (archipelago_raft_has_leader == 0 and on (job) archipelago_raft_has_leader == 1)
          ) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The cluster {{ $labels.job }} has the health finding {{ $labels.code }}
          description: The command `archipelago health` shows what is affected, and the remedy.
          runbook: docs/guides/monitoring.md#health

      - alert: ArchipelagoNoLeader
        expr: max by (job) (archipelago_raft_has_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The cluster {{ $labels.job }} has no leader
          description: No majority of the voters can reach each other. Volumes cannot be created, changed or moved,
            and do not fail over.
          runbook: docs/guides/disaster-recovery.md#lost-majority

      - alert: ArchipelagoOneFailureLeft
        expr: |
          max by (job) (archipelago_cluster_voters_up) == floor(max by (job) (archipelago_cluster_voters) / 2) + 1
          and max by (job) (archipelago_cluster_voters) > 1
          unless on (job) archipelago_health_finding_muted{code="node-down"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: One more failure will stop the cluster {{ $labels.job }}
          description: Only {{ $value }} voters are up, and the quorum needs all of them.
          runbook: docs/guides/operating.md#replacing-a-failed-node

      - alert: ArchipelagoNodeDown
        expr: |
          max by (job, peer) (archipelago_link_up{process="control"}) == 0
          unless on (job) archipelago_health_finding_muted{code="node-down"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.peer }} is down
          description: No other node of {{ $labels.job }} has been connected to it for five minutes.
          runbook: docs/guides/operating.md#replacing-a-failed-node

      - alert: ArchipelagoLinkDown
        expr: |
          archipelago_link_up == 0 and on (job, peer) (max by (job, peer) (archipelago_link_up) == 1)
          unless on (job) archipelago_health_finding_muted{code="link-down"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach node {{ $labels.peer }}"
          description: The link between their {{ $labels.process }} processes is down, but the peer has other links that
            are up.
          runbook: docs/guides/troubleshooting.md#slow-disks-and-links

      - alert: ArchipelagoSlowLink
        expr: quantile_over_time(0.9, archipelago_link_rtt_seconds[10m]) > 0.15
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The latency from {{ $labels.instance }} to node {{ $labels.peer }} exceeds 150 ms
          description: The p90 round-trip time is {{ $value | humanizeDuration }}. From 500 ms, it disrupts leases and
            elections.
          runbook: docs/guides/troubleshooting.md#slow-disks-and-links

      - alert: ArchipelagoSlowLog
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(archipelago_raft_log_sync_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The Raft log disk of {{ $labels.instance }} is slow
          description: The p99 sync latency of the Raft log is {{ $value | humanizeDuration }}, above 500 ms.
          runbook: docs/guides/troubleshooting.md#slow-disks-and-links

      - alert: ArchipelagoLeaderChanges
        expr: max by (job) (increase(archipelago_raft_leader_changes_total[15m])) >= 4
        labels: { severity: warning }
        annotations:
          summary: Four or more leader changes in the cluster {{ $labels.job }}
          description: The leader changed {{ $value | humanize }} times in 15 minutes. Each election pauses registry
            changes for about a second.
          runbook: docs/guides/troubleshooting.md#slow-disks-and-links

      - alert: ArchipelagoNoLease
        expr: archipelago_lease_valid == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no lease and cannot open volumes"
          description: The node cannot reach the leader, or its data process or the store is unresponsive.
          runbook: docs/guides/troubleshooting.md#node-without-a-lease

      - alert: ArchipelagoLeaseLost
        expr: increase(archipelago_lease_lost_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} lost its lease while running"
          description: The node was paused, overloaded or partitioned for longer than its lease, and other nodes took
            over its volumes.
          runbook: docs/guides/troubleshooting.md#node-without-a-lease

      - alert: ArchipelagoTakeovers
        expr: max by (job, node) (increase(archipelago_node_lives_total[10m])) > 3
        labels: { severity: warning }
        annotations:
          summary: More than three takeovers of the volumes of node {{ $labels.node }}
          description: The node restarted or lost its lease {{ $value | humanize }} times in ten minutes, and lost its
            volumes each time.
          runbook: docs/guides/troubleshooting.md#node-without-a-lease

      - alert: ArchipelagoDataProcessSilent
        expr: |
          archipelago_data_process_up == 0
          unless on (job) archipelago_health_finding_muted{code="data-process-failing"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The data process of {{ $labels.instance }} is unresponsive
          description: The I/O of its clients is stalled, and its metrics are missing.
          runbook: docs/guides/troubleshooting.md#node-without-a-lease

      - alert: ArchipelagoErrors
        expr: |
          sum by (job, instance, op, code) (increase(archipelago_io_errors_total[5m])) > 0
          unless on (job) archipelago_health_finding_muted{code="io-errors"}
        labels: { severity: critical }
        annotations:
          summary: "Clients of {{ $labels.instance }} get I/O errors: {{ $labels.op }}, {{ $labels.code }}"
          description: Requests failed in the last five minutes. A guest may have remounted its file systems read-only,
            or its hypervisor may have paused it.
          runbook: docs/guides/troubleshooting.md#stalled-or-failing-io

      - alert: ArchipelagoWaiting
        expr: archipelago_io_oldest_seconds > 10
        labels: { severity: warning }
        annotations:
          summary: Client I/O on {{ $labels.instance }} has been stalled for over ten seconds
          description: The oldest request has waited for {{ $value | humanizeDuration }}.
          runbook: docs/guides/troubleshooting.md#stalled-or-failing-io

      # With storage classes, the health alerts report a class that is full or nearly full.
      - alert: ArchipelagoStoreNearlyFull
        expr: |
          max by (job) (archipelago_store_available_bytes)
          / (max by (job) (archipelago_store_available_bytes) + max by (job) (archipelago_store_used_bytes)) < 0.15
          unless on (job) archipelago_health_finding_muted{code=~"store-nearly-full|store-full"}
          unless on (job) archipelago_class_available_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The store of {{ $labels.job }} has less than 15% free
          description: "{{ $value | humanizePercentage }} of the store is free."
          runbook: docs/guides/operating.md#full-store

      - alert: ArchipelagoStoreFull
        expr: |
          max by (job) (archipelago_store_available_bytes)
          / (max by (job) (archipelago_store_available_bytes) + max by (job) (archipelago_store_used_bytes)) < 0.05
          unless on (job) archipelago_health_finding_muted{code=~"store-nearly-full|store-full"}
          unless on (job) archipelago_class_available_bytes
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The store of {{ $labels.job }} is about to run out of space, with less than 5% free
          description: "{{ $value | humanizePercentage }} of the store is free. When it is full, writes of new data
            fail."
          runbook: docs/guides/operating.md#full-store

      - alert: ArchipelagoStoreFillsUp
        expr: |
          max by (job) (predict_linear(archipelago_store_available_bytes[6h], 4 * 86400)) < 0
          unless on (job) archipelago_class_available_bytes
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The store of {{ $labels.job }} will be full within four days
          description: The prediction is based on the growth of the last six hours.
          runbook: docs/guides/operating.md#full-store

      - alert: ArchipelagoClassFillsUp
        expr: max by (job, class) (predict_linear(archipelago_class_available_bytes[6h], 4 * 86400)) < 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The storage class {{ $labels.class }} of {{ $labels.job }} will be full within four days
          description: The prediction is based on the growth of the last six hours.
          runbook: docs/guides/operating.md#full-store

      - alert: ArchipelagoStoreSilent
        expr: |
          archipelago_store_silent == 1
          unless on (job) archipelago_health_finding_muted{code=~"store-unresponsive|store-failing"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The store does not respond to {{ $labels.instance }}
          description: Client I/O on the node is stalled. The node still votes, but cannot start again until the store
            responds.
          runbook: docs/guides/troubleshooting.md#stalled-or-failing-io

      - alert: ArchipelagoOldCopy
        expr: |
          max by (job) (archipelago_store_copy_behind_seconds) > 60
          unless on (job) archipelago_health_finding_muted{code="registry-backup-stale"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The registry backup in the store of {{ $labels.job }} is stale
          description: The backup lacks the changes of the last {{ $value | humanizeDuration }}. If all nodes were lost
            now, a recovery would have to search the store for newer volumes.
          runbook: docs/guides/disaster-recovery.md#backup

      - alert: ArchipelagoLostWrites
        expr: |
          time() - max by (job, volume) (archipelago_lost_writes_timestamp_seconds) < 86400
          unless on (job) archipelago_health_finding_muted{code="writes-lost"}
        labels: { severity: critical }
        annotations:
          summary: Volume {{ $labels.volume }} may have lost writes
          description: The store's disk failed to persist writes {{ $value | humanizeDuration }} ago.
          runbook: docs/guides/disaster-recovery.md#lost-writes

      - alert: ArchipelagoCollectionFails
        expr: |
          max by (job) (archipelago_collection_last_failed) == 1
          unless on (job) archipelago_health_finding_muted{code="gc-failing"}
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: Garbage collection is failing in {{ $labels.job }}
          description: Removed volumes still use space in the store. The usual cause is a volume with a damaged map.
          runbook: docs/guides/disaster-recovery.md#damaged-map

      - alert: ArchipelagoDamagedData
        expr: |
          max by (job) (archipelago_scrub_damaged) > 0
          unless on (job) archipelago_health_finding_muted{code="data-damaged"}
        labels: { severity: critical }
        annotations:
          summary: A scrub has found damaged data in {{ $labels.job }}
          description: The command `archipelago scrub status` names the {{ $value }} damaged items.
          runbook: docs/guides/troubleshooting.md#repair

      - alert: ArchipelagoChecksumMismatch
        expr: increase(archipelago_object_checksum_mismatches_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: The object gateway of {{ $labels.instance }} has read damaged data
          description: The data was not served. A scrub names the damaged objects.
          runbook: docs/guides/troubleshooting.md#repair

      - alert: ArchipelagoScrubStalled
        expr: |
          max by (job) (archipelago_scrub_stalled) == 1
          unless on (job) archipelago_health_finding_muted{code="scrub-stalled"}
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The scrub of {{ $labels.job }} cannot continue
          description: The store or the object index is unreadable. The command `archipelago scrub status` shows why.
          runbook: docs/guides/troubleshooting.md#scrub

      - alert: ArchipelagoScheduleOverdue
        expr: |
          time() > max by (job, schedule) (archipelago_schedule_overdue_timestamp_seconds)
          unless on (job) archipelago_health_finding_muted{code="schedule-overdue"}
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: The last success of the schedule {{ $labels.schedule }} in {{ $labels.job }} is too old
          description: Two runs have been due since. The command `archipelago schedule ls` shows the cause.
          runbook: docs/reference/backups.md#schedule-states

      - alert: ArchipelagoScheduleFails
        expr: >-
          max by (job, schedule) (archipelago_schedule_last_run_failed) == 1
          unless on (job) archipelago_health_finding_muted{code="schedule-failing"}
          or max by (job, schedule) (archipelago_schedule_last_run_volumes) == 0
          unless max by (job, schedule) (archipelago_schedule_last_run_failed) == 1
          unless on (job) archipelago_health_finding_muted{code="schedule-empty"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The last run of the schedule {{ $labels.schedule }} in {{ $labels.job }} failed or found no volume
          description: The command `archipelago schedule ls` shows the cause.
          runbook: docs/reference/backups.md#schedule-states

      # A quota of 0 closes an account on purpose.
      - alert: ArchipelagoQuotaNearlyUsed
        expr: |
          max by (job, account) (archipelago_account_quota_used_bytes / (archipelago_account_quota_bytes > 0)) > 0.9
          or
          max by (job, account) (archipelago_account_quota_used_objects / (archipelago_account_quota_objects > 0)) > 0.9
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The account {{ $labels.account }} in {{ $labels.job }} has used over 90% of a quota
          description: Uploads fail at the quota. The command `archipelago account quota` shows and raises it.
          runbook: docs/guides/objects.md#quotas

      - alert: ArchipelagoTwoVersions
        expr: |
          count by (job) (count by (job, version) (archipelago_build_info)) > 1
          unless on (job) archipelago_health_finding_muted{code="versions-mixed"}
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: The upgrade of {{ $labels.job }} is not finished
          description: The nodes have run {{ $value }} different versions for more than a day.
          runbook: docs/guides/upgrading.md#rolling-upgrade
