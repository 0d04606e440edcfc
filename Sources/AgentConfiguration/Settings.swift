package import ClusterModel
package import ConfigurationTree

/// The local configuration of one agent: file and environment merged and checked, with defaults.
package struct Settings: Sendable, Equatable {
    /// The cluster's name.
    package var scope: String
    /// This member's name, unique in the cluster.
    package var name: String
    /// The prefix of all keys in the store, without leading or trailing slash; by default `service`.
    package var namespace = SettingsTable.text("namespace")
    package var log = LogSettings()
    package var restAPI = RESTAPISettings()
    package var control = ControlSettings()
    /// Nil if the file has no `bootstrap` section: this member then never bootstraps a cluster.
    package var bootstrap: BootstrapSettings?
    package var postgresql = PostgresSettings()
    package var watchdog = WatchdogSettings()
    /// As configured, with order and types. Not yet filtered for publication.
    package var tags = Tags()
    /// Matriarch only: the directory for saved sessions, sockets, grants and markers; by default
    /// `<data_dir>.matriarch`.
    package var stateDirectory: String = ""
    /// Matriarch only; if nil, it depends on what has started the agent.
    package var stopTimeout: Duration?
    /// Matriarch only.
    package var livenessFile: String?
    /// Matriarch only: `diverged_data`.
    package var divergedData = DivergedDataSettings()
    /// Matriarch only: `health_check`.
    package var healthCheck = HealthCheckSettings()
    /// The store section.
    package var store: StoreSection
    /// Matriarch only: the `guard` section.
    package var guardProcess = GuardSettings()
    /// The whole merged tree, for top-level sections of plugins and for display.
    package var tree: ConfigurationNode

    package init(scope: String, name: String, store: StoreSection, tree: ConfigurationNode? = nil) {
        self.scope = scope
        self.name = name
        self.store = store
        self.tree = tree ?? ConfigurationNode(.map([]), at: SourceMark(source: "built-in defaults"))
    }
}

extension Settings: CustomStringConvertible, CustomReflectable {
    /// Names only, because the tree contains passwords.
    package var description: String { "Settings(scope: \(scope), name: \(name), store: \(store.name))" }
    package var customMirror: Mirror { Mirror(self, children: ["scope": scope, "name": name, "store": store.name]) }
}

/// The section of the coordination store; the store's plugin decodes it.
package struct StoreSection: Sendable, Equatable {
    /// The section's name, which is also the plugin's: `zookeeper`, `embedded`.
    package var name: String
    package var node: ConfigurationNode

    package init(name: String, node: ConfigurationNode) {
        self.name = name
        self.node = node
    }
}

extension StoreSection: CustomStringConvertible, CustomReflectable {
    package var description: String { "StoreSection(\(name))" }
    package var customMirror: Mirror { Mirror(self, children: ["name": name]) }
}

/// The settings for an operator's command: no PostgreSQL, and scope and name are optional.
package struct OperatorSettings: Sendable, Equatable {
    package var scope: String?
    package var name: String?
    package var namespace = SettingsTable.text("namespace")
    package var control = ControlSettings()
    package var store: StoreSection
    /// Nil unless the file is an agent's.
    package var stateDirectory: String?
}

/// `host:port`. The host is as configured: a name, an address (IPv6 without brackets), or `*` or empty for all
/// addresses.
package struct HostPort: Hashable, Sendable, CustomStringConvertible {
    package var host: String
    package var port: Int

    package init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    /// The host, with brackets if it is an IPv6 address.
    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    /// Whether this means all addresses of the host, so that other members cannot connect to it.
    package var isWildcard: Bool { ["", "*", "0.0.0.0", "::"].contains(host) }
}

/// A user name with its password, for basic authentication.
package struct BasicCredentials: Hashable, Sendable {
    package var username: String
    package var password: Secret

    package init(username: String, password: Secret) {
        self.username = username
        self.password = password
    }
}

/// A name and a string: a header, or a logger and its level.
package struct NamedText: Hashable, Sendable {
    package var name: String
    package var value: String
}

/// One long option of a PostgreSQL program: `--name` or `--name=value`.
package struct CommandOption: Hashable, Sendable, CustomStringConvertible {
    /// Without the dashes.
    package var name: String
    package var value: String?

    /// The option as an argument: `--data-checksums`, `--encoding=UTF8`.
    package var description: String { value.map { "--\(name)=\($0)" } ?? "--\(name)" }
}

