# A standby cluster replicates from a source cluster, for example as a disaster recovery site. No member accepts writes.
#
# Guarantee: it has the source cluster's data, with a short replication lag. If the source site is lost, the commits that
#            had not yet been replicated are lost too.
# Requires:  the source cluster's superuser and replication role, with their passwords, in `authentication` on every member.
#            The source cluster must admit these hosts: `host replication replicator <network> scram-sha-256`.
#
# For a new standby cluster, put this section under `bootstrap.dcs` in each member's configuration file. To convert an
# existing cluster that holds a copy of the same data, run `matriarch demote-cluster`. After `matriarch promote-cluster`,
# it accepts writes again. docs/tasks/sites.md explains how to swap the sites, and how to make them partners.
standby_cluster:
  host: 10.1.0.1,10.1.0.2,10.1.0.3 # all servers of the source cluster; the standby leader streams from the primary
  port: 5432
  # A permanent slot in the source cluster (define `slots: {site_b: {type: physical}}` there). It retains the WAL that this
  # cluster still needs, however long the sites are disconnected.
  # primary_slot_name: site_b
  # Fetch WAL from an archive, instead of streaming or in addition to it.
  # restore_command: cp /mnt/archive/%f %p
  # archive_cleanup_command: pg_archivecleanup /mnt/archive %r
  # The replay delay applies only to the standby leader.
  # recovery_min_apply_delay: 1h
  # How the first member takes its base backup of the source cluster; pg_basebackup by default.
  # create_replica_methods: [pgbackrest, basebackup]
