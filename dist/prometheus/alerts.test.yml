# Each test checks a time at which an alert must be silent, and one at which it must fire.
rule_files: [alerts.yml]

tests:
  - name: Down
    interval: 1m
    input_series:
      - { series: 'up{job="sync-daemon",instance="a"}', values: 1 0x5 }
      - { series: 'up{job="other",instance="b"}', values: 0x6 }
    alert_rule_test:
      - { alertname: SyncDaemonDown, eval_time: 2m }
      - alertname: SyncDaemonDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, instance: a, job: sync-daemon }
            exp_annotations:
              summary: a cannot be scraped
              description: Check that the daemon runs, and that the scraper's token is valid.

  - name: TaskFailed
    interval: 1m
    input_series:
      - { series: 'sync_daemon_task_failed{instance="a"}', values: 0 1 }
    alert_rule_test:
      - { alertname: SyncDaemonTaskFailed, eval_time: 0m }
      - alertname: SyncDaemonTaskFailed
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: A task of a has died
              description: Save the log and restart the daemon.

  - name: Restarting
    interval: 1m
    input_series:
      - { series: 'sync_daemon_uptime_seconds{instance="a"}', values: 900 5 65 5 65 5 }
    alert_rule_test:
      - { alertname: SyncDaemonRestarting, eval_time: 4m }
      - alertname: SyncDaemonRestarting
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: a keeps restarting
              description: It has restarted 3 times in 30 minutes.

  - name: DatabaseDown
    interval: 1m
    input_series:
      - { series: 'sync_daemon_database_up{instance="a"}', values: 1 0 0 }
    alert_rule_test:
      - { alertname: SyncDaemonDatabaseDown, eval_time: 1m }
      - alertname: SyncDaemonDatabaseDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: a cannot use its database
              description: Writes are pending. `sync-daemon status` names the cause.

  - name: BusDown
    interval: 1m
    input_series:
      - { series: 'sync_daemon_bus_up{instance="a"}', values: 1 0x6 }
    alert_rule_test:
      - { alertname: SyncDaemonBusDown, eval_time: 5m }
      - alertname: SyncDaemonBusDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: a cannot use its bus
              description: Edits from other daemons arrive late, and presence does not arrive.

  - name: NoneActive
    interval: 1m
    input_series:
      - { series: 'sync_daemon_standby{job="pair",instance="a"}', values: 0x6 stale }
      - { series: 'sync_daemon_standby{job="pair",instance="b"}', values: 1x9 }
      - { series: 'sync_daemon_peer_up{job="pair",instance="b",peer="ws://edge"}', values: 0x9 }
    alert_rule_test:
      - { alertname: SyncDaemonNoneActive, eval_time: 7m }
      - { alertname: SyncDaemonPeerDown, eval_time: 7m } # a standby dials nobody
      - alertname: SyncDaemonNoneActive
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: critical, job: pair }
            exp_annotations:
              summary: All daemons of pair that can be scraped are standbys
              description: None has taken over. Their logs name the active daemon.

  - name: StoreFailed
    interval: 1m
    input_series:
      - { series: 'sync_daemon_store_failed{instance="a"}', values: 0 1 0 }
    alert_rule_test:
      - { alertname: SyncDaemonStoreFailed, eval_time: 2m }
      - alertname: SyncDaemonStoreFailed
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: a does not save edits
              description: /readyz names the cause. A full disk needs room, and other errors need a restart.

  - name: DocumentsQuarantined
    interval: 1m
    input_series:
      - { series: 'sync_daemon_documents_quarantined{instance="a"}', values: 0 2x9 }
    alert_rule_test:
      - { alertname: SyncDaemonDocumentsQuarantined, eval_time: 5m }
      - alertname: SyncDaemonDocumentsQuarantined
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: a has damaged documents
              description: No peer has repaired them. `sync-daemon status` lists them.

  - name: MeshCannotHeal
    interval: 1m
    input_series:
      - { series: 'sync_daemon_mesh_problems{instance="a"}', values: 0 2x39 }
    alert_rule_test:
      - { alertname: SyncDaemonMeshCannotHeal, eval_time: 30m }
      - alertname: SyncDaemonMeshCannotHeal
        eval_time: 31m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: The mesh of a may not heal when a member fails
              description: Some members cannot be dialed. `sync-daemon status` names them, with the cause.

  - name: DocumentsStuck
    interval: 1m
    input_series:
      - { series: 'sync_daemon_documents_stuck{instance="a"}', values: 0 1x9 }
    alert_rule_test:
      - { alertname: SyncDaemonDocumentsStuck, eval_time: 5m }
      - alertname: SyncDaemonDocumentsStuck
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: Some documents of a do not sync
              description: It or a linked daemon refuses their edits. `sync-daemon status` names them, with the cause.

  - name: DiskFilling, where little space is left
    interval: 1m
    input_series:
      - { series: 'sync_daemon_store_free_bytes{instance="a"}', values: 536870912x20 }
    alert_rule_test:
      - { alertname: SyncDaemonDiskFilling, eval_time: 14m }
      - alertname: SyncDaemonDiskFilling
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: The disk of a is filling up
              description: 512MiB are free.

  - name: DiskFilling, where a large disk loses 1 GiB a minute
    interval: 1m
    input_series:
      - { series: 'sync_daemon_store_free_bytes{instance="a"}', values: 107374182400-1073741824x80 }
      - { series: 'sync_daemon_store_free_bytes{instance="b"}', values: 107374182400-1024x80 }
    alert_rule_test:
      - { alertname: SyncDaemonDiskFilling, eval_time: 74m }
      - alertname: SyncDaemonDiskFilling
        eval_time: 80m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: The disk of a is filling up
              description: 20GiB are free.

  - name: SlowCommits
    interval: 1m
    input_series:
      - { series: 'sync_daemon_commit_duration_seconds_bucket{instance="a",le="1"}', values: 0+100x10 1090+90x20 }
      - { series: 'sync_daemon_commit_duration_seconds_bucket{instance="a",le="2.5"}', values: 0+100x31 }
      - { series: 'sync_daemon_commit_duration_seconds_bucket{instance="a",le="+Inf"}', values: 0+100x31 }
    alert_rule_test:
      - { alertname: SyncDaemonSlowCommits, eval_time: 15m }
      - alertname: SyncDaemonSlowCommits
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: The disk of a is slow
              description: More than 1% of commits take over a second.

  - name: BackupMissing, where a restart does not make it forget the backup of the tenth hour
    interval: 1h
    input_series:
      - { series: 'sync_daemon_last_backup_timestamp_seconds{job="sync",instance="a"}', values: 0x9 36000x2 0x30 }
      - { series: 'sync_daemon_last_backup_timestamp_seconds{job="sync",instance="b"}', values: 0x43 }
    alert_rule_test:
      - { alertname: SyncDaemonBackupMissing, eval_time: 35h }
      - { alertname: SyncDaemonBackupMissing, eval_time: 5h }
      - alertname: SyncDaemonBackupMissing
        eval_time: 37h
        exp_alerts:
          - exp_labels: { severity: warning, job: sync }
            exp_annotations:
              summary: No daemon of sync was backed up in 26 hours
              description: Check the job that runs `sync-daemon backup`.

  - name: PeerDown, where a changing reason does not restart the wait
    interval: 1m
    input_series:
      - { series: 'sync_daemon_peer_up{instance="a",peer="ws://b"}', values: 1 0x9 }
      - { series: 'sync_daemon_peer_down_info{instance="a",peer="ws://b",reason="closed"}', values: _ 1 1 stale }
      - { series: 'sync_daemon_peer_down_info{instance="a",peer="ws://b",reason="Connection refused"}', values: _ _ _ 1x7 }
    alert_rule_test:
      - { alertname: SyncDaemonPeerDown, eval_time: 5m }
      - alertname: SyncDaemonPeerDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, peer: "ws://b" }
            exp_annotations:
              summary: a cannot reach ws://b
              description: Connection refused

  - name: PeerLagging, where a peer that is down has its own alert
    interval: 1m
    input_series:
      - { series: 'sync_daemon_peer_lag_seconds{instance="a",peer="b"}', values: 0+60x10 }
      - { series: 'sync_daemon_peer_lag_seconds{instance="a",peer="ws://c"}', values: 0+60x10 }
      - { series: 'sync_daemon_peer_up{instance="a",peer="ws://c"}', values: 0x10 }
    alert_rule_test:
      - { alertname: SyncDaemonPeerLagging, eval_time: 6m }
      - alertname: SyncDaemonPeerLagging
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, peer: b }
            exp_annotations:
              summary: b is behind a
              description: The oldest edit that it has not confirmed is 7m 0s old.

  - name: ClockSkew
    interval: 1m
    input_series:
      - { series: 'sync_daemon_authors_held_back{instance="a"}', values: 1x20 }
    alert_rule_test:
      - { alertname: SyncDaemonClockSkew, eval_time: 14m }
      - alertname: SyncDaemonClockSkew
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: a holds back edits from the future
              description: Its clock is behind, or that of a writer is ahead. `sync-daemon status` lists the edits.

  - name: CertificateExpiring
    interval: 1m
    input_series:
      - { series: 'sync_daemon_certificate_expiry_timestamp_seconds{instance="a"}', values: 1209900x10 }
    alert_rule_test:
      - { alertname: SyncDaemonCertificateExpiring, eval_time: 4m }
      - alertname: SyncDaemonCertificateExpiring
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: The certificate of a expires in less than 14 days
              description: Renew it, and send the daemon SIGHUP.

  - name: ReloadFailed
    interval: 1m
    input_series:
      - { series: 'sync_daemon_reload_failed{instance="a"}', values: 1x6 0 }
    alert_rule_test:
      - { alertname: SyncDaemonReloadFailed, eval_time: 7m }
      - alertname: SyncDaemonReloadFailed
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: a could not reload its configuration
              description: It runs with the old one, and its next start may fail. The log names the error.

  - name: IdentityProviderFailing, where a single failure is not reported
    interval: 1m
    input_series:
      - { series: 'sync_daemon_identity_failures_total{instance="a",source="jwks"}', values: 0+1x20 }
      - { series: 'sync_daemon_identity_failures_total{instance="a",source="auth_url"}', values: 0 1x19 }
    alert_rule_test:
      - { alertname: SyncDaemonIdentityProviderFailing, eval_time: 10m }
      - alertname: SyncDaemonIdentityProviderFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: critical, instance: a, source: jwks }
            exp_annotations:
              summary: Requests of a to its jwks fail
              description: Users may be unable to connect. The log names the error.

  - name: WebhookBehind, where a short backlog is normal
    interval: 1m
    input_series:
      - { series: 'sync_daemon_webhook_backlog_age_seconds{instance="a",endpoint="https://down/"}', values: 0+60x20 }
      - { series: 'sync_daemon_webhook_backlog_age_seconds{instance="a",endpoint="https://busy/"}', values: 10x20 }
    alert_rule_test:
      - { alertname: SyncDaemonWebhookBehind, eval_time: 15m }
      - alertname: SyncDaemonWebhookBehind
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, endpoint: "https://down/" }
            exp_annotations:
              summary: a has undelivered changes for https://down/
              description: The oldest has waited for 16m 0s. The log names the cause.

  - name: LimitHit
    interval: 1m
    input_series:
      - { series: 'sync_daemon_limits_hit_total{instance="a",limit="connections"}', values: 0+1x20 }
    alert_rule_test:
      - { alertname: SyncDaemonLimitHit, eval_time: 15m }
      - alertname: SyncDaemonLimitHit
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, limit: connections }
            exp_annotations:
              summary: a keeps hitting the limit connections
              description: Find the client in the log, or raise the limit.

  - name: ManyRefusals, where a few expired tokens are normal
    interval: 1m
    input_series:
      - { series: 'sync_daemon_refusals_total{instance="a",cause="origin"}', values: 0+600x20 }
      - { series: 'sync_daemon_refusals_total{instance="a",cause="token"}', values: 0+10x20 }
    alert_rule_test:
      - { alertname: SyncDaemonManyRefusals, eval_time: 15m }
      - alertname: SyncDaemonManyRefusals
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, cause: origin }
            exp_annotations:
              summary: a refuses many clients because of their origin
              description: The log has their addresses.

  - name: EditsWithheld
    interval: 1m
    input_series:
      - { series: 'sync_daemon_refusals_total{instance="a",cause="author"}', values: 0+2x30 }
      - { series: 'sync_daemon_refusals_total{instance="b",cause="author"}', values: 0 5x29 }
    alert_rule_test:
      - { alertname: SyncDaemonEditsWithheld, eval_time: 10m }
      - alertname: SyncDaemonEditsWithheld
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, cause: author }
            exp_annotations:
              summary: a keeps refusing edits under the ids of other users
              description: The status names the documents. After a restore with --strict-authors, run the daemon with --allow-relay.
