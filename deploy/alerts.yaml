# Prometheus alerts for Sealog, each with what to do. Check them with `promtool check rules deploy/alerts.yaml`.
#
# The scrape job must be called `sealog`. The nodes of one cluster share the label `job`.
groups:
  - name: sealog
    rules:
      - alert: SealogDoesNotOpen
        expr: sealog_open_failures_total > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.node }} has met an envelope that does not open"
          do: Data or keys are damaged. Read the log of that node, and save no snapshot over a good one.
      - alert: SealogNobodyLeads
        # The second condition covers the case where all nodes are down and export no metrics.
        expr: sum by (job) (sealog_raft_is_leader) == 0 or sum by (job) (up{job="sealog"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Nobody leads, so writes and linearizable reads wait
          do: Start nodes until a majority of the voters runs.
      - alert: SealogDiskNearlyFull
        expr: sealog_free_bytes < ignoring (mark) 2 * sealog_free_bytes_mark{mark="refuse"}
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.node }} is nearly full"
          do: Make room. Below 256 MiB the node refuses writes, below 32 MiB it stops.
      - alert: SealogWritesHeldOff
        expr: sealog_barrier_closed_for_seconds > 30
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.node }} holds writes off"
          do: A cutover takes milliseconds. Stop that node; another one leads then.
      - alert: SealogNodeDown
        expr: up{job="sealog"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          do: Start it. If it is lost replace it, with `sealog member replace NAME`.
      - alert: SealogPeerAway
        expr: sealog_peer_connected == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} does not reach its peer {{ $labels.peer }}"
          do: See to that peer, and to the way there.
      - alert: SealogDoesNotLead
        expr: sealog_candidacy_renounced > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} never leads ({{ $labels.reason }})"
          do: Read `sealog status` of that node.
      - alert: SealogStateLags
        expr: sealog_committed_index - sealog_applied_index > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} applies what is committed minutes late"
          do: Look whether its disk or its processor is overloaded.
      - alert: SealogSlowDisk
        expr: histogram_quantile(0.99, sum by (job, node, le) (rate(sealog_log_sync_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One durable write of a hundred takes {{ $labels.node }} more than 0.1 s"
          do: Each write of the cluster waits for that. Give the log a faster disk, or take other work from it.
      - alert: SealogBusyThread
        expr: rate(nodejs_eventloop_active_seconds_total{job="sealog"}[5m]) > 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The thread of {{ $labels.instance }} that does everything is busy all the time"
          do: Spread reads over the members, or ask for less.
      - alert: SealogPhasesDiffer
        expr: max by (job) (sealog_encryption_phase) != min by (job) (sealog_encryption_phase)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Some members have not taken part in a step of encryption
          do: Read `sealog encryption status`, and see to the member that lags.
      - alert: SealogKeyNearlyUsedUp
        expr: sealog_local_epoch > 65280
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} has nearly used up its share of the raft key"
          do: The leader rotates it by itself; if not, read its log, and run `sealog encryption rotate-dek --purpose raft`.
      - alert: SealogCertificateEnds
        expr: sealog_certificate_days_left < 14
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.node }} ends in {{ $value }} days"
          do: Put a new one in the place of the files; no restart is needed.
      - alert: SealogBackupOld
        # A restarted node reports 0, and the cluster may be less than two days old.
        expr: >-
          time() - max by (job) (max_over_time(sealog_snapshot_saved_timestamp_seconds[30d])) > 172800
          and on (job) count by (job) (sealog_snapshot_saved_timestamp_seconds offset 2d)
        labels: { severity: warning }
        annotations:
          summary: No snapshot was saved for two days
          do: Look at the timer that saves them.
