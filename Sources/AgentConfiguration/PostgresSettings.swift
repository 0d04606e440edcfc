import ClusterModel
public import ConfigurationTree

/// `postgresql`: from the local configuration, or merged with the dynamic configuration.
public struct PostgresSettings: Sendable, Equatable {
    /// The addresses to listen on, in PostgreSQL's syntax (`*`, names, addresses).
    public var listenAddresses: [String] = ["127.0.0.1"]
    public var port = 5432
    /// The address published to other members; by default the first listen address.
    public var connectAddress = HostPort(host: "127.0.0.1", port: 5432)
    /// Whether the file has only a wildcard address, so that ``connectAddress`` is the loopback address.
    var isConnectAddressSubstitute = false
    public var proxyAddress: HostPort?
    public var dataDirectory = ""
    /// `config_dir`; by default the data directory.
    public var configDirectory = ""
    /// If nil, programs are found in `PATH`.
    public var binDirectory: String?
    /// Alternative names of the programs.
    public var binaryNames: [PostgresProgram: String] = [:]
    /// The database that the agent connects to.
    public var database = SettingsTable.text("postgresql.database")
    /// The password file, which the agent overwrites. If nil, the runtime uses `pgpass` in the user's home directory.
    public var pgpass: String?
    public var authentication = PostgresAuthentication()
    public var kerberosServiceName: String?
    public var usesUnixSocket = false
    public var usesUnixSocketForReplication = false
    /// `parameters`, with values in PostgreSQL's syntax. In an effective configuration they exclude the controlled
    /// ones.
    public var parameters = ParameterList()
    public var parametersPrimary: ParameterList?
    public var parametersReplica: ParameterList?
    public var parametersStandbyLeader: ParameterList?
    /// The lines of pg_hba.conf; nil if not configured.
    public var pgHBA: [String]?
    public var pgHBAPrimary: [String]?
    public var pgHBAReplica: [String]?
    public var pgHBAStandbyLeader: [String]?
    public var pgIdent: [String]?
    public var pgIdentPrimary: [String]?
    public var pgIdentReplica: [String]?
    public var pgIdentStandbyLeader: [String]?
    /// The file to include instead of `<base>.base.conf`.
    public var customConf: String?
    public var configBaseName = SettingsTable.text("postgresql.config_base_name")
    /// Settings for standbys, without recovery targets, `primary_conninfo` and `primary_slot_name`.
    public var recoveryConf = ParameterList()
    public var callbacks = CallbackSettings()
    /// The same as a node, for the plugin that decodes it.
    public var callbacksNode: ConfigurationNode?
    /// The replica methods, tried in this order; by default `["basebackup"]`.
    public var createReplicaMethods: [String] = ["basebackup"]
    /// The sections of replica methods by name (`postgresql.<method>`, also `basebackup`); the method's plugin decodes
    /// them.
    public var methods: [String: ConfigurationNode] = [:]
    public var basebackup: [CommandOption] = []
    /// Additional options of pg_rewind.
    public var rewind: [CommandOption] = []
    public var usesPgRewind = false
    public var usesSlots = true
    public var removesDataDirectoryOnRewindFailure = false
    public var removesDataDirectoryOnDivergedTimelines = false
    /// Whether the old data may be removed before a new copy is made, if there is not enough disk space for both.
    public var removesDataDirectoryIfCopyDoesNotFit = false
    public var pgCtlTimeout = SettingsTable.duration("postgresql.pg_ctl_timeout")
    /// The hooks that the agent waits for.
    public var prePromote = Hook(timeout: SettingsTable.duration("postgresql.pre_promote_timeout"))
    public var preSwitchover = Hook(timeout: SettingsTable.duration("postgresql.pre_switchover_timeout"))
    public var holdClients = Hook(timeout: SettingsTable.duration("postgresql.hold_clients_timeout"))
    public var releaseClients = Hook(timeout: SettingsTable.duration("postgresql.release_clients_timeout"))
    public var releaseClientsAfter = SettingsTable.duration("postgresql.release_clients_after")
    public var beforeStop = Hook(timeout: SettingsTable.duration("postgresql.before_stop_timeout"))

