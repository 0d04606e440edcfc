# Three members, ZooKeeper and HAProxy on one host. docs/tasks/containers.md explains how to start and change them.
name: matriarch

x-member: &member
  image: ${MATRIARCH_IMAGE:-localhost/matriarch}
  # The agent merges the files of a directory: the image's matriarch.yml, and then site.yml.
  command: [/etc/matriarch]
  restart: unless-stopped
  # Docker's default, which Podman does not assume. If you raise it, raise `stop_timeout` too.
  stop_grace_period: 10s
  depends_on: [zookeeper]
  read_only: true
  tmpfs: [/tmp]
  shm_size: 256m
  cap_drop: [ALL]

x-environment: &environment
  MATRIARCH_CONFIG_FILE: /etc/matriarch # for commands such as `matriarch list`
  PGHOST: /tmp # for psql
  MATRIARCH_SUPERUSER_PASSWORD: ${SUPERUSER_PASSWORD:?set it in the file .env}
  MATRIARCH_REPLICATION_PASSWORD: ${REPLICATION_PASSWORD:?set it in the file .env}
  MATRIARCH_RESTAPI_USERNAME: operator
  MATRIARCH_RESTAPI_PASSWORD: ${RESTAPI_PASSWORD:?set it in the file .env}
  # A new cluster protects its nodes in ZooKeeper with this password.
  MATRIARCH_ZOOKEEPER_AUTH_DATA: "{digest: 'matriarch:${STORE_PASSWORD:?set it in the file .env}'}"

services:
  # A member keeps its name and its volume when its container is replaced. Its IP address may change.
  pg1:
    <<: *member
    environment:
      <<: *environment
      MATRIARCH_NAME: pg1
      MATRIARCH_RESTAPI_CONNECT_ADDRESS: pg1:8008
      MATRIARCH_POSTGRESQL_CONNECT_ADDRESS: pg1:5432
    volumes: [pg1:/var/lib/postgresql, ./site.yml:/etc/matriarch/site.yml:ro]
  pg2:
    <<: *member
    environment:
      <<: *environment
      MATRIARCH_NAME: pg2
      MATRIARCH_RESTAPI_CONNECT_ADDRESS: pg2:8008
      MATRIARCH_POSTGRESQL_CONNECT_ADDRESS: pg2:5432
    volumes: [pg2:/var/lib/postgresql, ./site.yml:/etc/matriarch/site.yml:ro]
  pg3:
    <<: *member
    environment:
      <<: *environment
      MATRIARCH_NAME: pg3
      MATRIARCH_RESTAPI_CONNECT_ADDRESS: pg3:8008
      MATRIARCH_POSTGRESQL_CONNECT_ADDRESS: pg3:5432
    volumes: [pg3:/var/lib/postgresql, ./site.yml:/etc/matriarch/site.yml:ro]

  zookeeper:
    image: docker.io/library/zookeeper:3.9
    restart: unless-stopped
    environment:
      ZOO_AUTOPURGE_PURGEINTERVAL: 1
      ZOO_ADMINSERVER_ENABLED: "false"
    volumes: [zookeeper:/data, zookeeper-log:/datalog]

  haproxy:
    image: docker.io/library/haproxy:3.0
    restart: unless-stopped
    ports:
      - 127.0.0.1:5000:5000 # the primary
      - 127.0.0.1:5001:5001 # the standbys
    volumes: [./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro]

volumes:
  pg1:
  pg2:
  pg3:
  zookeeper:
  zookeeper-log:
