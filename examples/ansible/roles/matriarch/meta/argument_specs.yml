---
argument_specs:
  main:
    short_description: Defines and validates the variables that all roles of the collection share.
    options:
      matriarch_name:
        type: str
        description: The cluster's name (scope). It cannot be changed later.
      matriarch_address:
        type: str
        description: The IPv4 address at which the other hosts reach this host.
      matriarch_repository:
        type: str
        description: The URL of the directory that contains the repositories apt/ and rpm/.
      matriarch_repository_key:
        type: path
        description: The file on the control node with the repository's public key.
      matriarch_version:
        type: str
        description: The version to install from the repository. By default, an installed package is kept.
      matriarch_package_file:
        type: str
        description: A .deb file on the control node, or a .rpm file for Red Hat's family, in place of a repository.
      matriarch_postgresql_version:
        type: int
        description: The major version of PostgreSQL, by default that of the host's Debian. It cannot be changed later.
      matriarch_postgresql_repository:
        type: str
        description: An apt repository with PostgreSQL, as the URL, the suite and the components of a line in sources.list.
      matriarch_postgresql_repository_key:
        type: path
        description: The file on the control node with that repository's public key.
      matriarch_postgres_uid:
        type: int
        description: The uid and gid of the user postgres, on members that do not have that user yet.
      matriarch_extra_packages:
        type: list
        elements: str
        description: More packages for the members, such as extensions.
      matriarch_data_directory:
        type: path
        description: PostgreSQL's data directory. It cannot be changed later.
      matriarch_parameters:
        type: dict
        description: PostgreSQL's parameters for the whole cluster.
      matriarch_dynamic_settings:
        type: dict
        description: Settings that are merged into the dynamic configuration.
      matriarch_settings:
        type: dict
        description: Settings that are merged into the member's configuration file.
      matriarch_fast_failover:
        type: bool
        description: Whether to use the timings for a fast failover. By default, a new cluster does, and an existing one keeps its choice.
      matriarch_store_plugin:
        type: str
        description: The name of the section in matriarch_settings that configures a store of the site's own plugin.
      matriarch_own_names:
        type: list
        elements: str
        description: The variables, settings and parameters of the site or its extensions, which are not checked for typos.
      matriarch_tune_memory:
        type: bool
        description: Whether to fit PostgreSQL's memory settings to each member's host.
      matriarch_allow_removal:
        type: str
        description: What this run may take away from the cluster, as the refusal of an earlier run has named it.
      matriarch_roles:
        type: list
        elements: raw
        no_log: true
        description:
          - The roles to create. None is ever dropped.
          - Each has a name, and may have a password, attributes such as CREATEDB, and member_of, the roles that are granted to it.
      matriarch_databases:
        type: list
        elements: raw
        description:
          - The databases to create. None is ever dropped.
          - Each has a name, and may have an owner, a locale and a list of extensions.
      matriarch_pg_hba:
        type: list
        elements: str
        description: More lines for pg_hba.conf, which follow those that the cluster itself needs.
      matriarch_virtual_address:
        type: str
        description: An unused IPv4 address, which keepalived moves between the hosts of matriarch_haproxy.
      matriarch_virtual_source:
        type: bool
        description: Whether the proxies connect to the primary from the virtual address, so that a move releases their locks at once.
      matriarch_limit_retransmissions:
        type: bool
        description: Whether the kernels of members and proxies give up on an unreachable peer sooner. By default, only new hosts do.
      matriarch_pgbouncer:
        type: bool
        description: Whether the hosts of matriarch_haproxy run pgbouncer, whose clients wait during planned work.
      matriarch_pgbouncer_settings:
        type: dict
        description: Settings that are merged into the section [pgbouncer].
      matriarch_client_networks:
        type: list
        elements: str
        description: The networks from which clients may connect without HAProxy.
      matriarch_backup_directory:
        type: str
        description: A directory that all members share, for the WAL archive and base backups.
      matriarch_backup_schedule:
        type: str
        description: When base backups are taken, in cron syntax and in UTC.
      matriarch_backup_keep:
        type: int
        description: How many base backups are kept.
      matriarch_credentials_directory:
        type: path
        description: The directory on the control node for generated passwords and certificates.
      matriarch_secrets:
        type: dict
        no_log: true
        description: Passwords to use in place of generated ones, and other secrets for the members, by name.
      matriarch_certificate_directory:
        type: str
        description: A directory on the control node with the site's ca.crt, HOST.crt and HOST.key.
      matriarch_certificate_names:
        type: list
        elements: str
        description: More subject alternative names for the members, such as DNS:db.example.com.
      matriarch_operator_file:
        type: str
        description: The file on the control node with which `matriarch` finds the cluster. If it is empty, none is written.
      matriarch_shared_zookeeper:
        type: list
        elements: str
        description: The addresses of a ZooKeeper ensemble that the playbook has set up for another cluster.
      matriarch_shared_credentials:
        type: str
        description: That cluster's directory of credentials, whose certificate authority admits this cluster to the ensemble.
      matriarch_store_directory:
        type: str
        description: An existing directory in which a new server of the store keeps its data. It cannot be changed later.
      matriarch_zookeeper_java_options:
        type: str
        description: Options for ZooKeeper's Java virtual machine.
      matriarch_zookeeper_plain_port:
        type: bool
        description: Whether ZooKeeper also accepts clients without TLS, on 127.0.0.1. By default, only an ensemble that already does.
      matriarch_haproxy_check_interval:
        type: str
        description: The interval between HAProxy's health checks, which is also their connection timeout.
      matriarch_timeout:
        type: int
        description: How many seconds to wait for the cluster to become healthy, and for the first backup.
      matriarch_patroni_file:
        type: path
        description: Patroni's configuration file on the members.
      matriarch_patroni_unit:
        type: str
        description: Patroni's systemd unit.
      matriarch_patroni_keep_unit:
        type: bool
        description: Whether Matriarch runs in Patroni's unit instead of its own.
