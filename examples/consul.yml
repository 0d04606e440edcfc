# A member that uses Consul, for production. Adapt addresses, names and passwords. `matriarch validate FILE` checks it.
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

consul:
  # The Consul agent on this host. Use `hosts` to list other Consul agents for the time when this one is down.
  # If `checks` is not empty, or if the token cannot register a node, set `leave_on_terminate = false` in Consul's
  # configuration. Otherwise stopping the Consul agent invalidates the session. See docs/tasks/consul.md.
  url: https://127.0.0.1:8501
  # hosts: [127.0.0.1:8501, 10.0.0.21:8501, 10.0.0.22:8501]   # instead of url, with scheme: https
  cacert: /etc/matriarch/consul-ca.pem
  cert: /etc/matriarch/consul-client.pem
  key: /etc/matriarch/consul-client.key
  # The token's policy (replace demo with your scope):
  #   key_prefix "service/demo/"       { policy = "write" }
  #   node_prefix "matriarch-demo-"    { policy = "write" }
  #   session_prefix "matriarch-demo-" { policy = "write" }
  #   service_prefix ""                { policy = "write" }
  token: change-me
  checks: []                          # no health checks: the lease depends only on its renewals
  register_service: true              # demo.service.consul, with the tags primary and replica
  service_tags: []
  service_check_interval: 5s

bootstrap:
  dcs:                                # initial dynamic configuration; change it later with `matriarch edit-config`
    ttl: 30                           # the Consul session is shorter: 15.4 s with a retry_timeout of 10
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
