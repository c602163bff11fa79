# `promtool test rules deploy/alerts.test.yaml` checks that these alerts fire when they should, and not earlier.
rule_files: [alerts.yaml]
evaluation_interval: 15s
tests:
  # n1 repairs itself between two scrapes.
  - interval: 15s
    input_series:
      - { series: 'sealog_state_rebuilt{job="sealog",node="n1"}', values: 0x8 1x8 }
    alert_rule_test:
      - { eval_time: 2m, alertname: SealogStateRebuilt }
      - eval_time: 3m
        alertname: SealogStateRebuilt
        exp_alerts:
          - exp_labels: { severity: warning, job: sealog, node: n1 }
            exp_annotations:
              summary: n1 has repaired damage in its data within the last day
              do: Check the node's disk. The node repairs itself only once a day.
  # The disk of n1 hangs. n2 is idle, n3 is busy, and the scrub of n4 has one slow write. A standby has no such series.
  - interval: 15s
    input_series:
      - { series: 'sealog_disk_wait_seconds{job="sealog",node="n1"}', values: 0+15x8 0 }
      - { series: 'sealog_disk_wait_seconds{job="sealog",node="n2"}', values: 0x9 }
      - { series: 'sealog_disk_wait_seconds{job="sealog",node="n3"}', values: 2x9 }
      - { series: 'sealog_disk_wait_seconds{job="sealog",node="n4"}', values: 1x5 12 27 42 1 }
    alert_rule_test:
      - { eval_time: 1m, alertname: SealogDiskHangs }
      - eval_time: 2m
        alertname: SealogDiskHangs
        exp_alerts:
          - exp_labels: { severity: critical, job: sealog, node: n1 }
            exp_annotations:
              summary: The disk of n1 completes no write
              do: Check that disk. With --database, start a standby, which then takes over.
      - { eval_time: 2m15s, alertname: SealogDiskHangs }
  # The ranges of n1 are slow, and a tenth of them fail. Its gets are fast, and n2 only denies requests.
  - interval: 1m
    input_series:
      - { series: 'sealog_request_seconds_bucket{job="sealog",node="n1",kind="range",le="0.5"}', values: 0+10x15 }
      - { series: 'sealog_request_seconds_bucket{job="sealog",node="n1",kind="range",le="1"}', values: 0+100x15 }
      - { series: 'sealog_request_seconds_bucket{job="sealog",node="n1",kind="range",le="+Inf"}', values: 0+100x15 }
      - { series: 'sealog_request_seconds_bucket{job="sealog",node="n1",kind="get",le="0.5"}', values: 0+100x15 }
      - { series: 'sealog_request_seconds_bucket{job="sealog",node="n1",kind="get",le="+Inf"}', values: 0+100x15 }
      - { series: 'sealog_requests_total{job="sealog",node="n1",kind="range",outcome="ok"}', values: 0+90x15 }
      - { series: 'sealog_requests_total{job="sealog",node="n1",kind="range",outcome="failed"}', values: 0+10x15 }
      - { series: 'sealog_requests_total{job="sealog",node="n2",kind="get",outcome="denied"}', values: 0+10x15 }
      - { series: 'sealog_requests_total{job="sealog",node="n2",kind="get",outcome="failed"}', values: 0x15 }
    alert_rule_test:
      - { eval_time: 9m, alertname: SealogSlowRequests }
      - { eval_time: 9m, alertname: SealogRequestsFail }
      - eval_time: 14m
        alertname: SealogSlowRequests
        exp_alerts:
          - exp_labels: { severity: warning, job: sealog, node: n1, kind: range }
            exp_annotations:
              summary: The 99th percentile of range requests on n1 is above 0.5 s
              do: Find the clients with the most requests and bytes on the dashboard, and read RequestSlow in the node's log.
      - eval_time: 14m
        alertname: SealogRequestsFail
        exp_alerts:
          - exp_labels: { severity: warning, job: sealog, node: n1 }
            exp_annotations:
              summary: More than 5 % of the requests on n1 fail
              do: Run `sealog status`, and read the node's log. The dashboard shows which clients send the most requests.
  # The journal of n1 stalls for a moment.
  - interval: 15s
    input_series:
      - { series: 'sealog_access_log_lost_lines_total{job="sealog",node="n1"}', values: 0x8 40x80 }
    alert_rule_test:
      - { eval_time: 2m, alertname: SealogAccessLogLosesLines }
      - eval_time: 3m
        alertname: SealogAccessLogLosesLines
        exp_alerts:
          - exp_labels: { severity: warning, job: sealog, node: n1 }
            exp_annotations:
              summary: n1 has lost lines of its access log
              do: Check the journal, pipe or disk that takes the node's stderr, or pass narrower prefixes to --log-access.
      - { eval_time: 20m, alertname: SealogAccessLogLosesLines }
  # The KEK file of n1 is replaced.
  - interval: 15s
    input_series:
      - { series: 'sealog_restart_unsafe{job="sealog",node="n1",reason="kek"}', values: 0x8 1x8 }
    alert_rule_test:
      - { eval_time: 2m, alertname: SealogRestartUnsafe }
      - eval_time: 3m
        alertname: SealogRestartUnsafe
        exp_alerts:
          - exp_labels: { severity: critical, job: sealog, node: n1, reason: kek }
            exp_annotations:
              summary: n1 would not survive a restart (kek)
              do: Do not restart the node. Run `sealog status`, and follow its advice.
  # The clock of n1 goes wrong.
  - interval: 15s
    input_series:
      - { series: 'sealog_expiry_fault{job="sealog",node="n1",reason="clockWrong"}', values: 0x8 1x8 }
    alert_rule_test:
      - { eval_time: 2m, alertname: SealogExpiryDisturbed }
      - eval_time: 4m
        alertname: SealogExpiryDisturbed
        exp_alerts:
          - exp_labels: { severity: warning, job: sealog, node: n1, reason: clockWrong }
            exp_annotations:
              summary: n1 has a problem with the expiry of keys (clockWrong)
              do: Run `sealog status`. Correct the clocks, put fewer keys with a ttl, or restart the node without --no-expiry.
  - interval: 15s
    input_series:
      - series: sealog_state_damaged{job="sealog",node="n1",reason="scan"}
        values: 0x8 1x20
      - series: sealog_raft_is_leader{job="sealog",node="n1"}
        values: 1x8 0x20
      - series: sealog_raft_is_leader{job="sealog",node="n2"}
        values: 0x4 _x24
      - series: sealog_free_bytes{job="sealog",node="n1"}
        values: 800000000x8 400000000x20
      - series: sealog_free_bytes_mark{job="sealog",node="n1",mark="refuse"}
        values: 268435456x30
      - series: sealog_free_bytes_mark{job="sealog",node="n1",mark="halt"}
        values: 33554432x30
      - series: sealog_open_failures_total{job="sealog",node="n1",envelope="raft",reason="AuthenticationFailed"}
        values: 0x8 1x20
      - series: sealog_encryption_phase{job="sealog",node="n1"}
        values: 2x30
      - series: sealog_encryption_phase{job="sealog",node="n2"}
        values: 2x30
    alert_rule_test:
      - { eval_time: 2m, alertname: SealogStateDamaged }
      - eval_time: 4m
        alertname: SealogStateDamaged
        exp_alerts:
          - exp_labels: { severity: critical, job: sealog, node: n1, reason: scan }
            exp_annotations:
              summary: n1 has found damage in its data (scan)
              do: Run `sealog status` and `sealog check`, and check the node's disk.
      - { eval_time: 2m, alertname: SealogNobodyLeads }
      - { eval_time: 2m, alertname: SealogDiskNearlyFull }
      - { eval_time: 2m, alertname: SealogDoesNotOpen }
      - { eval_time: 7m, alertname: SealogPhasesDiffer }
      - eval_time: 4m
        alertname: SealogNobodyLeads
        exp_alerts:
          - exp_labels: { severity: critical, job: sealog }
            exp_annotations:
              summary: The cluster has no leader, so writes and linearizable reads wait
              do: Start nodes until a majority of the voters is running. With --database, check the database, and read the instances' logs.
      - eval_time: 4m
        alertname: SealogDiskNearlyFull
        exp_alerts:
          - exp_labels: { severity: critical, job: sealog, node: n1 }
            exp_annotations:
              summary: The disk of n1 is nearly full
              do: Free some disk space. Below 256 MiB the node refuses writes, below 32 MiB it stops.
      - eval_time: 4m
        alertname: SealogDoesNotOpen
        exp_alerts:
          - exp_labels: { severity: critical, job: sealog, node: n1, envelope: raft, reason: AuthenticationFailed }
            exp_annotations:
              summary: n1 failed to decrypt an envelope
              do: Data or keys are damaged. Read the node's log, and do not overwrite a good backup.
  # All nodes are dead.
  - interval: 15s
    input_series:
      - { series: 'up{job="sealog",instance="n1"}', values: 1x8 0x60 }
      - { series: 'up{job="sealog",instance="n2"}', values: 1x8 0x60 }
      - { series: 'sealog_raft_is_leader{job="sealog",node="n1"}', values: 1x8 stale }
      - { series: 'sealog_raft_is_leader{job="sealog",node="n2"}', values: 0x8 stale }
    alert_rule_test:
      - eval_time: 12m
        alertname: SealogNobodyLeads
        exp_alerts:
          - exp_labels: { severity: critical, job: sealog }
            exp_annotations:
              summary: The cluster has no leader, so writes and linearizable reads wait
              do: Start nodes until a majority of the voters is running. With --database, check the database, and read the instances' logs.
      - { eval_time: 12m, alertname: SealogTargetsVanished }
  # The targets vanish with their pods, one after the other.
  - interval: 15s
    input_series:
      - { series: 'up{job="sealog",instance="n1"}', values: 1x8 stale }
      - { series: 'up{job="sealog",instance="n2"}', values: 1x20 stale }
    alert_rule_test:
      - { eval_time: 6m, alertname: SealogTargetsVanished }
      - eval_time: 7m
        alertname: SealogTargetsVanished
        exp_alerts:
          - exp_labels: { severity: critical, job: sealog }
            exp_annotations:
              summary: Prometheus finds no Sealog node to scrape
              do: Check that the nodes exist, and that the scrape job is called `sealog`.
  # The data of n1 pass 80 % of its quota. n2 has no quota.
  - interval: 15s
    input_series:
      - { series: 'sealog_store_bytes{job="sealog",node="n1"}', values: 790x8 810x8 }
      - { series: 'sealog_store_quota_bytes{job="sealog",node="n1"}', values: 1000x17 }
      - { series: 'sealog_store_bytes{job="sealog",node="n2"}', values: 810x17 }
      - { series: 'sealog_store_quota_bytes{job="sealog",node="n2"}', values: 0x17 }
    alert_rule_test:
      - { eval_time: 2m, alertname: SealogQuotaNearlyReached }
      - eval_time: 4m
        alertname: SealogQuotaNearlyReached
        exp_alerts:
          - exp_labels: { severity: warning, job: sealog, node: n1 }
            exp_annotations:
              summary: The data of n1 have reached 80 % of the quota
              do: Delete keys and run sealog compact, or raise --store-bytes-max on every member.
  # The backup job is `activating` through both of its attempts. On n1, it fails twice, and the third run succeeds.
  # On n2, the second attempt of each run succeeds.
  - interval: 1m
    input_series:
      - series: node_systemd_unit_state{instance="n1",name="sealog-backup.service",state="activating"}
        values: 0 1 1 0 0 1 1 0 1 0 1
      - series: node_systemd_unit_state{instance="n1",name="sealog-backup.service",state="failed"}
        values: 0 0 0 1 1 0 0 1 0 0 0
      - series: node_systemd_unit_state{instance="n2",name="sealog-backup.service",state="activating"}
        values: 0 1 1 0 0 1 1 0 0 0 0
      - series: node_systemd_unit_state{instance="n2",name="sealog-backup.service",state="failed"}
        values: 0x10
      - series: node_systemd_unit_state{instance="n2",name="other.service",state="failed"}
        values: 1x10
    alert_rule_test:
      - { eval_time: 2m, alertname: SealogBackupFailed }
      - eval_time: 3m
        alertname: SealogBackupFailed
        exp_alerts: &backupFailed
          - exp_labels: { severity: critical, instance: n1, name: sealog-backup.service }
            exp_annotations:
              summary: The nightly backup on n1 has failed
              do: Read `journalctl -u sealog-backup`. If the job failed over the KEK or its credential, do not restart any node, because it may not start again. See docs/operate/systemd.md, "If the backup fails".
      - { eval_time: 6m, alertname: SealogBackupFailed, exp_alerts: *backupFailed }
      - { eval_time: 7m, alertname: SealogBackupFailed, exp_alerts: *backupFailed }
      - { eval_time: 8m, alertname: SealogBackupFailed, exp_alerts: *backupFailed }
      - { eval_time: 9m, alertname: SealogBackupFailed }
      - { eval_time: 10m, alertname: SealogBackupFailed }
  # The certificate of n1 expires soon, and that of n2 has expired.
  - interval: 15s
    input_series:
      - { series: 'sealog_certificate_days_left{node="n1"}', values: 4.999164340277778x4 }
      - { series: 'sealog_certificate_days_left{node="n2"}', values: -2.5x4 }
    alert_rule_test:
      - eval_time: 1m
        alertname: SealogCertificateEnds
        exp_alerts:
          - exp_labels: { severity: warning, node: n1 }
            exp_annotations:
              summary: The certificate of n1 expires in 5.0 days
              do: Replace the certificate and key files. No restart is needed.
          - exp_labels: { severity: warning, node: n2 }
            exp_annotations:
              summary: The certificate of n2 has expired
              do: Replace the certificate and key files. No restart is needed.
  # A service on a database: Prometheus cannot scrape the standby b. Later, the database stalls, and a becomes a standby too.
  - interval: 15s
    input_series:
      - { series: 'up{job="sealog",instance="a"}', values: 1x40 }
      - { series: 'up{job="sealog",instance="b"}', values: 0x40 }
      - { series: 'sealog_database_holder{job="sealog",instance="a"}', values: 1x24 0x15 }
      - { series: 'sealog_database_wait_seconds{job="sealog",instance="a"}', values: 0x19 10+15x4 0x15 }
    alert_rule_test:
      - { eval_time: 4m, alertname: SealogNodeDown }
      - { eval_time: 4m, alertname: SealogNobodyLeads }
      - { eval_time: 4m, alertname: SealogDatabaseStalled }
      - eval_time: 6m
        alertname: SealogDatabaseStalled
        exp_alerts:
          - exp_labels: { severity: critical, job: sealog, instance: a }
            exp_annotations:
              summary: The database of a does not commit, so writes and linearizable reads wait
              do: Check the database and its synchronous standby. The instance continues by itself.
      - eval_time: 9m
        alertname: SealogNobodyLeads
        exp_alerts:
          - exp_labels: { severity: critical, job: sealog }
            exp_annotations:
              summary: The cluster has no leader, so writes and linearizable reads wait
              do: Start nodes until a majority of the voters is running. With --database, check the database, and read the instances' logs.
