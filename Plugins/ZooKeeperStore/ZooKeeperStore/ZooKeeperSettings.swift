#if ZooKeeper
    import ConfigurationTree

    /// A credential that is sent to the servers on each connection.
    struct Credential: Hashable, Sendable {
        var scheme: String
        /// `user:password` for digest.
        var secret: Secret
    }

    /// The permissions on a node.
    struct AccessPermissions: OptionSet, Hashable, Sendable {
        var rawValue: Int32

        static let read = AccessPermissions(rawValue: 1)
        static let write = AccessPermissions(rawValue: 2)
        static let create = AccessPermissions(rawValue: 4)
        static let delete = AccessPermissions(rawValue: 8)
        static let admin = AccessPermissions(rawValue: 16)
        static let all: AccessPermissions = [.read, .write, .create, .delete, .admin]

        /// Patroni's names for them.
        static let names: [(name: String, permission: AccessPermissions)] = [
            ("CREATE", .create), ("READ", .read), ("WRITE", .write), ("DELETE", .delete), ("ADMIN", .admin),
            ("ALL", .all),
        ]
    }

    /// One entry of the access list for created nodes.
    struct AccessRule: Hashable, Sendable {
        var scheme: String
        var identity: String
        var permissions: AccessPermissions

        static let world = AccessRule(scheme: "world", identity: "anyone", permissions: .all)
        /// The server replaces it with the authenticated identities of the creator.
        static let creator = AccessRule(scheme: "auth", identity: "", permissions: .all)

        /// Whether it lets every client change the node or its children.
        var isOpen: Bool {
            (scheme == "world" || scheme == "ip" && identity.hasSuffix("/0")) && !permissions.isSubset(of: .read)
        }
    }

    /// The `zookeeper` section, checked.
    struct ZooKeeperSettings: Hashable, Sendable {
        /// Names or addresses, at least one.
        var servers: [ServerAddress]
        /// Starts with a slash and does not end with one; empty for ZooKeeper's root.
        var chroot = ""
        var credentials: [Credential] = []
        var accessList: [AccessRule] = [.world]
        /// Whether the section names no access list.
        var closesAtBootstrap = false
        /// Nil if TLS is off.
        var encryption: EncryptionSettings?
        /// Nil if SASL is off.
        var sasl: SASLSettings?
        /// How long a server may take to accept a connection and answer, before the next one is used.
        var connectTimeout: Duration = .seconds(1)
        /// The servers' tickTime and syncLimit, if configured.
        var tick: Duration?
        var syncLimit: Int?
        /// The hosts are proxies, so the server behind each is unknown and is treated as a follower.
        var isBehindProxy = false
        /// Whether the servers that the ensemble announces are used if the configured ones fail.
        var followsReconfig = true
        /// A session moves to a better server after one to three times this time. Only tests change it.
        var settlingTime = Duration.seconds(20)
    }
#endif