/// `log`.
package struct LogSettings: Sendable, Equatable {
    /// The format of a line.
    package enum Kind: Sendable, Equatable { case plain, json }

    /// Python's log levels, as in Patroni's files.
    package enum Level: Int, Sendable, Comparable, CaseIterable {
        case debug = 10
        case info = 20
        case warning = 30
        case error = 40
        case critical = 50

        package static func < (left: Level, right: Level) -> Bool { left.rawValue < right.rawValue }
    }

    /// A logger with a level of its own.
    package struct Logger: Sendable, Equatable {
        package var name: String
        package var level: Level
    }

    package var kind = Kind.plain
    package var level = Level.info
    package var tracebackLevel = Level.error
    /// `format` and `dateformat`.
    package var lineFormat = LogFormat()
    /// Added to each json record.
    package var staticFields = JSONObject()
    package var maximumQueueSize = SettingsTable.number("log.max_queue_size")
    /// Nil means standard error.
    package var directory: String?
    package var fileCount = SettingsTable.number("log.file_num")
    package var fileSize = SettingsTable.number("log.file_size")
    /// The log file's mode; nil means 0640 minus the umask.
    package var fileMode: Int?
    package var loggers: [Logger] = []
    package var deduplicatesHeartbeat = false
    /// Matriarch only; if nil, PostgreSQL's log is copied only in a container.
    package var copiesServerLog: Bool?

    package init() {}
}

/// `restapi`.
package struct RESTAPISettings: Sendable, Equatable {
    /// Whether clients must show a certificate.
    package enum ClientVerification: String, Sendable, Equatable { case none, optional, required }
    /// What the `Server` header reveals.
    package enum ServerTokens: Sendable, Equatable { case original, minimal, productOnly }

    package var listen = HostPort(host: "127.0.0.1", port: 8008)
    /// The address published to other members; by default `listen`.
    package var connectAddress = HostPort(host: "127.0.0.1", port: 8008)
    /// Whether the file has only a wildcard address, so that ``connectAddress`` is the loopback address.
    var isConnectAddressSubstitute = false
    package var authentication: BasicCredentials?
    /// TLS is enabled if this is set.
    package var certificateFile: String?
    package var keyFile: String?
    package var keyFilePassword: Secret?
    package var caFile: String?
    package var ciphers: String?
    package var clientVerification = ClientVerification.none
    package var allowlist: [String] = []
    package var allowlistIncludesMembers = false
    package var httpExtraHeaders: [NamedText] = []
    package var httpsExtraHeaders: [NamedText] = []
    /// Matriarch only.
    package var servesPage = SettingsTable.flag("restapi.ui")
    /// Matriarch only.
    package var protectsDecisions = SettingsTable.flag("restapi.protect_decisions")
    package var requestQueueSize = SettingsTable.number("restapi.request_queue_size")
    package var handshakeTimeout = Duration.seconds(SettingsTable.number("restapi.handshake_timeout"))
    package var requestTimeout = Duration.seconds(SettingsTable.number("restapi.request_timeout"))
    package var threadPoolSize = SettingsTable.number("restapi.thread_pool_size")
    package var serverTokens = ServerTokens.original

    /// Whether the API uses TLS.
    package var usesTLS: Bool { certificateFile != nil }

    package init() {}
}

/// `ctl`: how operators' commands and agents connect to the members' APIs.
///
/// Missing credentials and CA file are taken from `restapi`, as Patroni does.
package struct ControlSettings: Sendable, Equatable {
    package var authentication: BasicCredentials?
    package var isInsecure = false
    package var verifiesHost = false
    package var caFile: String?
    package var certificateFile: String?
    package var keyFile: String?
    package var keyFilePassword: Secret?

    package init() {}
}

/// `bootstrap`.
package struct BootstrapSettings: Sendable, Equatable {
    /// The first dynamic configuration of a new cluster, as JSON; empty if not set.
    package var dynamic = JSONObject()
    /// The same with positions.
    package var dynamicNode: ConfigurationNode?
    package var method = SettingsTable.text("bootstrap.method")
    package var initdb: [CommandOption] = []
    /// The sections of methods by name (`bootstrap.<method>`, also `initdb`); the method's plugin decodes them.
    package var methods: [String: ConfigurationNode] = [:]
    /// Lines for `pg_hba.conf`, used if `postgresql.pg_hba` is not set; nil if not set.
    package var pgHBA: [String]?
    /// `post_bootstrap`, or its old name `post_init`.
    package var postBootstrap: String?

    package init() {}
}

/// `watchdog`.
package struct WatchdogSettings: Sendable, Equatable {
    package enum Mode: String, Sendable, Equatable { case off, automatic, required }

    package var mode = Mode.automatic
    package var device = SettingsTable.text("watchdog.device")
    /// In seconds; -1 means that the timeout is half of `ttl`.
    package var safetyMargin = SettingsTable.number("watchdog.safety_margin")

    package init() {}
}

/// `diverged_data`, Matriarch only: how much data is kept that the cluster went on without. The newest is always kept.
package struct DivergedDataSettings: Sendable, Equatable {
    /// How many pieces.
    package var keep = SettingsTable.number("diverged_data.keep")
    /// Their size all together, in bytes.
    package var maximumSize = SettingsTable.number("diverged_data.max_size")

    package init() {}
}

/// `guard`, Matriarch only: the process that stops PostgreSQL when the lease expires.
package struct GuardSettings: Sendable, Equatable {
    /// The guard's executable. If nil: `matriarch-guard` next to the agent's executable, else in `PATH`.
    package var executable: String?

    package init() {}
}
