import ClusterModel
package import ConfigurationTree

/// `postgresql`: from the local configuration, or merged with the dynamic configuration.
package struct PostgresSettings: Sendable, Equatable {
    /// The addresses to listen on, in PostgreSQL's syntax (`*`, names, addresses).
    package var listenAddresses: [String] = ["127.0.0.1"]
    package var port = 5432
    /// The address published to other members; by default the first listen address.
    package var connectAddress = HostPort(host: "127.0.0.1", port: 5432)
    /// Whether the file has only a wildcard address, so that ``connectAddress`` is the loopback address.
    var isConnectAddressSubstitute = false
    package var proxyAddress: HostPort?
    package var dataDirectory = ""
    /// `config_dir`; by default the data directory.
    package var configDirectory = ""
    /// If nil, programs are found in `PATH`.
    package var binDirectory: String?
    /// Alternative names of the programs.
    package var binaryNames: [PostgresProgram: String] = [:]
    /// The database that the agent connects to.
    package var database = SettingsTable.text("postgresql.database")
    /// The password file, which the agent overwrites. If nil, the runtime uses `pgpass` in the user's home directory.
    package var pgpass: String?
    package var authentication = PostgresAuthentication()
    package var kerberosServiceName: String?
    package var usesUnixSocket = false
    package var usesUnixSocketForReplication = false
    /// `parameters`, with values in PostgreSQL's syntax. In an effective configuration they exclude the controlled
    /// ones.
    package var parameters = ParameterList()
    package var parametersPrimary: ParameterList?
    package var parametersReplica: ParameterList?
    package var parametersStandbyLeader: ParameterList?
    /// The lines of pg_hba.conf; nil if not configured.
    package var pgHBA: [String]?
    package var pgHBAPrimary: [String]?
    package var pgHBAReplica: [String]?
    package var pgHBAStandbyLeader: [String]?
    package var pgIdent: [String]?
    package var pgIdentPrimary: [String]?
    package var pgIdentReplica: [String]?
    package var pgIdentStandbyLeader: [String]?
    package var pgHosts: [String]?
    /// The file to include instead of `<base>.base.conf`.
    package var customConf: String?
    package var configBaseName = SettingsTable.text("postgresql.config_base_name")
    /// Settings for standbys, without recovery targets, `primary_conninfo` and `primary_slot_name`.
    package var recoveryConf = ParameterList()
    package var callbacks = CallbackSettings()
    /// The same as a node, for the plugin that decodes it.
    package var callbacksNode: ConfigurationNode?
    /// The replica methods, tried in this order; by default `["basebackup"]`.
    package var createReplicaMethods: [String] = ["basebackup"]
    /// The sections of replica methods by name (`postgresql.<method>`, also `basebackup`); the method's plugin decodes
    /// them.
    package var methods: [String: ConfigurationNode] = [:]
    package var basebackup: [CommandOption] = []
    /// Additional options of pg_rewind.
    package var rewind: [CommandOption] = []
    package var usesPgRewind = false
    package var usesSlots = true
    package var removesDataDirectoryOnRewindFailure = false
    package var removesDataDirectoryOnDivergedTimelines = false
    /// Whether the old data may be removed before a new copy is made, if there is not enough disk space for both.
    package var removesDataDirectoryIfCopyDoesNotFit = false
    package var pgCtlTimeout = SettingsTable.duration("postgresql.pg_ctl_timeout")
    /// The hooks that the agent waits for.
    package var prePromote = Hook(timeout: SettingsTable.duration("postgresql.pre_promote_timeout"))
    package var preSwitchover = Hook(timeout: SettingsTable.duration("postgresql.pre_switchover_timeout"))
    package var holdClients = Hook(timeout: SettingsTable.duration("postgresql.hold_clients_timeout"))
    package var releaseClients = Hook(timeout: SettingsTable.duration("postgresql.release_clients_timeout"))
    package var releaseClientsAfter = SettingsTable.duration("postgresql.release_clients_after")
    package var beforeStop = Hook(timeout: SettingsTable.duration("postgresql.before_stop_timeout"))

    package init() {}

    /// Whether `pg_hba.conf` changes with the member's role.
    package var hasRulesByRole: Bool { pgHBAPrimary != nil || pgHBAReplica != nil || pgHBAStandbyLeader != nil }

    /// The path or name that starts a program.
    package func executable(_ program: PostgresProgram) -> String {
        let name = binaryNames[program] ?? program.rawValue
        guard let binDirectory, !name.contains("/") else { return name }
        return binDirectory.hasSuffix("/") ? binDirectory + name : binDirectory + "/" + name
    }
}

/// A command that the agent waits for.
package struct Hook: Hashable, Sendable {
    /// Split as a shell does; nil if none is configured.
    package var line: String?
    /// A callback that runs longer than this is terminated and counts as failed; nil means no timeout.
    package var timeout: Duration?
}

/// A PostgreSQL program that the agent runs.
package enum PostgresProgram: String, Sendable, CaseIterable {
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
package struct PostgresAuthentication: Sendable, Equatable {
    package var superuser = PostgresCredentials()
    package var replication = PostgresCredentials()
    /// If nil, the superuser is used.
    package var rewind: PostgresCredentials?

    package init() {}
}

/// How a role connects.
package struct PostgresCredentials: Sendable, Equatable {
    package var username: String?
    package var password: Secret?
    /// `sslmode`, `sslcert` and so on, with libpq's names, in order; without `sslpassword`.
    package var options: [NamedText] = []
    package var sslPassword: Secret?
}

/// `postgresql.callbacks`, except for what belongs to the plugins: the commands and their `timeout`.
package struct CallbackSettings: Sendable, Equatable {
    /// How long a newer event waits for a running callback before that callback is terminated.
    package var newerEventWaits = SettingsTable.duration("postgresql.callbacks.newer_event_waits")
    /// How often a callback that failed is repeated.
    package var retries = SettingsTable.number("postgresql.callbacks.retries")

    package init() {}
}

/// One PostgreSQL setting, with its value in the syntax of postgresql.conf, but not yet quoted.
package struct PostgresParameter: Hashable, Sendable {
    package var name: String
    package var value: String
}

/// PostgreSQL settings in the order of the file. Names are case-insensitive.
package struct ParameterList: Sendable, Equatable, Sequence, ExpressibleByDictionaryLiteral {
    package private(set) var entries: [PostgresParameter]
    /// The index of each setting by its lower-case name, because a configuration may have many.
    private var places: [String: Int] = [:]

    package init(_ entries: some Sequence<PostgresParameter> = []) {
        self.entries = []
        for entry in entries { self[entry.name] = entry.value }
    }

    package init(dictionaryLiteral elements: (String, String)...) {
        self.init(elements.map { PostgresParameter(name: $0.0, value: $0.1) })
    }

    package var names: [String] { entries.map(\.name) }

    package func makeIterator() -> IndexingIterator<[PostgresParameter]> { entries.makeIterator() }

    package subscript(name: String) -> String? {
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
    package mutating func removeAll(where isUnwanted: (PostgresParameter) -> Bool) {
        self = ParameterList(entries.filter { !isUnwanted($0) })
    }

    /// These settings merged with others, which win.
    package func merging(_ others: ParameterList) -> ParameterList {
        var result = self
        for other in others { result[other.name] = other.value }
        return result
    }
}
