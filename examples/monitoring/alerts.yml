# Alerts for Prometheus. docs/monitoring.md says how to add them.
groups:
  - name: matriarch
    interval: 5s
    rules:
      - alert: MatriarchNoLeader
        expr: max by (scope) (matriarch_holds_lease) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.scope }} has no leader"
          description: matriarch explain --all says why each member waits.

      - alert: MatriarchNoReplicaStreams
        expr: max by (scope) (matriarch_holds_lease) == 1 unless on (scope) (patroni_postgres_streaming == 1 and matriarch_holds_lease == 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No replica of {{ $labels.scope }} streams"
          description: PostgreSQL's log on the replicas says why.

      - alert: MatriarchLeaseAtRisk
        expr: matriarch_holds_lease == 1 and matriarch_store_answers == 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "The store does not answer {{ $labels.name }}, the leader of {{ $labels.scope }}"
          description: Except in failsafe mode, the primary stops when its lease ends.

      - alert: MatriarchStalled
        expr: matriarch_stalled == 1
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.name }} of {{ $labels.scope }} is stalled"
          description: matriarch list shows the reason, and why a stalled leader is not replaced.

      - alert: MatriarchAgentDown
        expr: up{job="matriarch"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The agent at {{ $labels.instance }} does not answer"
          description: Start it, and read its log.

      - alert: MatriarchPostgresDown
        expr: patroni_postgres_running == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "PostgreSQL does not run on {{ $labels.name }} of {{ $labels.scope }}"
          description: matriarch explain says why.

      - alert: MatriarchReplicaLags
        expr: (max by (scope) (patroni_xlog_location) - on (scope) group_right () (patroni_xlog_replayed_location > 0)) > 256 * 2^20
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} of {{ $labels.scope }} is {{ $value | humanize1024 }}B behind"
          description: Look at its disks, and for queries that hold up replay.

      - alert: MatriarchSlotHoldsWAL
        expr: matriarch_slot_wal_bytes > 4096 * 2^20
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The slot {{ $labels.slot }} keeps {{ $value | humanize1024 }}B of WAL on {{ $labels.name }}"
          description: Start its client, or drop the slot.

      - alert: MatriarchArchiveBehind
        expr: (matriarch_wal_waiting_files > 10 or matriarch_archive_missing_files > 0 or matriarch_archive_readable == 0) and matriarch_holds_lease == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The WAL archive of {{ $labels.scope }} is behind"
          description: matriarch list says what is missing.

      - alert: MatriarchNoRecentBackup
        expr: time() - max by (scope) (matriarch_last_backup_seconds) > 2 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.scope }} has no backup of the last two days"
          description: matriarch explain --rule backup says whether one has failed.

      - alert: MatriarchLongPause
        expr: max by (scope) (patroni_is_paused) == 1
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.scope }} has been paused for hours"
          description: There is no failover until you run matriarch resume.

      - alert: MatriarchCertificateEnds
        expr: matriarch_certificate_end_seconds - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.path }} on {{ $labels.name }} ends within 14 days"
          description: Renew it in place.

      - alert: MatriarchConfigurationNotInEffect
        expr: patroni_pending_restart == 1 or matriarch_configuration_warnings > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} of {{ $labels.scope }} needs a restart, or complains of its configuration"
          description: matriarch list says what.
