# A member whose ZooKeeper ensemble requires Kerberos. Adapt addresses, names and passwords, and run
# `matriarch doctor FILE`, which authenticates to each server. zookeeper.yml explains TLS and the other sections.
#
# Ask the administrator of your realm for one principal for the cluster:
#   kadmin: addprinc -randkey matriarch
#   kadmin: ktadd -k /etc/matriarch/matriarch.keytab matriarch
# Copy the same keytab to all members, because each ktadd changes the key. The keytab and this file must belong to the
# user that runs the agent, with mode 0600. The hosts need the realm's /etc/krb5.conf.
#
# The servers need the principal zookeeper/HOST@REALM in the Server section of their JAAS file, and this in zoo.cfg:
#   authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
#   sessionRequireClientSASLAuth=true
scope: demo                           # the name of the cluster
name: pg1                             # the name of this member; different on each host

restapi:
  listen: 10.0.0.1:8008
  connect_address: 10.0.0.1:8008
  authentication: {username: operator, password: change-me}

zookeeper:
  hosts: [zk1.example.com:2181, zk2.example.com:2181, zk3.example.com:2181]
  sasl:
    keytab: /etc/matriarch/matriarch.keytab   # the agent fetches and renews the tickets
    principal: matriarch@EXAMPLE.COM          # default: the first in the keytab
    # service: zookeeper/_HOST@EXAMPLE.COM    # the servers' principal; default: as shown, in the member's realm
    # canonical_names: true                   # _HOST comes from a reverse DNS lookup; false: the name listed in hosts
  # jaas_file: /etc/matriarch/jaas.conf       # instead of keytab and principal: use the Client section of this file
  acl: creator                                # only this principal can access the cluster's znodes

bootstrap:
  dcs:
    synchronous_mode: quorum
    postgresql: {use_pg_rewind: true}
  initdb: [data-checksums]
  pg_hba:
    - host all all 10.0.0.0/24 scram-sha-256
    - host replication replicator 10.0.0.0/24 scram-sha-256

postgresql:
  listen: 10.0.0.1:5432
  connect_address: 10.0.0.1:5432
  data_dir: /var/lib/postgresql/demo
  bin_dir: /usr/lib/postgresql/15/bin
  authentication:
    superuser: {username: postgres, password: change-me}
    replication: {username: replicator, password: change-me}
