# The primary acknowledges commits without waiting for a standby.
#
# Guarantee: a failover loses only the commits that the new leader had not yet received.
# Trade-off: none for commit latency or availability.
#
#   matriarch edit-config -c FILE --apply examples/replication/asynchronous.yml
synchronous_mode: false
maximum_lag_on_failover: 1048576 # a standby whose replication lag exceeds this many bytes cannot be promoted
