package import AgentConfiguration
import ChildProcesses
import ClusterModel
import ConfigurationTree
import HighAvailability
import PeerClient
package import PluginInterfaces
import PostgresControl

/// What an agent needs: the checked settings, the plugins, and the sources of the configuration.
package struct AgentSetup: Sendable {
    package var settings: Settings
    package var registry: PluginRegistry
    /// The configuration's absolute path, for reloads and for commands; nil if there are only environment variables.
    package var configurationPath: String?
    /// The environment at the start.
    package var environment: [String: String]
    /// Whether the program or its systemd unit is named `patroni`.
    package var hasPatronisName = false
    /// The systemd unit whose main process the agent is.
    package var unit: String?
    /// The configured `pgpass` is not writable: use the state directory.
    var usesOwnPassfile = false

    package init(
        settings: Settings, registry: PluginRegistry, configurationPath: String?, environment: [String: String]
    ) {
        self.settings = settings
        self.registry = registry
        self.configurationPath = configurationPath.map(AbsolutePath.of)
        self.environment = environment
    }

    /// `/<namespace>/<scope>/` with single slashes.
    package var root: String {
        "/" + (settings.namespace + "/" + settings.scope).split(separator: "/").joined(separator: "/") + "/"
    }

    /// Checks whether `postgresql.pgpass` can be used: in a shared directory such as /tmp, another user may own the
    /// file. Returns the reason if not. Passwords are written when the agent connects.
    mutating func choosePassfile() -> String? {
        guard let path = settings.postgresql.pgpass else { return nil }
        do throws(PostgresError) {
            try Passfile.prepare(path)
            return nil
        } catch {
            usesOwnPassfile = true
            return "\(error); using \(settings.stateDirectory)/pgpass instead of postgresql.pgpass"
        }
    }

    /// By default, the `TimeoutStopSec` of the packaged unit, the `TimeoutSec` of Patroni's, or the grace period of `docker stop`.
    ///
    /// A unit without `Type=notify` is not the packaged one, and was probably written for Patroni. A budget that is too short
    /// costs seconds, whereas one that is too long lets systemd kill the agent.
    var stopTimeout: Duration {
        if let configured = settings.stopTimeout { return configured }
        if environment["NOTIFY_SOCKET"] != nil { return .seconds(hasPatronisName ? 30 : 300) }
        return .seconds(environment["INVOCATION_ID"] != nil ? 30 : 10)
    }

    var apiURL: String { "\(settings.restAPI.usesTLS ? "https" : "http")://\(settings.restAPI.connectAddress)/patroni" }

    var identity: MemberIdentity {
        let postgres = settings.postgresql
        var identity = MemberIdentity(
            name: settings.name, scope: settings.scope,
            connURL: "postgres://\(postgres.connectAddress)/\(postgres.database)",
            apiURL: apiURL,
            proxyURL: postgres.proxyAddress.map { "postgres://\($0)/\(postgres.database)" },
            nonce: UInt64.random(in: 1 ... .max), instance: String(UInt64.random(in: 1 ... .max), radix: 16))
        identity.place = ListeningPlace(
            addresses: postgres.listenAddresses.joined(separator: ","), port: postgres.port)
        identity.unit = unit
        return identity
    }

    /// The replica method with this name; nil if no plugin provides it.
    func replicaMethod(
        _ name: String, _ effective: EffectiveConfiguration
    ) throws(ConfigurationComplaints) -> (any ReplicaCreationMethod)? {
        let section = effective.postgresql.methods[name]
        if let factory = registry.replica(name: name) { return try factory.makeMethod(section) }
        if name == ArchiveSetup.method, let archive = ArchiveSetup(self) {
            return try archive.factory.makeReplicaMethod(archive.section, scope: archive.scope)
        }
        return try registry.commands?.makeReplicaMethod(name: name, section)
    }

    /// The bootstrap method with this name; nil if no plugin provides it.
    func bootstrapMethod(_ name: String) throws(ConfigurationComplaints) -> (any BootstrapMethod)? {
        let section = settings.bootstrap?.methods[name]
        if let factory = registry.bootstrap(name: name) { return try factory.makeMethod(section) }
        if name == ArchiveSetup.method, let archive = ArchiveSetup(self) {
            return try archive.factory.makeBootstrapMethod(
                archive.section, scope: archive.scope, section, fetchCommand: archive.strictFetchCommand)
        }
        return try registry.commands?.makeBootstrapMethod(name: name, section)
    }

    var peerClientSettings: PeerClientSettings {
        let control = settings.control
        var result = PeerClientSettings()
        result.username = control.authentication?.username
        result.password = control.authentication?.password.value
        result.certificatePath = control.certificateFile
        result.keyPath = control.keyFile
        result.keyPassword = control.keyFilePassword?.value
        result.caPath = control.caFile
        result.readsProtectedDecisions = settings.restAPI.protectsDecisions
        return result.betweenAgents(insecure: control.isInsecure, verifiesHost: control.verifiesHost)
    }
}

