# A member that uses etcd, for production. Adapt addresses, names and passwords. `matriarch validate FILE` checks it.
# The file contains passwords: it must belong to the user that runs the agent, with mode 0600.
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

# docs/tasks/etcd.md lists the recommended etcd releases. Older releases can expire a lease too early.
etcd3:
  # The members of the etcd cluster; members that join later are found automatically.
  hosts: [10.0.0.11:2379, 10.0.0.12:2379, 10.0.0.13:2379]
  # Or a domain with SRV records (_etcd-client-ssl._tcp.example.org):
  # srv: example.org
  protocol: https
  cacert: /etc/matriarch/etcd-ca.crt  # the CA of the servers' certificates, which must contain the addresses above
  # If the servers require a client certificate (client-cert-auth). Its subject must not have a common name (CN),
  # because etcd's gateway rejects such certificates when authentication is enabled.
  cert: /etc/matriarch/etcd-client.crt
  key: /etc/matriarch/etcd-client.key
  # An etcd user whose role can read and write all keys under the cluster's prefix:
  #   etcdctl role add matriarch
  #   etcdctl role grant-permission matriarch --prefix=true readwrite /service/demo/
  #   etcdctl user add matriarch
  #   etcdctl user grant-role matriarch matriarch
  username: matriarch
  password: change-me

bootstrap:
  dcs:                                # initial dynamic configuration; change it later with `matriarch edit-config`
    ttl: 30                           # the lease in seconds; at least 1.5 times etcd's election timeout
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