    public init() {}

    /// The path or name that starts a program.
    public func executable(_ program: PostgresProgram) -> String {
        let name = binaryNames[program] ?? program.rawValue
        guard let binDirectory, !name.contains("/") else { return name }
        return binDirectory.hasSuffix("/") ? binDirectory + name : binDirectory + "/" + name
    }
}

/// A command that the agent waits for.
public struct Hook: Hashable, Sendable {
    /// Split as a shell does; nil if none is configured.
    public var line: String?
    /// A callback that runs longer than this is terminated and counts as failed; nil means no timeout.
    public var timeout: Duration?
}

/// A PostgreSQL program that the agent runs.
public enum PostgresProgram: String, Sendable, CaseIterable {
    case pgCtl = "pg_ctl"
    case initdb
    case pgControldata = "pg_controldata"
    case pgBasebackup = "pg_basebackup"
    case postgres
    case pgIsready = "pg_isready"
    case pgRewind = "pg_rewind"
    /// Used by pg_rewind; the configuration cannot rename it.
    case pgWaldump = "pg_waldump"
}

/// `postgresql.authentication`.
public struct PostgresAuthentication: Sendable, Equatable {
    public var superuser = PostgresCredentials()
    public var replication = PostgresCredentials()
    /// If nil, the superuser is used.
    public var rewind: PostgresCredentials?

    public init() {}
}

/// How a role connects.
public struct PostgresCredentials: Sendable, Equatable {
    public var username: String?
    public var password: Secret?
    /// `sslmode`, `sslcert` and so on, with libpq's names, in order; without `sslpassword`.
    public var options: [NamedText] = []
    public var sslPassword: Secret?
}

/// `postgresql.callbacks`, except for what belongs to the plugins: the commands and their `timeout`.
public struct CallbackSettings: Sendable, Equatable {
    /// How long a newer event waits for a running callback before that callback is terminated.
    public var newerEventWaits = SettingsTable.duration("postgresql.callbacks.newer_event_waits")
    /// How often a callback that failed is repeated.
    public var retries = SettingsTable.number("postgresql.callbacks.retries")

    public init() {}
}

/// One PostgreSQL setting, with its value in the syntax of postgresql.conf, but not yet quoted.
public struct PostgresParameter: Hashable, Sendable {
    public var name: String
    public var value: String
}

/// PostgreSQL settings in the order of the file. Names are case-insensitive.
public struct ParameterList: Sendable, Equatable, Sequence, ExpressibleByDictionaryLiteral {
    public private(set) var entries: [PostgresParameter]
    /// The index of each setting by its lower-case name, because a configuration may have many.
    private var places: [String: Int] = [:]

    public init(_ entries: some Sequence<PostgresParameter> = []) {
        self.entries = []
        for entry in entries { self[entry.name] = entry.value }
    }

    public init(dictionaryLiteral elements: (String, String)...) {
        self.init(elements.map { PostgresParameter(name: $0.0, value: $0.1) })
    }

    public var names: [String] { entries.map(\.name) }

    public func makeIterator() -> IndexingIterator<[PostgresParameter]> { entries.makeIterator() }

    public subscript(name: String) -> String? {
        get { places[name.lowercased()].map { entries[$0].value } }
        set {
            let key = name.lowercased()
            switch (places[key], newValue) {
            case (let index?, let value?): entries[index] = PostgresParameter(name: name, value: value)
            case (let index?, nil):
                entries.remove(at: index)
                places = places.filter { $0.key != key }.mapValues { $0 > index ? $0 - 1 : $0 }
            case (nil, let value?):
                places[key] = entries.count
                entries.append(PostgresParameter(name: name, value: value))
            case (nil, nil): break
            }
        }
    }

    /// Removes several settings at once.
    public mutating func removeAll(where isUnwanted: (PostgresParameter) -> Bool) {
        self = ParameterList(entries.filter { !isUnwanted($0) })
    }

    /// These settings merged with others, which win.
    public func merging(_ others: ParameterList) -> ParameterList {
        var result = self
        for other in others { result[other.name] = other.value }
        return result
    }
}
