import ConfigurationTree

/// Decodes `postgresql` from a file, from the dynamic configuration, or from both merged.
struct PostgresDecoding {
    /// The origin of the section.
    enum Layer {
        case local, dynamic
        /// Local merged over dynamic: both have been checked.
        case effective
    }

    /// Settings that only the local configuration can have.
    static let localKeys: Set<String> = [
        "connect_address", "proxy_address", "listen", "config_dir", "data_dir", "pgpass", "authentication",
    ]
    static let credentialOptions = [
        "sslmode", "sslcert", "sslkey", "sslrootcert", "sslcrl", "sslcrldir", "gssencmode", "channel_binding",
        "sslnegotiation",
    ]
    static let forbiddenBasebackup: Set<String> = [
        "pgdata", "format", "wal-method", "xlog-method", "gzip", "version", "dbname", "host", "port", "username",
        "password",
    ]
    static let forbiddenRewind: Set<String> = [
        "target-pgdata", "source-pgdata", "source-server", "write-recovery-conf", "dry-run", "restore-target-wal",
        "config-file", "no-ensure-shutdown", "version", "help",
    ]

    let reader: ConfigurationReader
    let layer: Layer
    private var settings = PostgresSettings()

    static func decode(_ reader: ConfigurationReader, _ layer: Layer) -> PostgresSettings {
        var decoding = PostgresDecoding(reader: reader, layer: layer)
        decoding.run()
        return decoding.settings
    }

    private init(reader: ConfigurationReader, layer: Layer) {
        self.reader = reader
        self.layer = layer
    }

    /// How a value is reported that Patroni ignores. A change of the dynamic configuration is refused, because that stops
    /// no agent.
    private var severity: ConfigurationComplaint.Severity { layer == .dynamic ? .error : .warning }

    private func flag(_ key: String) -> Bool { reader.flag(key, isStrict: layer == .dynamic) }

    private mutating func run() {
        if layer == .dynamic {
            for key in Self.localKeys.union(["bin_dir", "bin_name"]).sorted() where reader.has(key) {
                reader.warn(key, "can only be set in each member's own file; ignored in the dynamic configuration")
            }
            reader.allow(Self.localKeys)
            reader.allow("bin_dir", "bin_name", "database", "krbsrvname")
        } else {
            place()
            settings.authentication = authentication()
        }
        if layer == .local, reader.has("use_slots") {
            reader.warn(
                "use_slots",
                "can only be set in the dynamic configuration, for the whole cluster; ignored in a local file")
        }
        files()
        parameters()
        methods()
        behaviour()
    }

    // MARK: Where it is

    private mutating func place() {
        listen()
        (settings.connectAddress, settings.isConnectAddressSubstitute) = reader.connectAddress(
            listeningOn: HostPort(host: settings.listenAddresses.first ?? "", port: settings.port))
        settings.proxyAddress = reader.hostPortIfSet("proxy_address", defaultPort: settings.port)
        settings.dataDirectory = AbsolutePath.of(reader.requiredString("data_dir", "PostgreSQL's data directory"))
        settings.configDirectory = AbsolutePath.of(reader.stringIfSet("config_dir") ?? settings.dataDirectory)
        settings.binDirectory = reader.stringIfSet("bin_dir")
        if let names = reader.reader(for: "bin_name") {
            for program in PostgresProgram.allCases where program != .pgWaldump {
                settings.binaryNames[program] = names.stringIfSet(program.rawValue)
            }
        }
        settings.database = reader.stringIfSet("database") ?? "postgres"
        settings.pgpass = reader.stringIfSet("pgpass").map(AbsolutePath.of)
        settings.kerberosServiceName = reader.stringIfSet("krbsrvname")
    }

    private mutating func listen() {
        let text = reader.requiredString("listen", "the addresses to listen on: address[,address]:port, '*:5432'")
        guard !text.isEmpty, let (hosts, port) = reader.addresses("listen", text, defaultPort: 5432) else { return }
        settings.port = port
        settings.listenAddresses = hosts
        if settings.listenAddresses.isEmpty { settings.listenAddresses = ["*"] }
    }

