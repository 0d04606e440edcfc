# Alerting rules for Prometheus. docs/tasks/monitoring.md explains how to install them.
# A cluster is identified by its job and its scope. Members that run Patroni have only the metrics that begin with patroni_.
groups:
  - name: matriarch
    interval: 5s
    rules:
      - alert: MatriarchNoLeader
        expr: >-
          max by (job, scope) (matriarch_holds_lease) == 0
          unless on (job, scope) (patroni_primary + patroni_standby_leader > 0 unless matriarch_holds_lease)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.scope }} has no leader"
          description: Run matriarch explain --all to see why no member is being promoted.

      - alert: MatriarchNoReplicaStreams
        expr: >-
          max by (job, scope) (matriarch_holds_lease) == 1
          unless on (job, scope) (patroni_postgres_streaming == 1 unless matriarch_holds_lease == 1)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No standby of {{ $labels.scope }} is streaming"
          description: Check the PostgreSQL log on the standbys.

      - alert: MatriarchLeaseAtRisk
        expr: matriarch_holds_lease == 1 and matriarch_store_answers == 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "The store does not respond to {{ $labels.name }}, the leader of {{ $labels.scope }}"
          description: Unless failsafe mode is on, the primary is stopped before its lease expires.

      # A refusal is reported for a minute after the last refused request.
      - alert: MatriarchStoreUnusable
        expr: max by (job, scope) (patroni_failsafe_mode_is_active == 1 or matriarch_store_refuses == 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.scope }} runs in failsafe mode, or the store refuses its requests"
          description: A failover may be impossible. Run matriarch list to see the cause.

      - alert: MatriarchStalled
        expr: matriarch_stalled == 1
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.name }} of {{ $labels.scope }} is stalled"
          description: Run matriarch list to see the cause, and why a stalled leader is not replaced.

      - alert: MatriarchAgentDown
        expr: up{job=~"matriarch.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The agent at {{ $labels.instance }} is unreachable"
          description: Start the agent, and read its log.

      - alert: MatriarchPostgresDown
        expr: patroni_postgres_running == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "PostgreSQL is down on {{ $labels.name }} of {{ $labels.scope }}"
          description: Run matriarch explain to see why.

      - alert: MatriarchReplicaLags
        expr: (max by (job, scope) (patroni_xlog_location) - on (job, scope) group_right () (patroni_xlog_replayed_location > 0)) > 256 * 2^20
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} of {{ $labels.scope }} has a replication lag of {{ $value | humanize1024 }}B"
          description: Check the standby's disks, and look for queries that block WAL replay.

      - alert: MatriarchSlotHoldsWAL
        expr: matriarch_slot_wal_bytes > 4096 * 2^20
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Replication slot {{ $labels.slot }} retains {{ $value | humanize1024 }}B of WAL on {{ $labels.name }}"
          description: Start the slot's client, or drop the slot.

      # PostgreSQL completes a WAL file after archive_timeout at the latest, unless nothing was written.
      - alert: MatriarchArchiveLate
        expr: matriarch_wal_waiting_seconds > 60
        labels: {severity: warning}
        annotations:
          summary: "WAL of {{ $labels.scope }} has awaited archiving for {{ $value | humanizeDuration }}"
          description: A restore would lose more than archive_timeout allows. Run matriarch list, and read PostgreSQL's log.

      - alert: MatriarchArchiveBehind
        expr: (matriarch_wal_waiting_files > 10 or matriarch_archive_readable == 0) and matriarch_holds_lease == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The WAL archive of {{ $labels.scope }} is lagging or unreadable"
          description: Run matriarch list to see what is waiting.

      - alert: MatriarchArchiveIncomplete
        expr: matriarch_archive_missing_files > 0 or matriarch_archive_unconfirmed_files > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A WAL file of {{ $labels.scope }} is missing from the archive, or may be torn"
          description: Run matriarch list to see the file and the remedy.

      - alert: MatriarchNoRecentBackup
        expr: time() - max by (job, scope) (matriarch_last_backup_seconds) > 2 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.scope }} has not been backed up for more than two days"
          description: Run matriarch explain --rule backup to see whether a backup has failed.

      - alert: MatriarchBackupJobFails
        expr: max by (job, scope, backup) (matriarch_backup_job_failures) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The backup job {{ $labels.backup }} of {{ $labels.scope }} is failing"
          description: Run matriarch list to see the member and the error.

      - alert: MatriarchLongPause
        expr: max by (job, scope) (patroni_is_paused) == 1
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.scope }} has been paused for hours"
          description: Automatic failover is disabled until you run matriarch resume.

      - alert: MatriarchPartnerSite
        expr: matriarch_partner_healthy == 0 or matriarch_partner_at_risk_seconds > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The standby site of {{ $labels.scope }} does not follow the primary site, or lags behind it"
          description: Run matriarch list at both sites to see the details.

      - alert: MatriarchCertificateEnds
        expr: matriarch_certificate_end_seconds - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Certificate {{ $labels.path }} on {{ $labels.name }} expires within 14 days"
          description: Replace the file with a renewed certificate.

      - alert: MatriarchConfigurationNotInEffect
        expr: patroni_pending_restart == 1 or matriarch_configuration_warnings > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} of {{ $labels.scope }} has a pending restart or configuration warnings"
          description: Run matriarch list to see the details.

  # The members of such a cluster are not scraped, so no other alert fires.
  - name: matriarch-discovery
    interval: 1m
    rules:
      - alert: MatriarchNotDiscovered
        expr: >-
          group by (job, scope) (last_over_time(up{job=~"matriarch.*", scope!=""}[1d:5m]))
          unless on (job, scope) up
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus no longer finds any member of {{ $labels.scope }}"
          description: Check the agents at the addresses in http_sd_configs, and read Prometheus's log.
