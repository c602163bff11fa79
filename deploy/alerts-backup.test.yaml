# These tests cover days. With the interval of alerts.test.yaml, `promtool test rules` would be very slow.
rule_files: [alerts.yaml]
evaluation_interval: 1h
tests:
  # The node saved a snapshot on day 0 and was restarted on day 1; the timer has failed since.
  - interval: 1h
    input_series:
      - { series: 'sealog_snapshot_saved_timestamp_seconds{job="sealog",node="n1"}', values: 3600x24 0x216 }
    alert_rule_test:
      - { eval_time: 36h, alertname: SealogBackupOld }
      - eval_time: 240h
        alertname: SealogBackupOld
        exp_alerts:
          - exp_labels: { severity: warning, job: sealog }
            exp_annotations:
              summary: No snapshot was saved for two days
              do: Check the timer that saves the snapshots.
  # No backup timer has been set up. The alert must not fire on the first day.
  - interval: 1h
    input_series:
      - { series: 'sealog_snapshot_saved_timestamp_seconds{job="sealog",node="n1"}', values: 0x72 }
    alert_rule_test:
      - { eval_time: 24h, alertname: SealogBackupOld }
      - eval_time: 60h
        alertname: SealogBackupOld
        exp_alerts:
          - exp_labels: { severity: warning, job: sealog }
            exp_annotations:
              summary: No snapshot was saved for two days
              do: Check the timer that saves the snapshots.
