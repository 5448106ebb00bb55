# Alerts for Prometheus; add this file to rule_files. The nodes are the targets of the job "balsa".
# An alert about a named log has its name as the label "log".
groups:
  - name: balsa
    rules:
      - alert: BalsaNoLeader
        expr: max by (log) (balsa_raft_has_leader) == 0 or absent(balsa_raft_has_leader)
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: No node leads, and no append is taken
          fix: A majority of the voters must be up and reach each other
      - alert: BalsaNodeDown
        expr: up{job="balsa"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          fix: Start it, or replace it with `balsa members replace`
      - alert: BalsaOneFailureLeft
        expr: min(sum by (log) (balsa_raft_voter)) <= floor(count(up{job="balsa"}) / 2) + 1 and count(up{job="balsa"}) > 2
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: If one more node fails, a log stops
          fix: Start the nodes that are down; `balsa check` names them
      - alert: BalsaPeerUnreachable
        expr: balsa_peer_stream_up == 0 and on(instance, log) balsa_raft_is_leader == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The leader {{ $labels.instance }} does not reach {{ $labels.peer }}
          fix: Check the network between them, and whether that node runs
      - alert: BalsaLeaderChanges
        expr: max(increase(balsa_raft_leader_changes_total[15m])) > 4
        labels: { severity: warning }
        annotations:
          summary: The leader changes again and again
          fix: "`balsa leader history` has the reasons; slow disks and full CPUs are the usual ones"
      - alert: BalsaFollowerNotCatchingUp
        expr: min_over_time(balsa_peer_lag_entries[10m]) > 1000
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} lacks more than 1000 entries for ten minutes"
          fix: Its disk or its network is too slow for the load
      - alert: BalsaSnapshotInstallLoop
        expr: sum by (log) (increase(balsa_snapshot_install_sent_total{result="done"}[30m])) > 5
        labels: { severity: warning }
        annotations:
          summary: A follower receives one snapshot after the other
          fix: Keep more of the log with retention.bytes, so that it can catch up with entries
      - alert: BalsaDiskLow
        expr: balsa_disk_low == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has too little space to take appends"
          fix: Free some space, or lower retention.bytes
      - alert: BalsaDiskFills
        expr: predict_linear(balsa_disk_free_bytes[6h], 24 * 3600) < 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} will be full within a day
          fix: Lower retention.bytes, or give it a larger disk
      - alert: BalsaSegmentsNotReclaimed
        expr: balsa_retention_pressure_ratio > 1.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} holds more than retention.bytes allows"
          fix: "`balsa segments retention` says why each segment is kept"
      - alert: BalsaUpkeepDelayed
        expr: increase(balsa_upkeep_delays_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} could not delete or compact segments"
          fix: Its log has the reason
      - alert: BalsaCorruption
        expr: balsa_raft_damaged == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has a corrupt entry that no node has repaired"
          fix: Start the other nodes, one of them has it
      - alert: BalsaCorruptionRepaired
        expr: increase(balsa_entries_damaged_total[1h]) > 0 or increase(balsa_checkpoints_damaged_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} found corrupt data on its disk"
          fix: It repairs this from other nodes; replace the disk if it happens again
      - alert: BalsaGroupStopped
        expr: max by (log) (balsa_group_stopped) == 1
        labels: { severity: warning }
        annotations:
          summary: A group cannot go on, because its source has lost records or was deleted
          fix: "`balsa group list --log` with this log names it; seek it, or delete it if its source is gone"
      - alert: BalsaCertificateExpires
        expr: balsa_certificate_expiry_seconds < 30 * 24 * 3600
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.instance }} ({{ $labels.of }}) expires within 30 days
          fix: "`balsa certs renew` makes new ones; copy them over the old files"
      - alert: BalsaSyncsSlow
        expr: histogram_quantile(0.99, rate(balsa_wal_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} needs more than half a second for a sync
          fix: See what else uses this disk
      - alert: BalsaCommitsSlow
        expr: histogram_quantile(0.99, rate(balsa_commit_latency_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Appends wait more than half a second for a majority
          fix: Compare the syncs and the round trips of the nodes
      - alert: BalsaProposalsFail
        expr: sum by (log) (increase(balsa_proposals_failed_total[15m])) > 5
        labels: { severity: warning }
        annotations:
          summary: Appends fail after the leader took them
          fix: The label reason has the error code
      - alert: BalsaEventLoopBusy
        expr: balsa_event_loop_utilization > 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The thread of {{ $labels.instance }} is busy all the time
          fix: Clients should append larger batches, or fewer of them
