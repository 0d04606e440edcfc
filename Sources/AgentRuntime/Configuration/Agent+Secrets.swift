import AgentConfiguration
import ChildProcesses
import ClusterModel
import ConfigurationTree
import HighAvailability
import Logging
import PluginInterfaces
import SystemServices

/// Secrets that come from files and commands are used as soon as they change, without a reload.
extension Agent {
    /// How often the files are read. While the store does not respond, its commands are run this often too.
    static let secretInterval = Duration.seconds(5)

    /// Runs until the task is cancelled. The configuration file is not read: its other changes wait for a reload.
    ///
    /// - Parameter others: has the REST API take the new settings; returns why it could not.
    package func followSecrets(others: @Sendable () async -> String?) async {
        var reported: [String] = []
        while await waitForSecrets(hasProblems: !reported.isEmpty) {
            let problems = await configuring { await takeSecrets(others) }
            guard problems != reported else { continue }
            for problem in problems where !reported.contains(problem) { logger.warning("\(problem)") }
            if problems.isEmpty { logger.info("the current value of every secret is in use again") }
            reported = problems
            remarks.set(problems, of: .secrets)
            yield(.wake)
        }
    }

    /// Waits for the next interval in which there are secrets to read or problems to clear. Returns false if cancelled.
    private func waitForSecrets(hasProblems: Bool) async -> Bool {
        await withTaskExecutorPreference(machineTasks) {
            while await machineThread.sleep(until: SystemClock.now().next(multipleOf: Self.secretInterval)) {
                if hasProblems || !sourcedSecrets.isEmpty { return true }
            }
            return false
        }
    }

    /// Reads the configuration file with those of its secrets that `isNeeded` selects.
    func loadConfiguration(
        commandsOlderThan age: Duration, isNeeded: @escaping @Sendable (SourcedSecret) -> Bool = { _ in true }
    ) async -> ConfigurationLoader.Loaded {
        let path = setup.configurationPath
        let environment = setup.environment
        let stores = setup.registry.stores.map(\.section)
        return await blocking {
            ConfigurationLoader.load(path: path, environment: environment, knownStores: stores) { secrets in
                Self.read(secrets.filter(isNeeded), commandsOlderThan: age)
            }
        }
    }

    /// Runs one change of the local configuration at a time, so that a slow one does not undo a later one.
    func configuring<Value>(_ change: () async -> Value) async -> Value {
        let earlier = lastChange
        let done = OneShot<Void>()
        lastChange = done
        defer { done.finish(()) }
        await earlier?.value
        return await change()
    }

    /// Returns what keeps the current value of a secret from being used.
    private func takeSecrets(_ others: @Sendable () async -> String?) async -> [String] {
        let secrets = sourcedSecrets
        if secrets.isEmpty { return [] }
        let readings = await blocking { Self.read(secrets, commandsOlderThan: SecretReader.commandInterval) }
        var problems = secrets.compactMap { $0.complaint(about: readings[$0])?.description }
        let changed = readings.filter { secret, reading in reading.value != nil && reading.value != secret.value }
        // They are applied separately, so that a store that rejects its new password does not delay the others.
        let ofStore = changed.filter { $0.key.path.first == local.store.name }
        let ofOthers = changed.filter { ofStore[$0.key] == nil }
        if !ofOthers.isEmpty { problems += await apply(ofOthers, others) }
        if !ofStore.isEmpty { problems += await offerToStore(ofStore) }
        return problems
    }

    private func apply(
        _ changed: [SourcedSecret: SecretReading], _ others: @Sendable () async -> String?
    ) async -> [String] {
        let (settings, complaints) = ConfigurationLoader.filling(local, in: changed)
        guard let settings else { return Self.rejections(complaints) }
        local = settings
        apply(local: settings, dynamic: inForce.effective.dynamic, isMixed: lastMixed)
        noteNewValues(changed)
        let arePeersDone = await takeAddresses(settings)
        let refusal = await others()
        if let refusal { logger.error("the REST API keeps its old settings: \(refusal)") }
        // The password of a key may have changed before the key. `takeRenewals` tries again.
        if !arePeersDone || refusal != nil { isRenewing = true }
        return []
    }

    /// What the store rejects is offered again at the next check, because it may accept it later.
    private func offerToStore(_ changed: [SourcedSecret: SecretReading]) async -> [String] {
        let name = local.store.name
        let link = current.id
        guard let section = local.tree.filling(in: changed)[name] else { return [] }
        switch await current.store.reconfigure(section) {
        case .taken(let warnings):
            guard current.id == link else { return [] }
            local.take(StoreSection(name: name, node: section))
            noteNewValues(changed)
            for warning in warnings { logger.warning("\(warning)") }
            _ = await second?.store.reconfigure(section)
            return []
        case .unsupported: return ["\(name): a secret has changed; restart the agent to apply the change"]
        case .refused(let complaints): return Self.rejections(complaints)
        }
    }

    private func noteNewValues(_ changed: [SourcedSecret: SecretReading]) {
        for secret in changed.keys {
            logger.info("\(secret.path.joined(separator: ".")): using a new value from \(secret.source)")
        }
    }

    private static func rejections(_ complaints: [ConfigurationComplaint]) -> [String] {
        complaints.filter { $0.severity == .error }.map { "a secret has changed, but is not used yet: \($0)" }
    }

    /// Blocks.
    private static func read(
        _ secrets: [SourcedSecret], commandsOlderThan age: Duration
    ) -> [SourcedSecret: SecretReading] {
        secrets.paired(with: SecretReader.shared.read(secrets.map(\.source), commandsOlderThan: age))
    }
}
