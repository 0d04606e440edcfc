# What the members of compose.yaml have in common. The image's matriarch.yml has the directories and the ports.
scope: demo

zookeeper:
  hosts: ['zookeeper:2181']

postgresql:
  parameters:
    unix_socket_directories: /tmp # the root is read-only
  authentication:
    superuser:
      username: postgres
    replication:
      username: replicator

bootstrap:
  dcs:                        # for a new cluster; change it later with `matriarch edit-config`
    synchronous_mode: quorum  # a failover loses no commit
    failsafe_mode: true       # the primary keeps running while the only ZooKeeper server restarts
    postgresql:
      use_pg_rewind: true
