# The parts of a member's configuration file for using pgBackRest. Tested with pgBackRest 2.45.
#
# On each host, /etc/pgbackrest.conf specifies this member's data directory and the shared repository:
#   [global]
#   repo1-path=/backup
#   [demo]
#   pg1-path=/var/lib/postgresql/demo
# Then, once for the cluster:  pgbackrest --stanza=demo stanza-create  and  pgbackrest --stanza=demo backup

bootstrap:
  # Only for bootstrapping from a backup. Without --type and --target, recovery replays all WAL.
  method: pgbackrest
  pgbackrest:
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
    archive_command: pgbackrest --stanza=demo archive-push %p
