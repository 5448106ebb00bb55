# Alerts for Prometheus; add this file to rule_files.
#
# Targets belong to one cluster if they agree in the labels "job", "cluster" and "namespace". So
# every aggregation, match and query below keeps these three. The last two may be absent.
#
# A fault of a node is one alert, however many logs it hits. A rule "balsa:..." records these logs,
# and the summary counts them and names up to five. An alert about one named log has the label "log".
groups:
  - name: balsa
    rules:
      # Other nodes know a node by its name, which is their label "peer". This maps it to its target.
      - record: balsa:node
        expr: >-
          max by (job, cluster, namespace, instance, peer)
          (label_replace(last_over_time(balsa_node_info[7d]), "peer", "$1", "node_id", "(.*)"))
      # A target of another job counts once it has answered as a node.
      - record: balsa:up
        expr: up{job="balsa"} or up and on(job, cluster, namespace, instance) balsa:node
      - record: balsa:node_down
        expr: balsa:node and on(job, cluster, namespace, instance) balsa:up == 0
      - alert: BalsaNodeDown
        expr: balsa:up == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          fix: >-
            Start it; if its disk is lost, start it with an empty one, and then run
            `balsa members replace NODE`;
            if it was removed, take it out of the targets of Prometheus;
            if the target shows 401 or 403, give Prometheus a certificate with the right metrics

      - record: balsa:leader
        expr: balsa_raft_is_leader{log=""} == 1
      - alert: BalsaClustersMixed
        expr: count by (job, cluster, namespace) (balsa:leader) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} clusters have the same labels, so one can hide the faults of another"
          fix: >-
            Give the targets of each cluster their own label `cluster`;
            if there should be only one cluster, run `balsa check` at once

      # Only a leader reports lags, and only those of members.
      - record: balsa:peer_unreachable
        expr: >-
          balsa_peer_stream_up == 0 and balsa_peer_lag_entries
          unless balsa_peer_last_contact_seconds < 5
      # A target that has never answered has no known name, so it may be the missing member.
      - record: balsa:member_gone
        expr: >-
          group by (job, cluster, namespace, peer) (balsa:peer_unreachable{log=""})
          unless on(job, cluster, namespace, peer) (balsa:node
          and on(job, cluster, namespace, instance) balsa:up)
          unless on(job, cluster, namespace) (balsa:up
          unless on(job, cluster, namespace, instance) balsa:node)
      - alert: BalsaMemberGone
        expr: balsa:member_gone
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} is still a member, but its pod or target is gone"
          fix: >-
            Start it before another node is stopped or evicted, which may halt the log;
            if Helm took its pod away, set `replicas` again; if the cluster was meant to shrink, run
            `balsa members remove {{ $labels.peer }}`
      - alert: BalsaNodeNotAdded
        expr: >-
          max by (job, cluster, namespace, instance, peer)
          (label_replace(balsa_node_info, "peer", "$1", "node_id", "(.*)"))
          and on(job, cluster, namespace) balsa:leader
          unless on(job, cluster, namespace, instance) balsa:leader
          unless on(job, cluster, namespace, peer) balsa_peer_lag_entries{log=""}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} runs, but is not a member"
          fix: >-
            Run `balsa members add {{ $labels.peer }} HOST:PORT --auto-promote`,
            or stop the node if the cluster was not meant to grow

      # A cluster whose pods are all gone has no targets, so it is remembered for an hour. A node
      # that has only gained or lost the label "cluster" is not gone.
      - record: balsa:cluster
        expr: >-
          group by (job, cluster, namespace) (balsa:up
          or (last_over_time(balsa_node_info{cluster!=""}[1h])
          unless on(namespace, instance) balsa_node_info{cluster=""})
          or (last_over_time(balsa_node_info[1h]) unless on(namespace, instance) balsa_node_info))
      # A job is only a part of a cluster if all its nodes are members that a leader's job lacks.
      - record: balsa:led_by_other_job
        expr: >-
          balsa:node unless on(job, cluster, namespace) (balsa:node
          unless on(cluster, namespace, peer) (balsa_peer_lag_entries{log=""}
          unless on(job, cluster, namespace, peer) balsa:node))
      # Without a majority no log has a leader. Then the alert of the default log stands for all.
      - record: balsa:no_leader
        expr: max by (job, cluster, namespace, log) (balsa_raft_has_leader) == 0
      - alert: BalsaNoLeader
        expr: >-
          (balsa:no_leader{log=""} unless on(job, cluster, namespace) balsa:led_by_other_job)
          or (balsa:no_leader unless on(job, cluster, namespace) balsa:no_leader{log=""})
          or (balsa:cluster unless on(job, cluster, namespace) balsa_raft_has_leader
          unless on(job, cluster, namespace) balsa:led_by_other_job)
          or absent(balsa:cluster)
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: >-
            No node leads the log {{ or $labels.log "default" }}
            {{- if not $labels.log }}
            {{- $of := printf "job=%q,cluster=%q,namespace=%q" $labels.job $labels.cluster $labels.namespace }}
            {{- range query (printf "count(balsa:no_leader{%s}) - 1 > 0" $of) }}
            and {{ .Value }} more{{ end }}{{ end }}, so appends fail
          fix: A majority of the voters must be up and reach each other

      # One or two voters never have one to spare.
      - record: balsa:one_failure_left
        expr: >-
          max by (job, cluster, namespace, log) (balsa_raft_spare_voters <= 0
          and balsa_raft_voters > 2)
      - alert: BalsaOneFailureLeft
        expr: count by (job, cluster, namespace) (balsa:one_failure_left)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            One more failure, stop or eviction halts {{ $value }} log(s):
            {{- $of := printf "job=%q,cluster=%q,namespace=%q" $labels.job $labels.cluster $labels.namespace }}
            {{- range query (printf "topk(5, balsa:one_failure_left{%s})" $of) }}
            {{ or .Labels.log "default" }}{{ end }}
          fix: >-
            Start or repair the voters that `balsa check` names;
            if Helm took their pods away, set `replicas` again, or remove these members

      - alert: BalsaPeerUnreachable
        expr: >-
          count by (job, cluster, namespace, peer) (balsa:peer_unreachable)
          unless on(job, cluster, namespace, peer) (balsa:node_down or balsa:member_gone)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $labels.peer }} is not reached by the leader of {{ $value }} log(s):
            {{- $of := printf "job=%q,cluster=%q,namespace=%q" $labels.job $labels.cluster $labels.namespace }}
            {{- range query (printf "topk(5, balsa:peer_unreachable{%s,peer=%q})" $of $labels.peer) }}
            {{ or .Labels.log "default" }}{{ end }}
          fix: Check the network between the nodes, and whether that node runs

      - record: balsa:follower_behind
        expr: >-
          balsa_peer_lag_entries > 1000
          unless on(job, cluster, namespace, peer, log) balsa:peer_unreachable
      - alert: BalsaFollowerNotCatchingUp
        expr: >-
          count by (job, cluster, namespace, peer) (balsa:follower_behind)
          unless on(job, cluster, namespace, peer) (balsa:node_down or balsa:member_gone)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: >-
            For ten minutes {{ $labels.peer }} lacks more than 1000 entries of {{ $value }} log(s):
            {{- $of := printf "job=%q,cluster=%q,namespace=%q" $labels.job $labels.cluster $labels.namespace }}
            {{- range query (printf "topk(5, balsa:follower_behind{%s,peer=%q})" $of $labels.peer) }}
            {{ or .Labels.log "default" }}{{ end }}
          fix: Its disk or its network is too slow for the load

      # The restart of a node may move a leader away and back.
      - record: balsa:leader_changes
        expr: >-
          max by (job, cluster, namespace, log) (increase(balsa_raft_leader_changes_total[15m]))
          > on(job, cluster, namespace) group_left()
          4 + 2 * sum by (job, cluster, namespace) (balsa_uptime_seconds < bool 15 * 60)
          and on(job, cluster, namespace, log) balsa_raft_voter
      - alert: BalsaLeaderChanges
        expr: count by (job, cluster, namespace) (balsa:leader_changes)
        labels: { severity: warning }
        annotations:
          summary: >-
            The leader changes again and again in {{ $value }} log(s):
            {{- $of := printf "job=%q,cluster=%q,namespace=%q" $labels.job $labels.cluster $labels.namespace }}
            {{- range query (printf "topk(5, balsa:leader_changes{%s})" $of) }}
            {{ or .Labels.log "default" }}{{ end }}
          fix: >-
            `balsa leader history --log NAME` has the reasons;
            slow disks and full CPUs are the usual ones

      - record: balsa:snapshot_loop
        expr: >-
          increase(balsa_snapshot_install_received_total{result="done"}[30m]) > 5
          and on(job, cluster, namespace, instance, log) balsa_raft_voter
      - alert: BalsaSnapshotInstallLoop
        expr: count by (job, cluster, namespace, instance) (balsa:snapshot_loop)
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $labels.instance }} receives one snapshot after the other for {{ $value }} log(s):
            {{- $of := printf "job=%q,cluster=%q,namespace=%q" $labels.job $labels.cluster $labels.namespace }}
            {{- range query (printf "topk(5, balsa:snapshot_loop{%s,instance=%q})" $of $labels.instance) }}
            {{ or .Labels.log "default" }}{{ end }}
          fix: Give it a faster link or disk, or append less; `balsa check` says more

      - alert: BalsaDiskLow
        expr: max without (log) (balsa_disk_low) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has too little space or too few inodes to take appends"
          fix: Free some space or inodes; a lower retention.bytes does so by deleting old records for good
      - alert: BalsaDiskFills
        expr: >-
          predict_linear(balsa_disk_free_bytes[6h], 24 * 3600) < 0
          and on(job, cluster, namespace, instance)
          max by (job, cluster, namespace, instance) (balsa_disk_low) == 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} will be full within a day
          fix: Give it a larger disk, or lower retention.bytes, which deletes old records for good
      - alert: BalsaInodesRunOut
        expr: >-
          balsa_disk_free_inodes < balsa_disk_total_inodes / 10
          and on(job, cluster, namespace, instance)
          max by (job, cluster, namespace, instance) (balsa_disk_low) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} has less than a tenth of its inodes left
          fix: Delete files on that file system; with larger segment.* limits, a log needs fewer

      # Only whole segments are deleted, and one may be as large as retention.bytes.
      - record: balsa:segments_not_reclaimed
        expr: max by (job, cluster, namespace, log) (balsa_retention_pressure_ratio) > 2
      - alert: BalsaSegmentsNotReclaimed
        expr: count by (job, cluster, namespace) (balsa:segments_not_reclaimed)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: >-
            Nodes hold more than retention.bytes allows of {{ $value }} log(s):
            {{- $of := printf "job=%q,cluster=%q,namespace=%q" $labels.job $labels.cluster $labels.namespace }}
            {{- range query (printf "topk(5, balsa:segments_not_reclaimed{%s})" $of) }}
            {{ or .Labels.log "default" }}{{ end }}
          fix: "`balsa segments retention NODE --log NAME` says why each segment is kept"

      - record: balsa:upkeep_delayed
        expr: >-
          increase(balsa_upkeep_delays_total[15m]) > 0
          and on(job, cluster, namespace, instance, log) balsa_raft_voter
          or on(job, cluster, namespace, instance, log) balsa_problem{kind="upkeepDelayed"}
      - alert: BalsaUpkeepDelayed
        expr: count by (job, cluster, namespace, instance) (balsa:upkeep_delayed)
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $labels.instance }} could not delete or compact segments of {{ $value }} log(s):
            {{- $of := printf "job=%q,cluster=%q,namespace=%q" $labels.job $labels.cluster $labels.namespace }}
            {{- range query (printf "topk(5, balsa:upkeep_delayed{%s,instance=%q})" $of $labels.instance) }}
            {{ or .Labels.log "default" }}{{ end }}
          fix: "`balsa check` and the output of that node have the reason"

      - record: balsa:corrupt
        expr: balsa_raft_damaged == 1
      - alert: BalsaCorruption
        expr: count by (job, cluster, namespace, instance) (balsa:corrupt)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            No node has repaired a corrupt entry of {{ $labels.instance }} in {{ $value }} log(s):
            {{- $of := printf "job=%q,cluster=%q,namespace=%q" $labels.job $labels.cluster $labels.namespace }}
            {{- range query (printf "topk(5, balsa:corrupt{%s,instance=%q})" $of $labels.instance) }}
            {{ or .Labels.log "default" }}{{ end }}
          fix: Start the other nodes, which may have it; if all run, `balsa check` has the next step

      - record: balsa:closed
        expr: balsa_log_closed == 1
      - alert: BalsaLogClosed
        expr: count by (job, cluster, namespace, instance) (balsa:closed)
        labels: { severity: critical }
        annotations:
          summary: >-
            {{ $labels.instance }} has closed its corrupt copy of {{ $value }} log(s):
            {{- $of := printf "job=%q,cluster=%q,namespace=%q" $labels.job $labels.cluster $labels.namespace }}
            {{- range query (printf "topk(5, balsa:closed{%s,instance=%q})" $of $labels.instance) }}
            {{ .Labels.log }}{{ end }}
          fix: "`balsa check` has the cause and the next step"

      - record: balsa:corruption_found
        expr: >-
          increase(balsa_entries_damaged_total[1h]) > 0
          or increase(balsa_checkpoints_damaged_total[1h]) > 0
      - alert: BalsaCorruptionRepaired
        expr: >-
          count by (job, cluster, namespace, instance) (balsa:corruption_found)
          unless on(job, cluster, namespace, instance)
          ALERTS{alertname="BalsaCorruption", alertstate="firing"}
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $labels.instance }} found corrupt data on its disk in {{ $value }} log(s):
            {{- $of := printf "job=%q,cluster=%q,namespace=%q" $labels.job $labels.cluster $labels.namespace }}
            {{- range query (printf "topk(5, balsa:corruption_found{%s,instance=%q})" $of $labels.instance) }}
            {{ or .Labels.log "default" }}{{ end }}
          fix: It repairs this from other nodes; replace the disk if it happens again

      - alert: BalsaGroupStopped
        expr: max by (job, cluster, namespace, log, id, group, topic) (balsa_group_stopped) == 1
        labels: { severity: warning }
        annotations:
          summary: >-
            The {{ if $labels.topic }}Kafka {{ end }}group {{ or $labels.group $labels.id }}
            of the log {{ or $labels.topic $labels.log "default" }}
            cannot go on, because its source has lost records or was deleted
          fix: >-
            `balsa group list --log={{ or $labels.topic $labels.log "default" }}` shows it;
            seek it, or delete it with its position if its source is gone

      - alert: BalsaGroupLostRecords
        expr: max by (job, cluster, namespace, log, id, group, topic) (balsa_group_lost_records) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $value }} records were deleted before the {{ if $labels.topic }}Kafka {{ end }}group
            {{ or $labels.group $labels.id }}
            of the log {{ or $labels.topic $labels.log "default" }} had committed them
          fix: >-
            Raise the retention; `balsa group seek NAME --to start
            --log={{ or $labels.topic $labels.log "default" }}{{ if $labels.topic }}
            --kafka{{ end }}` accepts the loss, unless its program stores the position itself

      - alert: BalsaGroupWithoutMember
        expr: max by (job, cluster, namespace, log, id, group, topic) (balsa_group_unattended) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: >-
            The {{ if $labels.topic }}Kafka {{ end }}group {{ or $labels.group $labels.id }}
            of the log {{ or $labels.topic $labels.log "default" }} has a lag and no member
          fix: >-
            Start its consumer, or delete the group with its position if nobody needs it;
            `balsa group list --log={{ or $labels.topic $labels.log "default" }}` shows its lag

      - alert: BalsaGroupStalled
        expr: max by (job, cluster, namespace, log, id, group, topic) (balsa_group_stalled_seconds) >= 600
        labels: { severity: warning }
        annotations:
          summary: >-
            The {{ if $labels.topic }}Kafka {{ end }}group {{ or $labels.group $labels.id }}
            of the log {{ or $labels.topic $labels.log "default" }} stands still while records wait
          fix: >-
            Its consumer may hang in a record, or fail there each time;
            `balsa group list --log={{ or $labels.topic $labels.log "default" }}` shows its position

      - alert: BalsaKafkaPositionsNearlyFull
        expr: max by (job, cluster, namespace) (balsa_kafka_positions_used_ratio) >= 0.9
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The log default has little or no room for the positions of new Kafka groups
          fix: >-
            Find unused groups with `balsa group list --log default`, and delete them with their
            positions

      - alert: BalsaQueueStopped
        expr: max by (job, cluster, namespace, log, id, queue, reason) (balsa_queue_stopped) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: >-
            The queue {{ or $labels.queue $labels.id }} of the log {{ or $labels.log "default" }}
            deals no jobs, because its source has lost records or was deleted ({{ $labels.reason }})
          fix: &queueFix >-
            `balsa check` says what to do, and
            `balsa queue describe NAME
            --log={{ or $labels.log "default" }}` shows the jobs

      - alert: BalsaQueueParkedJobs
        expr: >-
          max by (job, cluster, namespace, log, id, queue)
          (balsa_queue_open_jobs{state="parked"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: >-
            The queue {{ or $labels.queue $labels.id }} of the log {{ or $labels.log "default" }}
            has {{ $value }} parked job(s)
          fix: >-
            `balsa queue describe NAME
            --log={{ or $labels.log "default" }}` shows their errors,
            and the commands that run them again or give them up

      - alert: BalsaQueueBlocked
        expr: max by (job, cluster, namespace, log, id, queue) (balsa_queue_blocked) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            The queue {{ or $labels.queue $labels.id }} of the log {{ or $labels.log "default" }}
            has a full window, so later jobs wait although workers are idle
          fix: *queueFix

      - alert: BalsaQueueStalled
        expr: max by (job, cluster, namespace, log, id, queue) (balsa_queue_stalled_seconds) >= 600
        labels: { severity: warning }
        annotations:
          summary: >-
            The queue {{ or $labels.queue $labels.id }} of the log {{ or $labels.log "default" }}
            lets jobs wait behind jobs that do not end
          fix: *queueFix

      - alert: BalsaQueueOverBudget
        expr: max by (job, cluster, namespace, log, id, queue) (balsa_queue_over_budget) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            The queue {{ or $labels.queue $labels.id }} of the log {{ or $labels.log "default" }}
            opens no further job, because all queues together have too many open jobs
          fix: *queueFix

      - alert: BalsaQueueFailingWorker
        expr: max by (job, cluster, namespace, log, id, queue) (balsa_queue_failing_workers) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            The queue {{ or $labels.queue $labels.id }} of the log {{ or $labels.log "default" }}
            has {{ $value }} worker(s) failing jobs that other workers finish
          fix: *queueFix

      # A pause is intended, so this alert only reminds of a long one.
      - alert: BalsaQueuePaused
        expr: max by (job, cluster, namespace, log, id, queue) (balsa_queue_paused) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: >-
            The queue {{ or $labels.queue $labels.id }} of the log {{ or $labels.log "default" }}
            is still paused
          fix: >-
            `balsa queue resume NAME
            --log={{ or $labels.log "default" | reReplaceAll "@.*" "" }}` lets its jobs start again

      - alert: BalsaQueueWithoutWorker
        expr: >-
          max by (job, cluster, namespace, log, id, queue) (
          balsa_queue_lag - ignoring(state) balsa_queue_open_jobs{state="parked"}
          - balsa_queue_delayed_jobs > 0
          and balsa_queue_workers == 0
          unless balsa_queue_oldest_due_seconds == 0
          unless balsa_queue_paused == 1
          unless on(job, cluster, namespace, instance, log, id) balsa_queue_stopped == 1)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: >-
            The queue {{ or $labels.queue $labels.id }} of the log {{ or $labels.log "default" }}
            has no worker for {{ $value }} job(s)
          fix: Start a worker, or delete the queue if nobody needs its jobs

      - alert: BalsaProcessorShort
        expr: count by (job, cluster, namespace, instance) (balsa_problem{kind="processorShort"})
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is short of CPU time, so it answers late"
          fix: Raise or remove its CPU limit, see what else uses the CPU, or send less

      # The kinds that are left out here have alerts of their own.
      - alert: BalsaProblem
        expr: >-
          count by (job, cluster, namespace, instance, kind)
          (balsa_problem{severity="warning", kind!~"upkeepDelayed|processorShort"})
        for: 2m
        labels: { severity: warning }
        annotations: &problem
          summary: >-
            {{ $labels.instance }} has the problem {{ $labels.kind }}
            {{- $of := printf "job=%q,cluster=%q,namespace=%q" $labels.job $labels.cluster $labels.namespace }}
            {{- $series := printf "%s,instance=%q,kind=%q" $of $labels.instance $labels.kind }}
            {{- range query (printf "topk(5, balsa_problem{%s, log!=''})" $series) }},
            in the log {{ .Labels.log }}{{ end }}
          fix: "`balsa check` has the cause and the next step"
      - alert: BalsaProblem
        expr: >-
          count by (job, cluster, namespace, instance, kind) (balsa_problem{severity="critical"})
        for: 2m
        labels: { severity: critical }
        annotations: *problem
      - alert: BalsaFilesDiffer
        expr: >-
          count by (job, cluster, namespace, file)
          (count_values by (job, cluster, namespace, file) ("hash", balsa_file_hash)) > 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The nodes differ in their {{ $labels.file }} file, so they admit different callers
          fix: Give every node the same file; `balsa check` names the nodes that differ

      - alert: BalsaCertificateExpires
        expr: >-
          balsa_certificate_expiry_seconds < 30 * 24 * 3600
          unless balsa_certificate_expiry_seconds > balsa_certificate_warning_seconds
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.instance }} ({{ $labels.of }}) expires soon
          fix: >-
            `balsa certs renew NODE` makes a new certificate and key, to copy over the old files;
            an intermediate needs a new chain from its issuer;
            for the authority, follow the three steps in `balsa certs renew --help`
      - alert: BalsaSyncsSlow
        expr: >-
          (histogram_quantile(0.99, rate(balsa_wal_fsync_duration_seconds_bucket[5m])) > 0.5
          or on(job, cluster, namespace, instance) rate(balsa_wal_journal_full_total[5m]) > 0)
          unless on(job, cluster, namespace, instance) balsa_problem{kind=~"diskSlow|diskStalled|syncsSlow"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} needs more than half a second for a sync, or cannot keep up with the journal
          fix: See what else uses this disk

      - record: balsa:commits_slow
        expr: >-
          max by (job, cluster, namespace, log)
          (histogram_quantile(0.99, rate(balsa_commit_latency_seconds_bucket[5m])) > 0.5)
      - alert: BalsaCommitsSlow
        expr: >-
          count by (job, cluster, namespace) (balsa:commits_slow)
          unless on(job, cluster, namespace) ALERTS{alertname="BalsaSyncsSlow"}
          unless on(job, cluster, namespace) balsa_problem{kind=~"diskSlow|diskStalled|syncsSlow"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: >-
            Appends wait more than half a second for a majority in {{ $value }} log(s):
            {{- $of := printf "job=%q,cluster=%q,namespace=%q" $labels.job $labels.cluster $labels.namespace }}
            {{- range query (printf "topk(5, balsa:commits_slow{%s})" $of) }}
            {{ or .Labels.log "default" }}{{ end }}
          fix: Compare the syncs and the round trips of the nodes

      # One change of the leader fails the appends under way, so the failures must go on.
      - record: balsa:proposals_fail
        expr: >-
          sum by (job, cluster, namespace, log) (increase(balsa_proposals_failed_total[15m])) > 5
          and on(job, cluster, namespace, log) increase(balsa_proposals_failed_total[5m]) > 0
          and on(job, cluster, namespace, log) balsa_raft_voter
      - alert: BalsaProposalsFail
        expr: count by (job, cluster, namespace) (balsa:proposals_fail)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: >-
            Appends fail after the leader took them, in {{ $value }} log(s):
            {{- $of := printf "job=%q,cluster=%q,namespace=%q" $labels.job $labels.cluster $labels.namespace }}
            {{- range query (printf "topk(5, balsa:proposals_fail{%s})" $of) }}
            {{ or .Labels.log "default" }}{{ end }}
          fix: The label reason of balsa_proposals_failed_total has the error code

      - alert: BalsaEventLoopBusy
        expr: >-
          balsa_event_loop_utilization > 0.9
          unless on(job, cluster, namespace, instance) balsa_problem{kind="processorShort"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The thread of {{ $labels.instance }} is busy all the time
          fix: Clients should append larger batches, or fewer of them

      # These two follow from many faults, so they are silent while another alert names the node.
      - record: balsa:node_has_alert
        expr: >-
          balsa:node
          and on(job, cluster, namespace, instance)
          ALERTS{alertname=~"Balsa(NodeDown|NodeNotAdded|DiskLow|Corruption)"}
          or balsa:node and on(job, cluster, namespace, instance) balsa_problem{kind="diskStalled"}
          or balsa:node
          and on(job, cluster, namespace, peer)
          ALERTS{alertname=~"Balsa(PeerUnreachable|Follower.*)"}
          or balsa:member_gone
      - record: balsa:link_down
        expr: >-
          balsa_peer_reachable == 0
          unless on(job, cluster, namespace, peer) balsa:node_has_alert
          unless on(job, cluster, namespace, instance) balsa:node_has_alert
      - alert: BalsaLinkDown
        expr: count by (job, cluster, namespace) (balsa:link_down)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: >-
            Some nodes do not reach each other
            {{- $of := printf "job=%q,cluster=%q,namespace=%q" $labels.job $labels.cluster $labels.namespace }}
            {{- range query (printf "topk(5, balsa:link_down{%s})" $of) }};
            {{ .Labels.instance }} does not reach {{ .Labels.peer }}{{ end }}
          fix: Check the network between them, and their peer addresses
      - alert: BalsaNodeNotReady
        expr: >-
          balsa_node_ready == 0
          and on(job, cluster, namespace) max by (job, cluster, namespace) (balsa_node_ready) == 1
          unless on(job, cluster, namespace, instance) balsa:node_has_alert
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not vote in every log, or has not caught up"
          fix: "`balsa check` and /readyz of that node name the logs and the next step"
