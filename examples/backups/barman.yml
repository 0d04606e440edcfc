# The parts of a member's configuration file for using Barman. Tested with Barman 3.4. In this example, Barman runs on the
# member's host as the agent's user. It streams WAL like a standby, and also receives it from archive_command. Both are
# needed: the stream has the newest WAL, but it lacks the history files of timeline numbers that were skipped. Without those
# files, a recovery does not find the latest timeline.
#
# /etc/barman.d/demo.conf lists all members, so that Barman follows the leader:
#   [demo]
#   description = demo
#   conninfo = host=pg1,pg2,pg3 user=postgres dbname=postgres target_session_attrs=read-write connect_timeout=3 keepalives_idle=2 keepalives_interval=1
#   streaming_conninfo = host=pg1,pg2,pg3 user=replicator dbname=postgres target_session_attrs=read-write connect_timeout=3 keepalives_idle=2 keepalives_interval=1
#   backup_method = postgres
#   archiver = on
#   streaming_archiver = on
#   slot_name = barman
#   path_prefix = /usr/lib/postgresql/15/bin
# Then, once for the cluster:  barman cron;  barman switch-wal --archive demo;  barman backup --wait demo
#
# If Barman runs on a separate host named `backup`, each side needs SSH access to the other, and the commands become:
#   ssh barman@backup barman recover --remote-ssh-command "'ssh postgres@pg1'" --get-wal demo latest /var/lib/postgresql/demo
#   barman-wal-archive -U barman backup demo %p
#   barman-wal-restore --partial -U barman backup demo %f %p
# Alternatively, keep the `patroni_barman recover` command and its settings from your Patroni configuration.

bootstrap:
  dcs:
    slots:
      barman: {type: physical}                  # every leader has Barman's slot, so that no WAL is missing after a failover
  # Only for bootstrapping from a backup of another cluster, here `old`. Without a target, recovery replays all WAL.
  # Barman must have archived the WAL up to the target:  barman switch-wal --archive old
  method: barman
  barman:
    command: barman recover --target-time '2026-01-31 10:00:00+00' --target-action promote old latest /var/lib/postgresql/demo
    no_params: true
    keep_existing_recovery_conf: true           # Barman writes the recovery settings
  # For `matriarch restore` and `matriarch backup rehearse`, which recover beside the running cluster. This is a section of its
  # own, so that they get WAL with the restore_command below: the one that `barman recover --get-wal` writes requires sudo.
  # Barman refuses if its latest backup ends after the target time: then replace `latest` with {backup}, and specify the backup.
  # For each tablespace, add:  --tablespace NAME:{tablespaces}/NAME
  barman_staging:
    staging_command: barman recover --get-wal --target-{type}={target} demo latest {datadir}

postgresql:
  # New standbys are restored from the backup, which avoids load on the primary. Without a backup, pg_basebackup is used.
  create_replica_methods: [barman, basebackup]
  barman:
    command: barman recover --get-wal demo latest /var/lib/postgresql/demo
    no_params: true
    no_leader: true                             # allows restoring the cluster from the backup if all members are lost
  recovery_conf:
    restore_command: barman get-wal --partial demo %f > "%p"
  parameters:
    archive_mode: 'on'
    # The directory is the incoming_wals_directory of `barman show-server demo`. Unlike cp, rsync gives a file its name only when
    # it is complete, so `barman cron` cannot take a part of it.
    archive_command: test ! -f /var/lib/barman/demo/incoming/%f && rsync --fsync %p /var/lib/barman/demo/incoming/%f
