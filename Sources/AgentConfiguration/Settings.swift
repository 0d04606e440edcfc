public import ClusterModel
public import ConfigurationTree

/// The local configuration of one agent: file and environment merged and checked, with defaults.
public struct Settings: Sendable, Equatable {
    /// The cluster's name.
    public var scope: String
    /// This member's name, unique in the cluster.
    public var name: String
    /// The prefix of all keys in the store, without leading or trailing slash; by default `service`.
    public var namespace = SettingsTable.text("namespace")
    public var log = LogSettings()
    public var restAPI = RESTAPISettings()
    public var control = ControlSettings()
    /// Nil if the file has no `bootstrap` section: this member then never bootstraps a cluster.
    public var bootstrap: BootstrapSettings?
    public var postgresql = PostgresSettings()
    public var watchdog = WatchdogSettings()
    /// As configured, with order and types. Not yet filtered for publication.
    public var tags = Tags()
    /// Matriarch only: the directory for saved sessions, sockets, grants and markers; by default
    /// `<data_dir>.matriarch`.
    public var stateDirectory: String = ""
    /// Matriarch only: `diverged_data`.
    public var divergedData = DivergedDataSettings()
    /// Matriarch only: `health_check`.
    public var healthCheck = HealthCheckSettings()
    /// The store section.
    public var store: StoreSection
    /// Matriarch only: the `guard` section.
    public var guardProcess = GuardSettings()
    /// The whole merged tree, for top-level sections of plugins and for display.
    public var tree: ConfigurationNode

    public init(scope: String, name: String, store: StoreSection, tree: ConfigurationNode? = nil) {
        self.scope = scope
        self.name = name
        self.store = store
        self.tree = tree ?? ConfigurationNode(.map([]), at: SourceMark(source: "built-in defaults"))
    }
}

extension Settings: CustomStringConvertible, CustomReflectable {
    /// Names only, because the tree contains passwords.
    public var description: String { "Settings(scope: \(scope), name: \(name), store: \(store.name))" }
    public var customMirror: Mirror { Mirror(self, children: ["scope": scope, "name": name, "store": store.name]) }
}

/// The section of the coordination store; the store's plugin decodes it.
public struct StoreSection: Sendable, Equatable {
    /// The section's name, which is also the plugin's: `zookeeper`, `embedded`.
    public var name: String
    public var node: ConfigurationNode

    public init(name: String, node: ConfigurationNode) {
        self.name = name
        self.node = node
    }
}

extension StoreSection: CustomStringConvertible, CustomReflectable {
    public var description: String { "StoreSection(\(name))" }
    public var customMirror: Mirror { Mirror(self, children: ["name": name]) }
}

/// The settings for an operator's command: no PostgreSQL, and scope and name are optional.
public struct OperatorSettings: Sendable, Equatable {
    public var scope: String?
    public var name: String?
    public var namespace = SettingsTable.text("namespace")
    public var control = ControlSettings()
    public var store: StoreSection
    /// Nil unless the file is an agent's.
    public var stateDirectory: String?
}

/// `host:port`. The host is as configured: a name, an address (IPv6 without brackets), or `*` or empty for all
/// addresses.
public struct HostPort: Hashable, Sendable, CustomStringConvertible {
    public var host: String
    public var port: Int

    public init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    /// The host, with brackets if it is an IPv6 address.
    public var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    /// Whether this means all addresses of the host, so that other members cannot connect to it.
    public var isWildcard: Bool { ["", "*", "0.0.0.0", "::"].contains(host) }
}

/// A user name with its password, for basic authentication.
public struct BasicCredentials: Hashable, Sendable {
    public var username: String
    public var password: Secret

    public init(username: String, password: Secret) {
        self.username = username
        self.password = password
    }
}

/// A name and a string: a header, or a logger and its level.
public struct NamedText: Hashable, Sendable {
    public var name: String
    public var value: String
}

/// One long option of a PostgreSQL program: `--name` or `--name=value`.
public struct CommandOption: Hashable, Sendable, CustomStringConvertible {
    /// Without the dashes.
    public var name: String
    public var value: String?

    /// The option as an argument: `--data-checksums`, `--encoding=UTF8`.
    public var description: String { value.map { "--\(name)=\($0)" } ?? "--\(name)" }
}

/// `log`.
public struct LogSettings: Sendable, Equatable {
    /// The format of a line.
    public enum Kind: Sendable, Equatable { case plain, json }

    /// Python's log levels, as in Patroni's files.
    public enum Level: Int, Sendable, Comparable, CaseIterable {
        case debug = 10
        case info = 20
        case warning = 30
        case error = 40
        case critical = 50

        public static func < (left: Level, right: Level) -> Bool { left.rawValue < right.rawValue }
    }

