package import AgentConfiguration
import ChildProcesses
import ClusterModel
import ClusterStore
import ConfigurationTree
import Dispatch
import Glibc
import Logging
package import PluginInterfaces
import Synchronization
import SystemServices

/// Reads configurations for commands. Less strict than the agent, because a command needs little of them.
package enum ConfigurationReading {
    /// The configuration that names a cluster: a file of an agent or an operator, merged with the environment variables, or
    /// these alone.
    static func tree(_ path: String?, plugins: PluginRegistry) throws -> ConfigurationNode {
        let (tree, complaints) = ConfigurationLoader.tree(
            path: path, environment: environmentVariables(), knownStores: plugins.stores.map(\.section))
        guard let tree else { throw failure(complaints) }
        return tree
    }

    private static func failure(_ complaints: [ConfigurationComplaint]) -> CommandFailure {
        CommandFailure(complaints.filter { $0.severity == .error }.map(\.description).joined(separator: "\n"))
    }

    static func value(_ text: String, source: String) throws -> JSONValue {
        do {
            let (root, warnings) = try YAMLParser.parseWithWarnings(text: text, source: source)
            for warning in warnings { CommandEnvironment.current.complain("warning: \(warning)") }
            return root.json
        } catch {
            throw CommandFailure(error.description)
        }
    }

    /// An agent's configuration, before the plugins have checked their sections.
    private static func load(
        _ path: String?, plugins: PluginRegistry, secrets: SecretLookup = read
    ) -> ConfigurationLoader.Loaded {
        ConfigurationLoader.load(
            path: path, environment: environmentVariables(), knownStores: plugins.stores.map(\.section),
            secrets: secrets)
    }

    /// Reads secrets without which the command fails.
    private static func read(_ secrets: [SourcedSecret]) -> [SourcedSecret: SecretReading] {
        let refused = Set(secrets.filter(wouldGrantRoot))
        let allowed = secrets.filter { !refused.contains($0) }
        var readings = allowed.paired(with: SecretReader.shared.read(allowed.map(\.source)))
        for secret in refused {
            readings[secret] = SecretReading(
                failure:
                    "root does not run a command from another user's file; run matriarch as that user (sudo -u postgres)"
            )
        }
        return readings
    }

    /// Whether root would run a command that the owner of the configuration file has chosen.
    private static func wouldGrantRoot(_ secret: SourcedSecret) -> Bool {
        guard case .command = secret.source, geteuid() == 0 else { return false }
        var file = stat()
        return stat(secret.mark.source, &file) == 0 && file.st_uid != 0
    }

    /// Reads secrets that the command may not need, as `list` does not need the API's password. Failures are warnings.
    static func readIfPossible(_ secrets: [SourcedSecret]) -> [SourcedSecret: SecretReading] {
        let readings = read(secrets)
        for complaint in secrets.compactMap({ $0.complaint(about: readings[$0]) }) {
            CommandEnvironment.current.complain("warning: \(complaint)")
        }
        return readings.filter { $0.value.value != nil }
    }

    /// Reads only the secrets of a store's section.
    private static func secretsOfStore(_ plugins: PluginRegistry) -> SecretLookup {
        { secrets in read(secrets.filter { plugins.store(section: $0.path.first ?? "") != nil }) }
    }

    /// An agent's configuration, with what the plugins report about their sections.
    package static func checked(_ path: String?, plugins: PluginRegistry) -> ConfigurationLoader.Loaded {
        var loaded = load(path, plugins: plugins)
        guard let settings = loaded.settings else { return loaded }
        if let plugin = plugins.store(section: settings.store.name) {
            loaded.complaints += plugin.check(settings.store.node)
        }
        if let section = settings.tree["wal_archive"], let plugin = plugins.archive {
            loaded.complaints += plugin.check(section)
        }
        loaded.complaints += missingPlugins(settings, plugins)
        return loaded
    }

    /// Complaints about a health check, a bootstrap method or a callback handler that this program does not have.
    private static func missingPlugins(_ settings: Settings, _ plugins: PluginRegistry) -> [ConfigurationComplaint] {
        var complaints = settings.healthCheck.complaints(plugins: plugins)
        if let bootstrap = settings.bootstrap, let node = settings.tree["bootstrap"]?["method"],
            let lack = plugins.lack(ofBootstrapMethod: bootstrap.method, bootstrap.methods[bootstrap.method])
        {
            // Only a new cluster needs the method.
            complaints.append(ConfigurationComplaint(.warning, at: node.mark, path: "bootstrap.method", lack))
        }
        return complaints + plugins.complaints(aboutCallbacks: settings.postgresql.callbacksNode)
    }

    /// All errors in an agent's configuration, including environment variables.
    static func validate(_ path: String?, host: Bool, plugins: PluginRegistry) -> [ConfigurationComplaint] {
        let loaded = checked(path, plugins: plugins)
        guard let settings = loaded.settings else { return loaded.complaints }
        guard host else { return loaded.complaints + settings.placeholderComplaints(.warning) }
        // An existing member still starts.
        let isNew = [.missing, .empty].contains(
            DeploymentCheck.Probes.host.dataDirectory(settings.postgresql.dataDirectory))
        return loaded.complaints + settings.placeholderComplaints(isNew ? .error : .warning)
            + DeploymentCheck.run(settings) + settings.healthCheck.hostComplaints()
    }

    /// The settings with which an agent would start. Of the secrets that have a source, it reads only PostgreSQL's.
    static func settings(_ path: String?, plugins: PluginRegistry) throws -> Settings {
        let loaded = load(path, plugins: plugins) { readIfPossible($0.filter { $0.path.first == "postgresql" }) }
        guard let settings = loaded.settings else { throw failure(loaded.complaints) }
        return settings
    }

    /// The only store section of a file, checked by its plugin. It has the secrets themselves, because agents accept no
    /// source from a request.
    static func storeSection(_ path: String, plugins: PluginRegistry) throws -> (name: String, section: JSONValue) {
        let loaded = ConfigurationLoader.loadForOperator(
            path: path, environment: [:], knownStores: plugins.stores.map(\.section), secrets: secretsOfStore(plugins))
        guard let settings = loaded.settings else { throw failure(loaded.complaints) }
        guard let factory = plugins.store(section: settings.store.name) else {
            throw CommandFailure("\(path): no plugin supports the store section '\(settings.store.name)'")
        }
        let errors = factory.check(settings.store.node).filter { $0.severity == .error }
        if !errors.isEmpty { throw CommandFailure(errors.map(\.description).joined(separator: "\n")) }
        return (settings.store.name, settings.store.node.jsonWithSecrets)
    }

    /// Collects everything that `matriarch doctor` checks.
    static func examine(_ path: String?, within limit: Duration, plugins: PluginRegistry) async -> DoctorFacts {
        let loaded = load(path, plugins: plugins)
        var facts = DoctorFacts(complaints: loaded.complaints, settings: loaded.settings)
        guard let settings = loaded.settings else { return facts }
        if let plugin = plugins.store(section: settings.store.name) {
            facts.complaints += plugin.check(settings.store.node)
        }
        facts.complaints += missingPlugins(settings, plugins)
        facts.host = await HostLook.facts(settings, configuration: path)
        facts.host?.deployment += settings.healthCheck.hostComplaints()
        if let section = settings.tree["wal_archive"], !section.isNull, let factory = plugins.archive {
            facts.host?.archive = await archive(path ?? "", settings, section, factory)
        }
        if facts.complaints.containsError { return facts }
        do {
            let opened = try openStore(StorePlace(file: path), plugins: plugins)
            facts.store = await StoreLook.facts(opened, settings, within: limit)
            await opened.store.close()
        } catch {
            facts.store = StoreFacts(section: settings.store.name, error: "\(error)")
        }
        return facts
    }

    private static func archive(
        _ file: String, _ settings: Settings, _ section: ConfigurationNode, _ factory: any WALArchiveFactory
    ) async -> Result<ArchiveFacts, PluginFailure> {
        do {
            return .success(try await ArchiveLook.facts(BackupSite(file, settings, section, factory)))
        } catch {
            return .failure(PluginFailure("\(error)"))
        }
    }

    /// Opens the store named by an agent's or an operator's configuration, or by a URL.
    static func openStore(_ place: StorePlace, plugins: PluginRegistry) throws -> OpenedStore {
        let loaded = ConfigurationLoader.loadForOperator(
            path: place.file, environment: environmentVariables(), knownStores: plugins.stores.map(\.section),
            store: place.url?.storeSection, secrets: place.url == nil ? secretsOfStore(plugins) : { _ in [:] })
        guard let settings = loaded.settings else { throw failure(loaded.complaints) }
        let path = place.file ?? (place.url == nil ? AgentFileOptions.variables : "--dcs-url")
        guard let scope = place.isNamespace ? "" : place.scope ?? settings.scope else {
            throw CommandFailure(
                "\(path): scope: missing; specify the cluster's name in the configuration file or as the command's argument"
            )
        }
        guard let factory = plugins.store(section: settings.store.name) else {
            throw CommandFailure("\(path): no plugin supports the store section '\(settings.store.name)'")
        }
        let parts = ((place.url?.location.namespace ?? settings.namespace) + "/" + scope).split(separator: "/")
        let root = "/" + parts.map { $0 + "/" }.joined()
        let context = PluginContext(
            root: root, memberName: settings.name ?? "operator", scope: scope, stateDirectory: "/nonexistent",
            retryTimeout: .seconds(10), logger: Logger(label: "matriarch") { _ in SwiftLogNoOpLogHandler() })
        do {
            if place.mustExist, try factory.isMissing(settings.store.node) {
                throw CommandFailure("the store of \(path) does not exist yet")
            }
            let store = try factory.makeStore(settings.store.node, context)
            if let servers = settings.stateDirectory.flatMap(discoveredServers) {
                store.restore(discoveredServers: servers)
            }
            return OpenedStore(store: store, section: settings.store.name, scope: scope, root: root)
        } catch {
            throw CommandFailure("\(error)")
        }
    }

    /// What this host's agent has saved, if this user may read it. A disk that hangs must not hold up the command.
    private static func discoveredServers(in stateDirectory: String) -> [UInt8]? {
        let bytes = Mutex<[UInt8]?>(nil)
        let done = DispatchSemaphore(value: 0)
        startBlocking {
            let read = SystemFiles.read(stateDirectory + "/" + ClusterStore.serversFile, limit: 1 << 16)
            bytes.withLock { $0 = read }
            done.signal()
        }
        _ = done.wait(timeout: .now() + .seconds(1))
        return bytes.withLock { $0 }
    }

    /// The process's environment.
    package static func environmentVariables() -> [String: String] {
        var result: [String: String] = [:]
        var entry = environ
        while let pointer = entry.pointee {
            let text = String(cString: pointer)
            if let equals = text.firstIndex(of: "=") {
                result[String(text[..<equals])] = String(text[text.index(after: equals)...])
            }
            entry += 1
        }
        return result
    }
}