/// The effective settings, local and dynamic, in the forms that the parts of the agent need.
struct SettingsInForce: Sendable {
    var effective: EffectiveConfiguration
    var machine: MachineSettings
    var layout: PostgresLayout
    var watchdog: WatchdogOrder

    init(_ setup: AgentSetup, _ effective: EffectiveConfiguration) {
        self.effective = effective
        let dynamic = effective.dynamic
        self.machine = MachineSettings(dynamic, effective.timing)
        self.machine.tags = setup.settings.tags
        self.machine.stopTimeout = setup.stopTimeout
        self.machine.bootstrapConfiguration = setup.settings.bootstrap?.dynamic
        self.machine.placeholder = setup.settings.placeholderComplaints(.error).first?.path
        self.machine.hasPostBootstrap = setup.settings.bootstrap?.postBootstrap != nil
        self.machine.hasPrePromote = effective.postgresql.prePromote.line != nil
        let check = setup.settings.healthCheck
        self.machine.ownCheckFailures = check.method == nil ? nil : check.failures
        self.machine.usesRewind = effective.postgresql.usesPgRewind
        self.machine.requiresWatchdog = setup.settings.watchdog.mode == .required
        let hooks = [
            effective.postgresql.preSwitchover, effective.postgresql.holdClients, effective.postgresql.beforeStop,
        ].filter { $0.line != nil }
        if !hooks.isEmpty {
            self.machine.hookTimeout = hooks.reduce(.zero) { $0 + ($1.timeout ?? .seconds(86_400)) }
        }
        self.machine.removesOldData =
            effective.postgresql.removesDataDirectoryOnRewindFailure
            || effective.postgresql.removesDataDirectoryOnDivergedTimelines
        self.machine.removesOldDataForRoom = effective.postgresql.removesDataDirectoryIfCopyDoesNotFit
        self.machine.copiesInPlace = effective.postgresql.createReplicaMethods.contains { name in
            (try? setup.replicaMethod(name, effective))?.keepsData == true
        }
        self.machine.keptData = KeptDataLimits(
            count: setup.settings.divergedData.keep, size: UInt64(setup.settings.divergedData.maximumSize))
        self.machine.copiesWithoutLeader = effective.postgresql.createReplicaMethods.contains { name in
            // An invalid one is reported when it is used.
            (try? setup.replicaMethod(name, effective))?.worksWithoutUpstream == true
        }
        self.watchdog = WatchdogOrder(setup.settings.watchdog, ttl: effective.timing.ttl)
        self.layout = Self.layout(setup, effective)
        ArchiveSetup(setup)?.complete(&self.layout, isStandbyCluster: dynamic.isStandbyCluster)
        self.machine.archives = !["off", "false", "no", "0"].contains(layout.parameter("archive_mode")?.lowercased())
        self.machine.differsByRole = layout.asPrimary != nil || layout.asReplica != nil
        self.machine.slots.standbySlots = standbySlotsMode
        self.machine.hasOwnStandbyNames = (layout.parameters + (layout.asPrimary?.parameters ?? [])).contains {
            $0.name.lowercased() == "synchronous_standby_names" && !$0.value.isEmpty
        }
    }

    /// The dynamic configuration's choice, unless PostgreSQL's parameters rule it out.
    private var standbySlotsMode: SlotSettings.StandbySlotsMode {
        // From version 19 on, a client can create a logical slot at any time. The value has no effect until one does.
        let isLogical = layout.controlledParameters.contains(ServerSetting("wal_level", "logical"))
        guard isLogical || effective.majorVersion ?? 0 >= 19 else { return .off }
        let parameters = layout.parameters + (layout.asPrimary?.parameters ?? [])
        let isSet = parameters.contains { $0.name.lowercased() == StandbySlotsValue.name }
        return isSet && effective.dynamic.managesStandbySlots != true ? .setBySite : machine.slots.standbySlots
    }

