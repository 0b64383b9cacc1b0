# Rules for Prometheus, which takes this file under `rule_files`. docs/guides/operating.md says how to scrape the nodes, and what to do about each alert:
# `runbook` names the section. A cluster is what one scrape job has.
groups:
  - name: archipelago
    rules:
      - alert: ArchipelagoNoLeader
        expr: max by (job) (archipelago_raft_has_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The cluster {{ $labels.job }} has no leader
          description: Fewer than half of the voters reach one another. Clients wait, and no volume can be made, changed or moved.
          runbook: docs/guides/operating.md#lost-majority

      - alert: ArchipelagoOneFailureLeft
        expr: |
          max by (job) (archipelago_cluster_voters_up) == floor(max by (job) (archipelago_cluster_voters) / 2) + 1
          and max by (job) (archipelago_cluster_voters) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: One more failure stops the cluster {{ $labels.job }}
          description: Only {{ $value }} voters are up, and all of them are needed.
          runbook: docs/guides/operating.md#replacing-a-dead-node

      - alert: ArchipelagoNodeDown
        expr: max by (job, peer) (archipelago_link_up{process="control"}) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.peer }} is down
          description: No other node of {{ $labels.job }} has had a connection to it for five minutes.
          runbook: docs/guides/operating.md#replacing-a-dead-node

      - alert: ArchipelagoLinkDown
        expr: archipelago_link_up == 0 and on (job, peer) (max by (job, peer) (archipelago_link_up) == 1)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach node {{ $labels.peer }}"
          description: Others can. It is the link of the {{ $labels.process }} processes.
          runbook: docs/guides/operating.md#slow-disks-and-links

      - alert: ArchipelagoSlowLink
        expr: quantile_over_time(0.9, archipelago_link_rtt_seconds[10m]) > 0.15
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.peer }} answers {{ $labels.instance }} slowly
          description: One answer in ten takes {{ $value | humanizeDuration }} or longer. From half a second on, leases and elections suffer.
          runbook: docs/guides/operating.md#slow-disks-and-links

      - alert: ArchipelagoSlowLog
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(archipelago_raft_log_sync_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} is too slow for Raft's log
          description: One write in a hundred takes {{ $value | humanizeDuration }} or longer to be on the disk.
          runbook: docs/guides/operating.md#slow-disks-and-links

      - alert: ArchipelagoLeaderChanges
        expr: max by (job) (increase(archipelago_raft_leader_changes_total[15m])) >= 4
        labels: { severity: warning }
        annotations:
          summary: The cluster {{ $labels.job }} keeps changing its leader
          description: There were {{ $value | humanize }} elections in 15 minutes. Each one stops changes of volumes for about a second.
          runbook: docs/guides/operating.md#slow-disks-and-links

      - alert: ArchipelagoNoLease
        expr: archipelago_lease_valid == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} serves no client"
          description: It has no lease, because it does not reach the leader, or its data process or its store does not answer.
          runbook: docs/guides/operating.md#a-node-that-serves-nobody

      - alert: ArchipelagoLeaseLost
        expr: increase(archipelago_lease_lost_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has lost its lease while it ran"
          description: It was paused, overloaded or cut off for longer than a lease, and its volumes were given to others.
          runbook: docs/guides/operating.md#a-node-that-serves-nobody

      - alert: ArchipelagoTakeovers
        expr: max by (job, node) (increase(archipelago_node_lives_total[10m])) > 3
        labels: { severity: warning }
        annotations:
          summary: The volumes of node {{ $labels.node }} are taken over again and again
          description: It has begun anew {{ $value | humanize }} times in ten minutes, each time without what it owned.
          runbook: docs/guides/operating.md#a-node-that-serves-nobody

      - alert: ArchipelagoDataProcessSilent
        expr: archipelago_data_process_up == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The data process of {{ $labels.instance }} does not answer
          description: Its clients wait, and what it counts is missing from the metrics.
          runbook: docs/guides/operating.md#a-node-that-serves-nobody

      - alert: ArchipelagoErrors
        expr: sum by (job, instance, op, code) (increase(archipelago_io_errors_total[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "Clients of {{ $labels.instance }} get errors: {{ $labels.op }}, {{ $labels.code }}"
          description: A guest may have turned its file systems read-only, or been paused by its hypervisor.
          runbook: docs/guides/operating.md#clients-that-wait-or-get-errors

      - alert: ArchipelagoWaiting
        expr: archipelago_io_oldest_seconds > 10
        labels: { severity: warning }
        annotations:
          summary: Clients of {{ $labels.instance }} wait
          description: The oldest request has waited for {{ $value | humanizeDuration }}.
          runbook: docs/guides/operating.md#clients-that-wait-or-get-errors

      - alert: ArchipelagoStoreNearlyFull
        expr: |
          max by (job) (archipelago_store_available_bytes)
          / (max by (job) (archipelago_store_available_bytes) + max by (job) (archipelago_store_used_bytes)) < 0.15
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The store of {{ $labels.job }} is nearly full
          description: "{{ $value | humanizePercentage }} of it are free."
          runbook: docs/guides/operating.md#full-store

      - alert: ArchipelagoStoreFull
        expr: |
          max by (job) (archipelago_store_available_bytes)
          / (max by (job) (archipelago_store_available_bytes) + max by (job) (archipelago_store_used_bytes)) < 0.05
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The store of {{ $labels.job }} is about to be full
          description: "{{ $value | humanizePercentage }} of it are free. When nothing is, writes of new data fail."
          runbook: docs/guides/operating.md#full-store

      - alert: ArchipelagoStoreFillsUp
        expr: max by (job) (predict_linear(archipelago_store_available_bytes[6h], 4 * 86400)) < 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The store of {{ $labels.job }} will be full within four days
          description: It would be if it went on as in the last six hours.
          runbook: docs/guides/operating.md#full-store

      - alert: ArchipelagoStoreSilent
        expr: archipelago_store_silent == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The store does not answer {{ $labels.instance }}
          description: Its clients wait. The node goes on voting, and could not be started now.
          runbook: docs/guides/operating.md#clients-that-wait-or-get-errors

      - alert: ArchipelagoOldCopy
        expr: max by (job) (archipelago_store_copy_behind_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The store's copy of the registry of {{ $labels.job }} is old
          description: It lacks the changes of the last {{ $value | humanizeDuration }}. If all nodes were lost now, volumes made since would have to be searched for.
          runbook: docs/guides/operating.md#backup

      - alert: ArchipelagoLostWrites
        expr: time() - max by (job, volume) (archipelago_lost_writes_timestamp_seconds) < 86400
        labels: { severity: critical }
        annotations:
          summary: Volume {{ $labels.volume }} may have lost writes
          description: The disk of the store did not take all that was written, {{ $value | humanizeDuration }} ago.
          runbook: docs/guides/operating.md#lost-writes

      - alert: ArchipelagoCollectionFails
        expr: max by (job) (archipelago_collection_last_failed) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: Collection does not come to its end in {{ $labels.job }}
          description: Removed volumes keep their room in the store. A volume whose map is damaged is the usual reason.
          runbook: docs/guides/operating.md#damaged-map

      - alert: ArchipelagoTwoVersions
        expr: count by (job) (count by (job, version) (archipelago_build_info)) > 1
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: The upgrade of {{ $labels.job }} is not finished
          description: Its nodes have had {{ $value }} versions for more than a day.
          runbook: docs/guides/operating.md#upgrading
