# The parts of a member's configuration file for the built-in WAL archive. Only wal_archive.directory is required.

wal_archive:
  directory: /mnt/wal                           # shared by all members; must exist and be writable by PostgreSQL's user
  # compression: zstd                           # of WAL and backups: zstd or none
  # compression_level: 1                        # 1 to 19
  # encryption_key_file: /var/lib/postgresql/archive.key     # encrypts WAL and backups; 64 hex digits from `openssl rand -hex 32`
  # timeout: 60                                 # seconds per file. A standby cannot be promoted while it waits for the archive
  # fetch_ahead: 8                              # the number of WAL segments to prefetch during recovery
  # backup_directory: /mnt/base                 # a separate directory for base backups
  # backup_max_rate: 100M                       # per second; limits reading from the member that is backed up
  # An external tool can store the WAL instead of `directory`. Base backups then need a backup_directory:
  # push_command: rclone copyto --immutable %p s3:wal/demo/%f
  # fetch_command: rclone copyto s3:wal/demo/%f %p

bootstrap:
  dcs:
    backup:                                     # in a running cluster: matriarch edit-config -s backup.schedule='0 3 * * *'
      schedule: '0 3 * * *'                     # minute, hour, day, month, day of the week, in UTC
      keep: 7
      keep_for: 14d                             # point-in-time recovery (PITR) remains possible for this period
  # Only for bootstrapping from a backup:
  # method: wal_archive
  # wal_archive:
  #   scope: shop                               # the cluster that wrote the archive; default: this cluster's name
  #   recovery_target_time: '2026-01-31 10:00:00+00'    # or _lsn, _xid, _name; default: replay all WAL
  #   recovery_target_inclusive: false
  #   backup: 20260131T030000Z                  # default: the latest backup before the target
  #   tablespace_mapping: {/disk2/shop: /disk5/shop}

postgresql:
  create_replica_methods: [wal_archive, basebackup]     # new standbys are restored from the archive if possible
