---
# Matriarch's examples/clients/pgbouncer.ini explains the timeouts.
pgbouncer_settings:
  listen_addr: "*"
  listen_port: 6432
  unix_socket_dir: ""
  pool_mode: transaction
  max_client_conn: 2000
  ignore_startup_parameters: extra_float_digits
  server_login_retry: 0.1
  server_connect_timeout: 3
  log_connections: 0
  log_disconnections: 0
  admin_users: matriarch_pooler
  auth_type: scram-sha-256
  auth_file: /etc/pgbouncer/userlist.txt
  auth_query: select * from matriarch_pooler.find_role($1)
  client_tls_sslmode: require
  client_tls_key_file: /etc/pgbouncer/server.key
  client_tls_cert_file: /etc/pgbouncer/server.crt
  client_tls_ca_file: /etc/pgbouncer/ca.crt
  server_tls_sslmode: verify-ca
  server_tls_ca_file: /etc/pgbouncer/ca.crt
