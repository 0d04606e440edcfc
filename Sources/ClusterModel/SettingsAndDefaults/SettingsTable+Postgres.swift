extension SettingsTable {
    /// What may stand below `postgresql` in the dynamic configuration and in a member's own file.
    static let postgres: [SettingRow] = [
        // What is written into PostgreSQL's files.
        SettingRow(
            "postgresql.parameters.*", .text,
            "A PostgreSQL parameter. max_connections and other parameters that must be equal on all members take effect only in the dynamic configuration."
        ),
        SettingRow("postgresql.parameters_primary.*", .text, "Like postgresql.parameters, but only on the primary."),
        SettingRow("postgresql.parameters_replica.*", .text, "Like postgresql.parameters, but only on replicas."),
        SettingRow(
            "postgresql.parameters_standby_leader.*", .text,
            "Like postgresql.parameters, but only on the leader of a standby cluster."),
        SettingRow("postgresql.pg_hba", .lines, "All lines of pg_hba.conf. Without it the file is left alone."),
        SettingRow("postgresql.pg_hba_primary", .lines, "Like postgresql.pg_hba, but only on the primary."),
        SettingRow("postgresql.pg_hba_replica", .lines, "Like postgresql.pg_hba, but only on replicas."),
        SettingRow(
            "postgresql.pg_hba_standby_leader", .lines,
            "Like postgresql.pg_hba, but only on the leader of a standby cluster."),
        SettingRow(
            "postgresql.pg_hosts", .lines,
            "All lines of pg_hosts.conf, which PostgreSQL reads from version 19 on. Without it the file is left alone."),
        SettingRow("postgresql.pg_ident", .lines, "All lines of pg_ident.conf. Without it the file is left alone."),
        SettingRow("postgresql.pg_ident_primary", .lines, "Like postgresql.pg_ident, but only on the primary."),
        SettingRow("postgresql.pg_ident_replica", .lines, "Like postgresql.pg_ident, but only on replicas."),
        SettingRow(
            "postgresql.pg_ident_standby_leader", .lines,
            "Like postgresql.pg_ident, but only on the leader of a standby cluster."),
        SettingRow(
            "postgresql.recovery_conf.*", .text,
            "A recovery parameter, such as restore_command. The agent itself sets recovery targets and the upstream server."
        ),
        SettingRow(
            "postgresql.custom_conf", .text, "A file that postgresql.conf includes instead of its original content."),
        SettingRow(
            "postgresql.config_base_name", .text, default: "postgresql",
            "The name of postgresql.conf without its extension."),

        // How a member gets its data.
        SettingRow(
            "postgresql.create_replica_methods", .list, default: ["basebackup"],
            formerly: ["postgresql.create_replica_method"],
            "How a new replica gets its data: the names of methods, tried in this order."),
        SettingRow("postgresql.basebackup", .options, "Options of pg_basebackup, such as max-rate: 100M."),
        SettingRow(
            "postgresql.*.command", .text,
            "The command of a custom replica creation method. The method's other keys are passed as arguments."),
        SettingRow("postgresql.*.no_params", .flag, default: false, "Run the method's command without arguments."),
        SettingRow(
            "postgresql.*.no_leader", .flag, default: false, "Use the method even if the cluster has no leader."),
        SettingRow(
            "postgresql.*.keep_data", .flag, default: false,
            "Leave the old data directory in place for the method's command."),
        SettingRow(
            "postgresql.use_pg_rewind", .flag, default: false,
            "Let a former primary rejoin with pg_rewind, which is faster than a new base backup."),
        SettingRow("postgresql.rewind", .options, "Options of pg_rewind."),
        SettingRow(
            "postgresql.remove_data_directory_on_rewind_failure", .flag, default: false,
            "If pg_rewind fails, remove the old data once the reinitialized replica is streaming. Otherwise the old data is kept."
        ),
        SettingRow(
            "postgresql.remove_data_directory_on_diverged_timelines", .flag, default: false,
            "Remove diverged data once the reinitialized replica is streaming. Otherwise the old data is kept."),
        SettingRow(
            "postgresql.remove_data_directory_if_copy_does_not_fit", .flag, default: false, ours: true,
            "Remove the old data before reinitializing if there is not enough disk space for both the old and the new data. After an in-place restore, the standbys do so in any case, one at a time."
        ),

        // Connections.
        SettingRow(
            "postgresql.krbsrvname", .text, "The name of PostgreSQL's Kerberos service, if it is not postgres."),
        SettingRow(
            "postgresql.use_unix_socket", .flag, default: false,
            "Let the agent connect to its PostgreSQL through a Unix socket."),
        SettingRow(
            "postgresql.use_unix_socket_repl", .flag, default: false,
            "Also use a Unix socket for the agent's replication connections to its PostgreSQL."),
        SettingRow(
            "postgresql.pg_ctl_timeout", .duration, default: 60, least: 1, most: year,
            "How long the agent waits for a standby to accept connections before it reports the standby as still starting."
        ),

        // Scripts.
        SettingRow(
            "postgresql.callbacks.on_start", .text, "The command that runs after PostgreSQL has started."),
        SettingRow("postgresql.callbacks.on_stop", .text, "The command that runs after PostgreSQL has stopped."),
        SettingRow("postgresql.callbacks.on_restart", .text, "The command that runs after a restart of PostgreSQL."),
        SettingRow("postgresql.callbacks.on_reload", .text, "The command that runs after a reload of PostgreSQL."),
        SettingRow(
            "postgresql.callbacks.on_role_change", .text,
            "The command that runs after this member has become the primary or a replica."),
        SettingRow(
            "postgresql.callbacks.timeout", .duration, default: 300, ours: true,
            "How long a callback may run; 0: no limit."),
        SettingRow(
            "postgresql.callbacks.newer_event_waits", .duration, default: 10, least: 0, most: 3600, ours: true,
            "How long a newer event waits for a running callback before that callback is terminated."),
        SettingRow(
            "postgresql.callbacks.retries", .number, default: 0, least: 0, most: 100, ours: true,
            "How many times a failed callback is retried."),
        SettingRow(
            "postgresql.pre_promote", .text,
            "A command that runs on the new leader before promotion. If it fails, the member is not promoted."),
        SettingRow(
            "postgresql.pre_promote_timeout", .duration, default: 300, least: 0, most: 86_400, ours: true,
            "The timeout for pre_promote; 0: no limit."),
        SettingRow(
            "postgresql.pre_switchover", .text, ours: true,
            "A command that runs on the leader before a switchover, and can refuse it."),
        SettingRow(
            "postgresql.pre_switchover_timeout", .duration, default: 30, least: 0, most: 86_400, ours: true,
            "The timeout for pre_switchover; 0: no limit."),
        SettingRow(
            "postgresql.hold_clients", .text, ours: true,
            "A command that makes a pooler's clients wait, before a planned stop of the primary."),
        SettingRow(
            "postgresql.hold_clients_timeout", .duration, default: 30, least: 0, most: 86_400, ours: true,
            "The timeout for hold_clients; 0: no limit."),
        SettingRow(
            "postgresql.release_clients", .text, ours: true,
            "A command that undoes hold_clients when there is a primary again, or the operation has failed."),
        SettingRow(
            "postgresql.release_clients_after", .duration, default: 30, least: 1, most: 3600, ours: true,
            "How long after hold_clients the clients are released even if there is no primary."),
        SettingRow(
            "postgresql.release_clients_timeout", .duration, default: 30, least: 0, most: 86_400, ours: true,
            "The timeout for release_clients; 0: no limit."),
        SettingRow("postgresql.before_stop", .text, "A command that runs before PostgreSQL is stopped."),
        SettingRow(
            "postgresql.before_stop_timeout", .duration, default: 60, least: 0, most: 86_400, ours: true,
            "The timeout for before_stop; 0: no limit."),
    ]

    /// What stands below `postgresql` in a member's own file alone.
    static let postgresFile: [SettingRow] = [
        SettingRow(
            "postgresql.listen", .text, effect: .postgresRestart,
            "The addresses and the port of PostgreSQL: address[,address]:port, *:5432."),
        SettingRow(
            "postgresql.connect_address", .text,
            "The address of this PostgreSQL for other members and clients, host:port; by default listen."),
        SettingRow(
            "postgresql.proxy_address", .text,
            "The address of a connection pooler in front of this PostgreSQL, which clients can look up."),
        SettingRow("postgresql.data_dir", .text, effect: .agentRestart, "PostgreSQL's data directory."),
        SettingRow(
            "postgresql.config_dir", .text, effect: .agentRestart,
            "The directory of postgresql.conf; by default the data directory."),
        SettingRow(
            "postgresql.bin_dir", .text, effect: .agentRestart,
            "The directory of PostgreSQL's programs; by default PATH is searched, and then the directory of Debian's or PGDG's packages for the data's version."
        ),
        SettingRow(
            "postgresql.bin_name.*", .text, effect: .agentRestart,
            "Another name for a program: pg_ctl, initdb, pg_controldata, pg_basebackup, postgres or pg_rewind."
        ),
        SettingRow(
            "postgresql.bin_name.pg_isready", .text, default: "pg_isready", effect: .agentRestart,
            unsupported: "the agent checks PostgreSQL without this program", "Another name for pg_isready."),
        SettingRow("postgresql.database", .text, default: "postgres", "The database that the agent connects to."),
        SettingRow(
            "postgresql.pgpass", .text, effect: .agentRestart,
            "The password file that the agent writes for PostgreSQL's programs."),

        // The star is superuser, replication or rewind.
        SettingRow(
            "postgresql.authentication.*.username", .text,
            "The role for the agent's connections (superuser), for streaming replication (replication), or for pg_rewind (rewind)."
        ),
        SettingRow("postgresql.authentication.*.password", .secret, "The role's password."),
        SettingRow("postgresql.authentication.*.sslmode", .text, "libpq's sslmode for the role's connections."),
        SettingRow("postgresql.authentication.*.sslcert", .text, "The client's certificate."),
        SettingRow("postgresql.authentication.*.sslkey", .text, "The key of the client's certificate."),
        SettingRow("postgresql.authentication.*.sslpassword", .secret, "The password for sslkey."),
        SettingRow("postgresql.authentication.*.sslrootcert", .text, "The certificates of trusted authorities."),
        SettingRow("postgresql.authentication.*.sslcrl", .text, "A file with revoked certificates."),
        SettingRow("postgresql.authentication.*.sslcrldir", .text, "A directory with revoked certificates."),
        SettingRow("postgresql.authentication.*.gssencmode", .text, "Whether GSSAPI encrypts the connection."),
        SettingRow("postgresql.authentication.*.channel_binding", .text, "Whether channel binding is required."),
        SettingRow("postgresql.authentication.*.sslnegotiation", .text, "How TLS begins: postgres or direct."),
    ]
}