    private func authentication() -> PostgresAuthentication {
        var result = PostgresAuthentication()
        if reader.has("authentication"), let section = reader.reader(for: "authentication") {
            result.superuser = credentials("superuser", in: section) ?? PostgresCredentials()
            result.replication = credentials("replication", in: section) ?? PostgresCredentials()
            result.rewind = credentials("rewind", in: section)
            if result.replication.username == nil {
                section.complain(
                    section.has("replication") ? "replication.username" : "replication",
                    "missing; standbys connect as this role: {username: ..., password: ...}")
            }
            reader.allow("superuser", "replication", "pg_rewind")
        } else {
            // Old places of these sections.
            result.superuser = credentials("superuser", in: reader) ?? PostgresCredentials()
            result.replication = credentials("replication", in: reader) ?? PostgresCredentials()
            result.rewind = credentials("pg_rewind", in: reader)
            reader.allow("authentication")
            if result.replication.username == nil {
                reader.complain(
                    "authentication", "missing; set at least replication: {username: ..., password: ...}")
            }
        }
        return result
    }

    private func credentials(_ key: String, in section: ConfigurationReader) -> PostgresCredentials? {
        guard let role = section.givenSection(key) else { return nil }
        var result = PostgresCredentials(username: role.stringIfSet("username"), password: role.secret("password"))
        for option in Self.credentialOptions {
            if let value = role.stringIfSet(option) { result.options.append(NamedText(name: option, value: value)) }
        }
        result.sslPassword = role.secret("sslpassword")
        return result
    }

    // MARK: What is written into files

    private mutating func files() {
        settings.pgHBA = reader.accessRules("pg_hba")
        settings.pgHBAPrimary = reader.accessRules("pg_hba_primary")
        settings.pgHBAReplica = reader.accessRules("pg_hba_replica")
        settings.pgHBAStandbyLeader = reader.accessRules("pg_hba_standby_leader")
        settings.pgHosts = reader.lines("pg_hosts")
        settings.pgIdent = reader.lines("pg_ident")
        settings.pgIdentPrimary = reader.lines("pg_ident_primary")
        settings.pgIdentReplica = reader.lines("pg_ident_replica")
        settings.pgIdentStandbyLeader = reader.lines("pg_ident_standby_leader")
        settings.customConf = reader.stringIfSet("custom_conf")
        settings.configBaseName = reader.stringIfSet("config_base_name") ?? "postgresql"
        if let recovery = reader.parameters("recovery_conf", severity) {
            settings.recoveryConf = recovery
            settings.recoveryConf.removeAll { setting in
                if Self.isOwned(setting) {
                    reader.warn("recovery_conf", "'\(setting.name)' is set by the agent; ignored here")
                }
                return Self.isOwned(setting)
            }
        }
    }

    /// Whether the agent decides this recovery setting of a standby.
    private static func isOwned(_ setting: PostgresParameter) -> Bool {
        let name = setting.name.lowercased()
        return name.hasPrefix("recovery_target") && (name, setting.value) != ("recovery_target_timeline", "latest")
            || ["primary_conninfo", "primary_slot_name"].contains(name)
    }

    private func parameters(_ key: String) -> ParameterList? {
        var list = reader.parameters(key, severity)
        list?.removeAll { setting in
            if Self.isOwned(setting) { warn(about: setting.name, in: key, "is set by the agent; ignored here") }
            return Self.isOwned(setting)
        }
        return list
    }

    private mutating func parameters() {
        settings.parameters = parameters("parameters") ?? ParameterList()
        settings.parametersPrimary = roleParameters("parameters_primary")
        settings.parametersReplica = roleParameters("parameters_replica")
        settings.parametersStandbyLeader = roleParameters("parameters_standby_leader")
        guard layer == .local else { return }
        for name in settings.parameters.names where ControlledParameters.isControlled(name) {
            settings.parameters[name] = nil
            warn(
                about: name, in: "parameters",
                ControlledParameters.isDerived(name)
                    ? "is set by the agent from listen and scope; ignored here"
                    : "must be the same on all members, so it can only be set in the dynamic configuration; ignored here"
            )
        }
    }

    private func roleParameters(_ key: String) -> ParameterList? {
        guard var list = parameters(key) else { return nil }
        for name in list.names where ControlledParameters.isControlled(name) {
            list[name] = nil
            warn(about: name, in: key, "is controlled by the agent and cannot differ by role; ignored")
        }
        return list
    }

    private func warn(about name: String, in key: String, _ message: String) {
        let section = reader.node[key]
        let mark = section?.pairs.last { $0.key.lowercased() == name.lowercased() }?.keyMark ?? section?.mark
        reader.complain(.warning, at: mark ?? reader.node.mark, path: reader.path(of: key) + "." + name, message)
    }

