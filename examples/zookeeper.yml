# A member that uses ZooKeeper, for production. Adapt addresses, names and passwords, and run `matriarch validate FILE`.
# The file contains passwords: it must belong to the user that runs the agent, with mode 0600.
#
# Settings for TLS in each server's zoo.cfg (ZooKeeper 3.8, which accepts PEM files):
#   secureClientPort=2281
#   serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
#   ssl.keyStore.location=/etc/zookeeper/server.pem       (key and certificate in one file)
#   ssl.trustStore.location=/etc/zookeeper/ca.pem
# Debian 12's package also needs two more JAR files on its class path:
#   CLASSPATH=...:/usr/share/java/netty-codec.jar:/usr/share/java/netty-resolver.jar
# The servers must allow the command `srvr`, as they do by default: members use it to find the ensemble's leader.
scope: demo                           # the name of the cluster
name: pg1                             # the name of this member; different on each host

restapi:
  listen: 0.0.0.0:8008
  connect_address: 10.0.0.1:8008      # the address for other members and load balancers
  authentication:                     # required for requests that change something
    username: operator
    password: change-me
  # certfile: /etc/matriarch/server.crt
  # keyfile: /etc/matriarch/server.key
  # cafile: /etc/matriarch/ca.crt
  # verify_client: optional

zookeeper:
  # The ensemble's secureClientPort on each server (Netty connection factory). List all servers, not a load
  # balancer, because the agent finds the ensemble's leader and prefers it. A reload applies changes to this list and
  # to all TLS settings without losing the session.
  hosts: [10.0.0.11:2281, 10.0.0.12:2281, 10.0.0.13:2281]

  # TLS. Certificate files are PEM; renew them in place.
  use_ssl: true
  cacert: /etc/matriarch/zookeeper-ca.pem     # the CA of the servers' certificates
  cert: /etc/matriarch/pg1.crt                # this member's certificate, for servers with ssl.clientAuth=need (their default)
  key: /etc/matriarch/pg1.key                 # mode 0600, owned by the user that runs the agent
  # key_password: change-me                   # for an encrypted key
  # verify: true                              # false accepts any certificate; for experiments only
  verify_hostname: true                       # also check the server's name or address in its certificate;
                                              # with cacert, Patroni does not check it

  # Access to the znodes. With `acl: creator`, either the certificate or the password is sufficient. All members write
  # the same keys, so they must share an identity. If each member has its own certificate, use the password or set_acls.
  auth_data:
    digest: 'matriarch:change-me'             # sent on each connection
  acl: creator                                # only clients with these credentials can access the znodes
  # set_acls:                                 # Patroni's alternative to acl
  #   'CN=pg1,O=Example': [ALL]               # a certificate's subject (scheme x509)
  #   'digest:matriarch:KJz8n...=': [ALL]

  # The servers' tickTime in milliseconds; set it if ttl is short. The servers grant sessions of 2 to 20 ticks.
  # tick_time: 500
  # connect_timeout: 1                        # seconds for a connection to a server, including the TLS handshake

bootstrap:
  dcs:                                # initial dynamic configuration; change it later with `matriarch edit-config`
    ttl: 30                           # the lease in seconds; at least 2, if the ensemble's tickTime allows it
    loop_wait: 10                     # the longest interval between checks; events are handled immediately
    retry_timeout: 10                 # loop_wait + 2 * retry_timeout <= ttl
    synchronous_mode: quorum          # commits wait for a standby, so a failover loses none; false: asynchronous
    postgresql:
      use_pg_rewind: true
      parameters:
        max_connections: 200
  initdb:
    - encoding: UTF8
    - data-checksums
  pg_hba:
    - local all all scram-sha-256
    - host all all 10.0.0.0/24 scram-sha-256
    - host replication replicator 10.0.0.0/24 scram-sha-256

postgresql:
  listen: 0.0.0.0:5432
  connect_address: 10.0.0.1:5432
  data_dir: /var/lib/postgresql/demo
  bin_dir: /usr/lib/postgresql/15/bin
  pgpass: /var/lib/postgresql/.pgpass-matriarch
  authentication:
    superuser:
      username: postgres
      password: change-me
    replication:
      username: replicator
      password: change-me
    rewind:
      username: rewinder
      password: change-me
  parameters:
    shared_buffers: 2GB
  # callbacks:                        # arguments: action role scope; standard input: the event as JSON
  #   on_role_change: /usr/local/bin/on-role-change
  #   timeout: 5min                   # a script that runs longer is terminated
  #   newer_event_waits: 10s          # how long a new event waits before a running script is terminated
  #   retries: 0                      # how often to retry after a nonzero exit status

tags: {}