    private static func layout(_ setup: AgentSetup, _ effective: EffectiveConfiguration) -> PostgresLayout {
        let local = setup.settings.postgresql
        let postgres = effective.postgresql
        var layout = PostgresLayout(
            dataDirectory: local.dataDirectory, stateDirectory: setup.settings.stateDirectory,
            clusterName: setup.settings.scope, memberName: setup.settings.name)
        layout.apiURL = setup.apiURL
        if !local.configDirectory.isEmpty { layout.configDirectory = local.configDirectory }
        layout.binDirectory = local.binDirectory
        layout.binaryNames = Dictionary(uniqueKeysWithValues: local.binaryNames.map { ($0.key.rawValue, $0.value) })
        layout.listenAddresses = local.listenAddresses.joined(separator: ",")
        layout.port = local.port
        layout.connectHost = local.connectAddress.host
        layout.connectPort = local.connectAddress.port
        layout.useUnixSocket = postgres.usesUnixSocket
        layout.useUnixSocketForReplication = postgres.usesUnixSocketForReplication
        layout.database = postgres.database
        if let passfile = local.pgpass, !setup.usesOwnPassfile { layout.passfile = passfile }
        let service = postgres.kerberosServiceName
        layout.superuser = login(local.authentication.superuser, default: "postgres", service)
        layout.replication = login(local.authentication.replication, default: "replicator", service)
        layout.rewind = local.authentication.rewind.map { login($0, default: "rewind_user", service) }
        layout.parameters = postgres.parameters.map { ServerSetting($0.name, $0.value) }
        layout.unixSocketDirectories = postgres.parameters["unix_socket_directories"]
        layout.controlledParameters = effective.controlled.commandLine
            .filter { !["listen_addresses", "port", "cluster_name"].contains($0.name) }
            .map { ServerSetting($0.name, $0.value) }
        let keep = effective.controlled.walKeep(majorVersion: 13)
        layout.controlledParameters.append(ServerSetting(keep.name, keep.value))
        layout.hbaLines = postgres.pgHBA
        layout.hostsLines = postgres.pgHosts
        layout.identLines = postgres.pgIdent
        layout.asPrimary = overrides(postgres.parametersPrimary, postgres.pgHBAPrimary, postgres.pgIdentPrimary)
        layout.asReplica = overrides(postgres.parametersReplica, postgres.pgHBAReplica, postgres.pgIdentReplica)
        layout.asStandbyLeader = overrides(
            postgres.parametersStandbyLeader, postgres.pgHBAStandbyLeader, postgres.pgIdentStandbyLeader)
        layout.customConf = postgres.customConf
        layout.configBaseName = postgres.configBaseName
        layout.recoveryConf = postgres.recoveryConf.map { ServerSetting($0.name, $0.value) }
        layout.usePgRewind = postgres.usesPgRewind
        layout.copiesLogicalSlots =
            effective.dynamic.usesSlots && !effective.dynamic.isStandbyCluster
            && effective.dynamic.slots.contains { $0.kind == .logical }
        layout.pgCtlTimeout = postgres.pgCtlTimeout
        return layout
    }

    /// nil if nothing differs for this role.
    private static func overrides(
        _ parameters: ParameterList?, _ hba: [String]?, _ ident: [String]?
    ) -> PostgresLayout.Overrides? {
        var result = PostgresLayout.Overrides()
        result.parameters = parameters?.map { ServerSetting($0.name, $0.value) } ?? []
        result.hbaLines = hba
        result.identLines = ident
        return result == PostgresLayout.Overrides() ? nil : result
    }

    private static func login(
        _ credentials: PostgresCredentials, default name: String, _ kerberosServiceName: String?
    ) -> RoleLogin {
        var login = RoleLogin(
            user: credentials.username ?? name, password: credentials.password.map { Password($0.value) },
            options: credentials.options.map { ServerSetting($0.name, $0.value) },
            sslPassword: credentials.sslPassword.map { Password($0.value) })
        if let kerberosServiceName { login.options.append(ServerSetting("krbsrvname", kerberosServiceName)) }
        return login
    }

    /// The environment of PostgreSQL and of scripts, whose own connections need the Kerberos service's name too.
    var childEnvironment: [String: String] {
        var environment = ChildEnvironment.inherited()
        if let name = effective.postgresql.kerberosServiceName { environment["PGKRBSRVNAME"] = name }
        return environment
    }
}