    // MARK: Methods, scripts, switches

    private mutating func methods() {
        let key = reader.has("create_replica_methods") ? "create_replica_methods" : "create_replica_method"
        reader.allow("create_replica_methods", "create_replica_method")
        if let methods = reader.stringList(key), !methods.isEmpty { settings.createReplicaMethods = methods }
        settings.basebackup =
            reader.options("basebackup", forbidden: Self.forbiddenBasebackup, severity, program: "pg_basebackup") ?? []
        for option in settings.basebackup {
            let words = option.description.split(separator: "=", maxSplits: 1)
            guard words.count == 2, ["--max-rate", "--max_rate"].contains(words[0]),
                TransferRate(String(words[1])) == nil
            else { continue }
            reader.warn(
                "basebackup",
                "max-rate: '\(words[1])' is not a rate \(TransferRate.expectation); copies will not be limited")
        }
        settings.rewind =
            reader.options("rewind", forbidden: Self.forbiddenRewind, severity, program: "pg_rewind") ?? []
        let wanted = Set(settings.createReplicaMethods)
        for pair in reader.node.pairs {
            // A method that is not in use may stay in the file; it is recognised by its command.
            guard
                wanted.contains(pair.key) || pair.key == "basebackup"
                    || (pair.value["command"] != nil && pair.key != "parameters")
            else { continue }
            reader.allow(pair.key)
            settings.methods[pair.key] = pair.value.isEmpty ? ConfigurationNode(.null, at: pair.value.mark) : pair.value
            if pair.key != "basebackup", !pair.value.isMap, !pair.value.isEmpty {
                reader.complain(pair.key, "expected a mapping (command: ...), found \(pair.value.kind)")
            }
        }
        settings.callbacksNode = reader.node("callbacks").flatMap {
            $0.isEmpty ? nil : $0.removingEmpty("on_start", "on_stop", "on_restart", "on_reload", "on_role_change")
        }
        if let callbacks = reader.reader(for: "callbacks") {
            callbacks.allow("on_start", "on_stop", "on_restart", "on_reload", "on_role_change", "timeout")
            // A mapping is the section of another callback plugin, which checks it.
            callbacks.allow(callbacks.node.pairs.lazy.filter(\.value.isMap).map(\.key))
            settings.callbacks.newerEventWaits = callbacks.duration(
                "newer_event_waits", in: .zero ... .seconds(3600), default: settings.callbacks.newerEventWaits)
            settings.callbacks.retries = callbacks.int("retries", in: 0...100, default: settings.callbacks.retries)
        }
        hook("pre_promote", &settings.prePromote)
        hook("pre_switchover", &settings.preSwitchover)
        hook("hold_clients", &settings.holdClients)
        hook("release_clients", &settings.releaseClients)
        settings.releaseClientsAfter = reader.duration(
            "release_clients_after", in: .seconds(1) ... .seconds(3600), default: settings.releaseClientsAfter)
        hook("before_stop", &settings.beforeStop)
    }

    /// `<name>` and `<name>_timeout`; 0 means no limit.
    private func hook(_ name: String, _ hook: inout Hook) {
        if let line = reader.stringIfSet(name), !line.allSatisfy(\.isWhitespace) { hook.line = line }
        if let timeout = reader.duration("\(name)_timeout", in: .zero ... .seconds(86_400)) {
            hook.timeout = timeout == .zero ? nil : timeout
        }
    }

    private mutating func behaviour() {
        settings.usesUnixSocket = flag("use_unix_socket")
        settings.usesUnixSocketForReplication = flag("use_unix_socket_repl")
        settings.usesPgRewind = flag("use_pg_rewind")
        reader.allow("use_slots")
        if layer != .local { settings.usesSlots = reader.bool("use_slots", default: true) }
        settings.removesDataDirectoryOnRewindFailure = flag("remove_data_directory_on_rewind_failure")
        settings.removesDataDirectoryOnDivergedTimelines = flag("remove_data_directory_on_diverged_timelines")
        settings.removesDataDirectoryIfCopyDoesNotFit = reader.bool(
            "remove_data_directory_if_copy_does_not_fit", default: false)
        settings.pgCtlTimeout = reader.duration("pg_ctl_timeout")
    }
}
