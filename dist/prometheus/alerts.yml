# Alerting rules for sync-daemon. The first rule expects the scrape job to be named sync-daemon.
# To test them: promtool test rules alerts.test.yml
groups:
  - name: sync-daemon
    rules:
      - alert: SyncDaemonDown
        expr: up{job="sync-daemon"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: Check that the daemon runs, and that the scraper's token is valid.

      - alert: SyncDaemonTaskFailed
        expr: sync_daemon_task_failed == 1
        labels: { severity: critical }
        annotations:
          summary: "A task of {{ $labels.instance }} has died"
          description: Save the log and restart the daemon.

      - alert: SyncDaemonRestarting
        expr: resets(sync_daemon_uptime_seconds[30m]) >= 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps restarting"
          description: It has restarted {{ $value }} times in 30 minutes.

      - alert: SyncDaemonStoreFailed
        expr: sync_daemon_store_failed == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not save edits"
          description: /readyz names the cause. A full disk needs room, and other errors need a restart.

      - alert: SyncDaemonDatabaseDown
        expr: sync_daemon_database_up == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot use its database"
          description: Writes are pending. `sync-daemon status` names the cause.

      - alert: SyncDaemonBusDown
        expr: sync_daemon_bus_up == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot use its bus"
          description: Edits from other daemons arrive late, and presence does not arrive.

      # This expects a job for each database.
      - alert: SyncDaemonNoneActive
        expr: min by (job) (sync_daemon_standby) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "All daemons of {{ $labels.job }} that can be scraped are standbys"
          description: None has taken over. Their logs name the active daemon.

      - alert: SyncDaemonDocumentsQuarantined
        expr: sync_daemon_documents_quarantined > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has damaged documents"
          description: No peer has repaired them. `sync-daemon status` lists them.

      # Less than 1 GiB is free, or the disk will be full within a day at the rate of the last six hours. The
      # prediction waits for an hour of data.
      - alert: SyncDaemonDiskFilling
        expr: >
          sync_daemon_store_free_bytes < 2 ^ 30
          or (
            sync_daemon_store_free_bytes
            and predict_linear(sync_daemon_store_free_bytes[6h], 86400) < 0
            and sync_daemon_store_free_bytes offset 1h
          )
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is filling up"
          description: "{{ $value | humanize1024 }}B are free."

      - alert: SyncDaemonSlowCommits
        expr: histogram_quantile(0.99, rate(sync_daemon_commit_duration_seconds_bucket[5m])) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          description: More than 1% of commits take over a second.

      # One backup covers a cluster. The metric is 0 after a restart, so the rule looks back, and it waits
      # until the cluster is older than the period.
      - alert: SyncDaemonBackupMissing
        expr: >
          time() - max by (job) (max_over_time(sync_daemon_last_backup_timestamp_seconds[26h])) > 26 * 3600
          and count by (job) (sync_daemon_last_backup_timestamp_seconds offset 26h)
        labels: { severity: warning }
        annotations:
          summary: "No daemon of {{ $labels.job }} was backed up in 26 hours"
          description: Check the job that runs `sync-daemon backup`.

      - alert: SyncDaemonPeerDown
        expr: sync_daemon_peer_up == 0 unless on (instance) sync_daemon_standby == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.peer }}"
          description: >-
            {{ with printf "sync_daemon_peer_down_info{instance=%q,peer=%q}" $labels.instance $labels.peer | query -}}
            {{ . | first | label "reason" }}
            {{- end }}

      - alert: SyncDaemonPeerLagging
        expr: sync_daemon_peer_lag_seconds > 60 unless sync_daemon_peer_up == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} is behind {{ $labels.instance }}"
          description: The oldest edit that it has not confirmed is {{ $value | humanizeDuration }} old.

      - alert: SyncDaemonMeshCannotHeal
        expr: sync_daemon_mesh_problems > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The mesh of {{ $labels.instance }} may not heal when a member fails"
          description: Some members cannot be dialed. `sync-daemon status` names them, with the cause.

      - alert: SyncDaemonDocumentsStuck
        expr: sync_daemon_documents_stuck > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Some documents of {{ $labels.instance }} do not sync"
          description: It or a linked daemon refuses their edits. `sync-daemon status` names them, with the cause.

      - alert: SyncDaemonWebhookBehind
        expr: sync_daemon_webhook_backlog_age_seconds > 15 * 60
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has undelivered changes for {{ $labels.endpoint }}"
          description: The oldest has waited for {{ $value | humanizeDuration }}. The log names the cause.

      - alert: SyncDaemonClockSkew
        expr: sync_daemon_authors_held_back > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} holds back edits from the future"
          description: Its clock is behind, or that of a writer is ahead. `sync-daemon status` lists the edits.

      - alert: SyncDaemonCertificateExpiring
        expr: sync_daemon_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in less than 14 days"
          description: Renew it, and send the daemon SIGHUP.

      - alert: SyncDaemonReloadFailed
        expr: sync_daemon_reload_failed == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} could not reload its configuration"
          description: It runs with the old one, and its next start may fail. The log names the error.

      - alert: SyncDaemonIdentityProviderFailing
        expr: rate(sync_daemon_identity_failures_total[5m]) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "Requests of {{ $labels.instance }} to its {{ $labels.source }} fail"
          description: Users may be unable to connect. The log names the error.

      - alert: SyncDaemonLimitHit
        expr: rate(sync_daemon_limits_hit_total[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps hitting the limit {{ $labels.limit }}"
          description: Find the client in the log, or raise the limit.

      - alert: SyncDaemonEditsWithheld
        expr: increase(sync_daemon_refusals_total{cause="author"}[10m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps refusing edits under the ids of other users"
          description: The status names the documents. After a restore with --strict-authors, run the daemon with --allow-relay.

      - alert: SyncDaemonManyRefusals
        expr: rate(sync_daemon_refusals_total[5m]) > 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses many clients because of their {{ $labels.cause }}"
          description: The log has their addresses.