    /// A logger with a level of its own.
    public struct Logger: Sendable, Equatable {
        public var name: String
        public var level: Level
    }

    public var kind = Kind.plain
    public var level = Level.info
    public var tracebackLevel = Level.error
    /// `format` and `dateformat`.
    public var lineFormat = LogFormat()
    /// Added to each json record.
    public var staticFields = JSONObject()
    public var maximumQueueSize = SettingsTable.number("log.max_queue_size")
    /// Nil means standard error.
    public var directory: String?
    public var fileCount = SettingsTable.number("log.file_num")
    public var fileSize = SettingsTable.number("log.file_size")
    /// The log file's mode; nil means 0640 minus the umask.
    public var fileMode: Int?
    public var loggers: [Logger] = []
    public var deduplicatesHeartbeat = false

    public init() {}
}

/// `restapi`.
public struct RESTAPISettings: Sendable, Equatable {
    /// Whether clients must show a certificate.
    public enum ClientVerification: String, Sendable, Equatable { case none, optional, required }
    /// What the `Server` header reveals.
    public enum ServerTokens: Sendable, Equatable { case original, minimal, productOnly }

    public var listen = HostPort(host: "127.0.0.1", port: 8008)
    /// The address published to other members; by default `listen`.
    public var connectAddress = HostPort(host: "127.0.0.1", port: 8008)
    /// Whether the file has only a wildcard address, so that ``connectAddress`` is the loopback address.
    var isConnectAddressSubstitute = false
    public var authentication: BasicCredentials?
    /// TLS is enabled if this is set.
    public var certificateFile: String?
    public var keyFile: String?
    public var keyFilePassword: Secret?
    public var caFile: String?
    public var ciphers: String?
    public var clientVerification = ClientVerification.none
    public var allowlist: [String] = []
    public var allowlistIncludesMembers = false
    public var httpExtraHeaders: [NamedText] = []
    public var httpsExtraHeaders: [NamedText] = []
    /// Matriarch only.
    public var servesPage = SettingsTable.flag("restapi.ui")
    /// Matriarch only.
    public var protectsDecisions = SettingsTable.flag("restapi.protect_decisions")
    public var requestQueueSize = SettingsTable.number("restapi.request_queue_size")
    public var threadPoolSize = SettingsTable.number("restapi.thread_pool_size")
    public var serverTokens = ServerTokens.original

    /// Whether the API uses TLS.
    public var usesTLS: Bool { certificateFile != nil }

    public init() {}
}

/// `ctl`: how operators' commands and agents connect to the members' APIs.
///
/// Missing credentials and CA file are taken from `restapi`, as Patroni does.
public struct ControlSettings: Sendable, Equatable {
    public var authentication: BasicCredentials?
    public var isInsecure = false
    public var caFile: String?
    public var certificateFile: String?
    public var keyFile: String?
    public var keyFilePassword: Secret?

    public init() {}
}

/// `bootstrap`.
public struct BootstrapSettings: Sendable, Equatable {
    /// The first dynamic configuration of a new cluster, as JSON; empty if not set.
    public var dynamic = JSONObject()
    /// The same with positions.
    public var dynamicNode: ConfigurationNode?
    public var method = SettingsTable.text("bootstrap.method")
    public var initdb: [CommandOption] = []
    /// The sections of methods by name (`bootstrap.<method>`, also `initdb`); the method's plugin decodes them.
    public var methods: [String: ConfigurationNode] = [:]
    /// Lines for `pg_hba.conf`, used if `postgresql.pg_hba` is not set; nil if not set.
    public var pgHBA: [String]?
    /// `post_bootstrap`, or its old name `post_init`.
    public var postBootstrap: String?

    public init() {}
}

/// `watchdog`.
public struct WatchdogSettings: Sendable, Equatable {
    public enum Mode: String, Sendable, Equatable { case off, automatic, required }

    public var mode = Mode.automatic
    public var device = SettingsTable.text("watchdog.device")
    /// In seconds; -1 means that the timeout is half of `ttl`.
    public var safetyMargin = SettingsTable.number("watchdog.safety_margin")

    public init() {}
}

/// `diverged_data`, Matriarch only: how much data is kept that the cluster went on without. The newest is always kept.
public struct DivergedDataSettings: Sendable, Equatable {
    /// How many pieces.
    public var keep = SettingsTable.number("diverged_data.keep")
    /// Their size all together, in bytes.
    public var maximumSize = SettingsTable.number("diverged_data.max_size")

    public init() {}
}

/// `guard`, Matriarch only: the process that stops PostgreSQL when the lease expires.
public struct GuardSettings: Sendable, Equatable {
    /// The guard's executable. If nil: `matriarch-guard` next to the agent's executable, else in `PATH`.
    public var executable: String?

    public init() {}
}
