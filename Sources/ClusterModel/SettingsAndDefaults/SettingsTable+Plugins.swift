extension SettingsTable {
    /// All rows for people: ``rows``, and after the section of each plugin its keys.
    ///
    /// The plugins decode and check these keys themselves, so nothing but the reference may depend on these rows.
    public static let reference: [SettingRow] =
        rows.flatMap { row in [row] + plugins.filter { $0.key.hasPrefix(row.key + ".") } } + restoredCluster

    /// Like ``row(_:)``, but also finds the keys of plugins.
    public static func referenceRow(_ key: String) -> SettingRow? {
        (plugins + restoredCluster).first { $0.key == key || $0.formerNames.contains(key) } ?? row(key)
    }

    private static let plugins: [SettingRow] = [zooKeeper, sasl, etcd, consul, embedded, archive].flatMap { $0 }

    private static let zooKeeper: [SettingRow] = [
        SettingRow("zookeeper.hosts", .list, "The servers, each as host or host:port (2181). Required."),
        SettingRow(
            "zookeeper.chroot", .text, effect: .agentRestart, ours: true,
            "The node above all keys; the same as a path after the last host."),
        SettingRow(
            "zookeeper.auth_data", .mapping,
            "Credentials by scheme: digest or sasl, each as user:password, or x509, whose value the servers ignore. Previous digest credentials also remain in use until the agent is restarted."
        ),
        SettingRow(
            "zookeeper.acl", .word(["world", "creator"]), effect: .agentRestart, ours: true,
            "Who may use new nodes: everybody, or only clients with this member's credentials. By default, creator in a cluster that was bootstrapped with a password in auth_data, and otherwise world."
        ),
        SettingRow(
            "zookeeper.set_acls", .mapping, effect: .agentRestart,
            "Instead of acl: identities with their permissions (CREATE, READ, WRITE, DELETE, ADMIN, ALL)."),
        SettingRow("zookeeper.use_ssl", .flag, default: false, "Connect with TLS."),
        SettingRow("zookeeper.cacert", .text, authorities),
        SettingRow("zookeeper.cert", .text, certificate),
        SettingRow("zookeeper.key", .text, privateKey),
        SettingRow("zookeeper.key_password", .secret, "The password for zookeeper.key."),
        SettingRow("zookeeper.verify", .flag, default: true, "Check the servers' certificates."),
        SettingRow(
            "zookeeper.verify_hostname", .flag, ours: true,
            "Verify the host names in the servers' certificates; by default only if cacert is not set."),
        SettingRow("zookeeper.connect_timeout", .duration, default: 1, most: 60, ours: true, connectTimeout),
        SettingRow(
            "zookeeper.tick_time", .number, least: 10, most: 60_000, effect: .agentRestart, ours: true,
            "The servers' tickTime in milliseconds; by default the agent asks the servers."),
        SettingRow(
            "zookeeper.sync_limit", .number, least: 1, most: 1000, effect: .agentRestart, ours: true,
            "The servers' syncLimit. With it and tick_time, reads renew the lease if ttl is long enough."),
        SettingRow(
            "zookeeper.behind_proxy", .flag, default: false, effect: .agentRestart, ours: true,
            "The hosts are proxies, so every server is treated as a ZooKeeper follower."),
        SettingRow(
            "zookeeper.follow_reconfig", .flag, default: true, ours: true,
            "If none of the hosts works, use the servers that the ensemble has announced. It is off with behind_proxy."),
    ]

    private static let sasl: [SettingRow] = [
        SettingRow(
            "zookeeper.use_sasl", .flag, ours: true,
            "Authenticate with SASL. Without other SASL settings, the user's Kerberos tickets are used. On by default if SASL credentials are configured."
        ),
        SettingRow("zookeeper.jaas_file", .text, ours: true, "A JAAS file that specifies the identity for SASL."),
        SettingRow("zookeeper.jaas_section", .text, default: "Client", ours: true, "The section of that file."),
        SettingRow("zookeeper.sasl", .mapping, ours: true, "SASL authentication with Kerberos or DIGEST-MD5."),
        SettingRow(
            "zookeeper.sasl.mechanism", .word(["GSSAPI", "DIGEST-MD5"]), ours: true,
            "By default DIGEST-MD5 if there is a username or a password, else GSSAPI (Kerberos)."),
        SettingRow("zookeeper.sasl.keytab", .text, ours: true, "The file with this member's Kerberos keys."),
        SettingRow(
            "zookeeper.sasl.ticket_cache", .text, ours: true,
            "Instead of keytab: the cache with this member's tickets; by default the user's own."),
        SettingRow(
            "zookeeper.sasl.principal", .text, ours: true,
            "This member's principal, with _HOST for its host; by default the keytab's first, or the cache's."),
        SettingRow(
            "zookeeper.sasl.service", .text, default: "zookeeper/_HOST", ours: true,
            "The servers' principal, with _HOST for a server's host, or only its first part."),
        SettingRow(
            "zookeeper.sasl.canonical_names", .flag, default: true, ours: true,
            "Replace _HOST with the reverse DNS name of the server's address, instead of the name in hosts."),
        SettingRow("zookeeper.sasl.username", .text, ours: true, "The user for DIGEST-MD5."),
        SettingRow("zookeeper.sasl.password", .secret, ours: true, "The password for zookeeper.sasl.username."),
    ]

    private static let etcd: [SettingRow] = [
        SettingRow(
            "etcd3.hosts", .list,
            "The servers, each as host, host:port or URL. If several of proxy, url, hosts, host and srv are set, the first in this order is used."
        ),
        SettingRow("etcd3.host", .text, "One server, as host or host:port."),
        SettingRow("etcd3.port", .number, default: 2379, least: 1, most: 65_535, "The port, if host has none."),
        SettingRow("etcd3.url", .text, "The URL of one server. A path has no effect."),
        SettingRow(
            "etcd3.proxy", .text, "The URL of a proxy. The agent then uses no other server. A path has no effect."),
        SettingRow(
            "etcd3.srv", .text, formerly: ["etcd3.discovery_srv", "etcd3.srv_domain"],
            "A domain whose SRV records list the servers."),
        SettingRow(
            "etcd3.srv_suffix", .text, "Selects one cluster of that domain: pg asks for _etcd-client-pg._tcp."),
        SettingRow(
            "etcd3.protocol", .word(["http", "https"]), default: "http",
            "The URL scheme for servers that are specified without one."),
        SettingRow(
            "etcd3.use_proxies", .flag, default: false, "The hosts are proxies, so the agent uses no other server."),
        SettingRow("etcd3.username", .text, "The user name with which the agent authenticates."),
        SettingRow("etcd3.password", .secret, "The password for etcd3.username."),
        SettingRow("etcd3.cacert", .text, authorities),
        SettingRow("etcd3.cert", .text, certificate),
        SettingRow("etcd3.key", .text, privateKey),
        SettingRow("etcd3.verify", .flag, default: true, "Check the servers' certificates."),
        SettingRow(
            "etcd3.verify_hostname", .flag, default: true, "Verify the host names in the servers' certificates."),
        SettingRow(
            "etcd3.hostname_checks_common_name", .flag,
            "Accept the common name of a certificate without subject alternative names. Matriarch always does, and warns if this is false."
        ),
        SettingRow("etcd3.connect_timeout", .duration, default: 1, most: 60, ours: true, connectTimeout),
    ]

    private static let consul: [SettingRow] = [
        SettingRow("consul.host", .text, default: "127.0.0.1", "Consul's agent, as host or host:port."),
        SettingRow(
            "consul.hosts", .list, ours: true,
            "Instead of host: several agents or servers. If one does not respond, the next is tried."),
        SettingRow("consul.url", .text, "Instead of host: the URL of Consul's agent. A path has no effect."),
        SettingRow(
            "consul.port", .number, default: 8500, least: 0, most: 65_535,
            "The port. If it is set, it replaces the ports in host and hosts. 0 means 8500."),
        SettingRow("consul.scheme", .word(["http", "https"]), default: "http", "The scheme of host and hosts."),
        SettingRow("consul.token", .secret, "The token for Consul's access control."),
        SettingRow("consul.cacert", .text, authorities),
        SettingRow("consul.cert", .text, certificate),
        SettingRow("consul.key", .text, privateKey),
        SettingRow("consul.verify", .flag, default: true, "Check Consul's certificate."),
        SettingRow("consul.dc", .text, "The datacenter; by default that of Consul's agent."),
        SettingRow(
            "consul.consistency", .word(["default", "consistent", "stale"]), default: "default",
            effect: .agentRestart, "The mode of reads that watch for changes. Decisions always use consistent reads."),
        SettingRow(
            "consul.checks", .list, effect: .agentRestart,
            "Health checks of the node that invalidate the session when they fail; by default none."),
        SettingRow(
            "consul.register_service", .flag, default: false, effect: .agentRestart,
            "Register this member in Consul's catalogue."),
        SettingRow("consul.service_tags", .list, effect: .agentRestart, "Tags of that service, besides the role."),
        SettingRow(
            "consul.service_check_interval", .text, default: "5s", effect: .agentRestart,
            "How often Consul checks that service, in Consul's format: 500ms, 1m30s."),
        SettingRow(
            "consul.service_check_tls_server_name", .text, effect: .agentRestart,
            "The name that this check expects in the certificate of the REST API."),
    ]

    private static let embedded: [SettingRow] = [
        SettingRow(
            "embedded.path", .text, effect: .agentRestart, ours: true,
            "The absolute path of the file that all members share, on a local disk. Required."),
        SettingRow(
            "embedded.poll_interval", .seconds, default: 1, least: 1, most: 60, effect: .agentRestart, ours: true,
            "How often the agent polls for changes that it was not notified of. Fractions from 0.1 are allowed."),
    ]

    private static let archive: [SettingRow] = [
        SettingRow(
            "wal_archive.directory", .text, ours: true,
            "The absolute path of a directory that all members can access. Required, unless push_command and fetch_command are set."
        ),
        SettingRow(
            "wal_archive.push_command", .text, ours: true,
            "Instead of directory: a command that stores the file %p under the name %f."),
        SettingRow(
            "wal_archive.fetch_command", .text, ours: true, "The command that copies the stored file %f to %p."),
        SettingRow(
            "wal_archive.compression", .word(["zstd", "none"]), default: "zstd", ours: true,
            "How WAL in the directory and base backups are compressed."),
        SettingRow(
            "wal_archive.compression_level", .number, default: 1, least: 1, most: 19, ours: true,
            "The level of zstd. A higher one is slower and makes smaller files."),
        SettingRow(
            "wal_archive.encryption_key_file", .list, ours: true,
            "Absolute paths of files with 64 hexadecimal digits. The first key is used to encrypt; all keys can decrypt."
        ),
        SettingRow(
            "wal_archive.timeout", .duration, default: 60, least: 1, most: 86_400, ours: true,
            "The timeout for archiving or restoring one file, at least 1s."),
        SettingRow(
            "wal_archive.fetch_ahead", .number, default: 8, least: 0, most: 64, ours: true,
            "How many segments are fetched before recovery asks for them, up to 16 at the same time."),
        SettingRow(
            "wal_archive.backup_directory", .text, ours: true,
            "The absolute path of the directory for base backups; by default the same as directory."),
        SettingRow(
            "wal_archive.backup_max_rate", .text, ours: true,
            "The maximum transfer rate of a backup per second, from 32 kB to 1 GB, such as 100M; by default no limit."),
    ]

    /// The bootstrap method `wal_archive`.
    private static let restoredCluster: [SettingRow] = [
        restoring("scope", "The cluster that wrote the archive; by default this cluster's name."),
        restoring("system_identifier", "Selects one cluster if several had that name."),
        restoring("backup", "The name of the base backup; by default the newest from before the target."),
        restoring("tablespace_mapping", .mapping, "The old and the new directory of each tablespace that moves."),
        restoring(
            "recovery_target_time",
            "Recover up to this time, which includes its time zone. Without a target, all WAL is replayed."),
        restoring("recovery_target_lsn", "Recover up to this position, such as 0/3000000."),
        restoring("recovery_target_xid", "Recover up to this transaction. Needs backup too."),
        restoring("recovery_target_name", "Recover up to this restore point. Needs backup too."),
        restoring("recovery_target", .word(["immediate"]), "Recover only until the data is consistent."),
        restoring("recovery_target_inclusive", .flag, "Stop just after the target (the default), or just before it."),
        restoring(
            "recovery_target_action", .word(["promote", "pause"]),
            "With pause, PostgreSQL waits at the target and allows queries, until you call pg_wal_replay_resume()."),
        restoring("recovery_target_timeline", "The timeline that recovery follows: a number, or by default latest."),
    ]

    private static func restoring(_ key: String, _ meaning: String) -> SettingRow { restoring(key, .text, meaning) }

    private static func restoring(_ key: String, _ kind: SettingRow.Kind, _ meaning: String) -> SettingRow {
        SettingRow("bootstrap.wal_archive." + key, kind, effect: .newCluster, ours: true, meaning)
    }

    private static let authorities = "The file with the CAs of the servers' certificates; by default the system's CAs."
    private static let certificate = "The file with this member's certificate, if the servers require one."
    private static let privateKey = "The file with the key of that certificate; by default the file in cert."
    private static let connectTimeout = "How long one server may take to answer a new connection, at least 50ms."
}
