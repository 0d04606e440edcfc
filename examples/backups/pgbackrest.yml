# The parts of a member's configuration file for using pgBackRest. Tested with pgBackRest 2.55 and PostgreSQL 18.
#
# Install pgbackrest.conf on each host. When the cluster is running, create the repository once, as PostgreSQL's user:
#   pgbackrest --stanza=demo stanza-create

bootstrap:
  dcs:
    # In an existing cluster, add this section with `matriarch edit-config`. The times are in UTC.
    backup:
      run_on: standby
      jobs:
        full: {schedule: '0 3 * * 0', command: 'pgbackrest --stanza=demo --type=full backup'}
        incremental: {schedule: '0 3 * * 1-6', command: 'pgbackrest --stanza=demo --type=incr backup'}
        restore-test: {schedule: '0 6 * * *', rehearsal: true}
  # method: pgbackrest                          # only to create a new cluster from a backup
  pgbackrest:
    # Without --type and --target, recovery replays all WAL.
    command: pgbackrest --stanza=demo --delta --type=time --target='2026-01-31 10:00:00+00' --target-action=promote restore
    no_params: true
    keep_existing_recovery_conf: true           # pgBackRest writes the recovery settings
    # For `matriarch restore` and `matriarch backup rehearse`, which recover beside the running cluster and never use `command`:
    staging_command: >-
      pgbackrest --stanza=demo --pg1-path={datadir} --tablespace-map-all={tablespaces} --reset-link-map
      --type={type} --target={target} --target-timeline={timeline} --set={backup} restore

postgresql:
  # New standbys are restored from the backup, which avoids load on the primary. Without a backup, pg_basebackup is used.
  create_replica_methods: [pgbackrest, basebackup]
  pgbackrest:
    command: pgbackrest --stanza=demo --delta restore
    keep_data: true                             # only files that differ are restored
    no_params: true
    no_leader: true                             # allows restoring the cluster from the backup if all members are lost
  recovery_conf:
    restore_command: pgbackrest --stanza=demo archive-get %f "%p"
  parameters:
    archive_mode: 'on'
    archive_timeout: 300s                       # limits what is lost if all members are lost
    archive_command: pgbackrest --stanza=demo archive-push %p
