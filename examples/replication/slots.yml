# Replication slots for clients that are not members, such as backup tools, logical subscribers or a second site.
#
# Guarantee: the slot is copied to the standbys, so that its client can continue on the next leader. A logical client
#            skips no change in a switchover. In a failover, that holds only with PostgreSQL 17 or later, and with either
#            a synchronous mode or `manage_synchronized_standby_slots: true`. See docs/tasks/logical-replication.md.
# Trade-off: while its client is down, a slot retains WAL on the primary and on every standby. `matriarch list` and the
#            log warn a day before a disk is full. To limit the WAL that each slot retains, set `max_slot_wal_keep_size`
#            in `postgresql.parameters`. Beyond that limit PostgreSQL removes the WAL, and the client must start over.
#
#   matriarch edit-config -c FILE --apply examples/replication/slots.yml
slots:
  backup:
    type: physical # for pg_receivewal, Barman, or `primary_slot_name` of a standby cluster
  audit:
    type: logical
    database: shop
    plugin: pgoutput
    # cluster_type: primary # do not keep this slot while the cluster is a standby cluster
postgresql:
  parameters:
    wal_level: logical # only for logical slots; requires a restart of PostgreSQL
