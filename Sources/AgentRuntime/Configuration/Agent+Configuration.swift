package import AgentConfiguration
import ChildProcesses
import ClusterModel
import ClusterStore
import ConfigurationTree
import Dispatch
import HighAvailability
import LeaseGuard
import Logging
import PeerClient
import PluginInterfaces
import PostgresControl
import Synchronization
import SystemServices

/// Settings: at a reload, and when the dynamic configuration changes.
extension Agent {
    // MARK: - Configuration

    /// Applies the dynamic configuration of the store.
    func apply(_ configuration: JSONObject, isMixed: Bool) {
        let isNew = configuration != lastConfiguration
        lastConfiguration = configuration
        lastMixed = isMixed
        // Other programs write this key too, and the thread that renews the lease reads it.
        guard ConfigurationSize.admits(configuration) else {
            logger.error(
                "key \(setup.root)config is ignored: it exceeds \(ConfigurationSize.limit); the previous configuration stays in effect"
            )
            return
        }
        // What a member starts with if it has no cached configuration is only from its own file.
        let known = inForce.effective.dynamic
        let admitted = DynamicSettings.admit(
            configuration, last: known.pathPrefix.isEmpty ? known.document : nil, source: "key \(setup.root)config")
        for complaint in admitted.complaints {
            logger.log(level: complaint.severity == .error ? .error : .warning, "\(complaint)")
        }
        let dynamic = admitted.settings
        let times = dynamic.timing(allPeersOurs: !isMixed).complaints.map { "\($0.path): \($0.message)" }
        remarks.set(admitted.remarks + times, of: .dynamic)
        if isNew {
            let directory = inForce.layout.dataDirectory
            let logger = self.logger
            // With the good values in place of wrong ones, so that a restart does not forget them.
            Task { await blocking { DynamicCache.write(directory, dynamic.document, logger) } }
        }
        apply(local: local, dynamic: dynamic, isMixed: isMixed)
    }

    func apply(local: Settings, dynamic: DynamicSettings, isMixed: Bool) {
        let (effective, complaints) = ConfigurationLoader.effective(
            local: local, dynamic: dynamic, allPeersOurs: !isMixed, majorVersion: catalog?.majorVersion)
        for complaint in complaints { logger.warning("\(complaint)") }
        var setup = self.setup
        setup.settings = local
        let before = inForce
        inForce = SettingsInForce(setup, effective)
        inForce.layout.keepLogins(of: before.layout)
        if effective.timing != before.effective.timing {
            logger.info("\(effective.timing.inForce(asked: dynamic))")
        }
        if effective.postgresql.callbacksNode?.json != before.effective.postgresql.callbacksNode?.json
            || inForce.childEnvironment != before.childEnvironment
        {
            do throws(ConfigurationComplaints) {
                callbacks.use(
                    try Self.handlers(effective, setup), effective.postgresql.callbacks,
                    environment: inForce.childEnvironment)
            } catch {
                logger.error("cannot change the callbacks: \(error)")
            }
            warnOfOldRoleName()
        }
        reportOverrides()
        if inForce.watchdog != before.watchdog {
            let order = inForce.watchdog
            Task { [link] in await link.use(order) }
        }
        if inForce.machine != before.machine { yield(.settings(inForce.machine)) }
        if !effective.local.healthCheck.isSameCheck(as: before.effective.local.healthCheck) { restartOwnCheck() }
        if inForce.layout != before.layout {
            let layout = inForce.layout
            if let monitor { Task { await monitor.use(layout, scope: .configured) } }
            Task { await examineParameters() }
        }
        // A standby cluster also has settings for recovery.
        if inForce.layout != before.layout || effective.standbyCluster != before.effective.standbyCluster {
            yield(.reloadWanted)
        }
    }

    func reportOverrides() {
        let overridden = inForce.overriddenParameters
        for text in overridden where !remarks.all.contains(text) { logger.warning("\(text)") }
        remarks.set(overridden, of: .forced)
    }

    /// In the background, because the scripts' disk may not respond.
    func warnOfOldRoleName() {
        Task { [callbacks = inForce.effective.postgresql.callbacksNode, logger] in
            for complaint in await blocking({ CallbackScripts.complaints(about: callbacks) }) {
                logger.warning("\(complaint)")
            }
        }
    }

    /// A primary that was found running may have the files of another program, or those from before the agent's own file
    /// was edited. A standby's files are written anyway, when the agent sets its upstream.
    func compareInheritedFiles(after event: Event) {
        if case .started = event { hasInheritedFiles = machine.duties.isServerUp }
        guard hasInheritedFiles else { return }
        let duties = machine.duties
        // The server has stopped, or is a standby.
        hasInheritedFiles = duties.isServerUp && machine.status.sample?.isInRecovery != true
        guard hasInheritedFiles, duties.isPrimarySettled else { return }
        hasInheritedFiles = false
        let isSynchronous = inForce.machine.synchronous.isOn
        Task { [files = runner.files, yield, logger] in
            do throws(PostgresError) {
                if try await files.areOutdatedForPrimary(isSynchronous: isSynchronous) { yield(.reloadWanted) }
            } catch {
                logger.warning("cannot tell whether PostgreSQL has the configured settings: \(error)")
            }
        }
    }

    /// Takes the settings that depend on PostgreSQL's version, before anything has used them.
    func apply(majorVersion: Int) {
        if let warning = DeploymentCheck.warning(aboutVersion: majorVersion) { logger.warning("\(warning)") }
        var setup = self.setup
        setup.settings = local
        let before = inForce
        let (effective, _) = ConfigurationLoader.effective(
            local: local, dynamic: before.effective.dynamic, allPeersOurs: !lastMixed, majorVersion: majorVersion)
        inForce = SettingsInForce(setup, effective)
        if inForce.machine != before.machine { yield(.settings(inForce.machine)) }
    }

    /// Has the installed PostgreSQL judge the configured parameters, and tells which are left out or adjusted.
    ///
    /// The jobs that write its files use the same judgement.
    ///
    /// - Parameter programChanged: whether another release may have been installed.
    func examineParameters(programChanged: Bool = false) async {
        let parameters = inForce.layout.configuredParameters
        guard let judge, var catalog else { return }
        catalog.judged = await judge.judge(parameters, again: programChanged).judged
        // Meanwhile there may be newer ones, which are judged by their own call.
        guard parameters == inForce.layout.configuredParameters else { return }
        remarks.set(catalog.admitted(parameters).warnings, of: .parameters)
        yield(.wake)
    }

    /// SIGHUP and `POST /reload`: reads the configuration again. If it has errors, nothing changes and they are
    /// returned. The member's status reports a failure until a later reload succeeds.
    ///
    /// - Parameter others: has the REST API take the new settings; returns why it could not.
    package func reload(others: @Sendable () async -> String?) async -> String? {
        if let errors = await configuring({ await reloadFile() }) {
            noteReload(
                failure:
                    "the last reload failed, and the previous configuration stays in effect: \(Self.first(of: errors))")
            return errors
        }
        guard let errors = await others() else {
            noteReload(failure: nil)
            return nil
        }
        logger.error("reload failed for the REST API: \(errors)")
        noteReload(failure: "the last reload failed for the REST API: \(Self.first(of: errors))")
        return errors
    }

    private func noteReload(failure: String?) {
        remarks.set(failure.map { [$0] } ?? [], of: .reload)
        trials.noteReload()
        inventory.catalogs.noteReload()
        yield(.wake)
    }

    /// The first of the errors, which have one line each, shortened to fit into a status line.
    private static func first(of errors: String) -> String {
        let lines = errors.split(separator: "\n")
        let first = lines.first ?? ""
        return first.prefix(300) + (first.count > 300 ? "..." : "")
            + (lines.count > 1 ? " (and \(lines.count - 1) more)" : "")
    }

    /// Applies the file, or returns its errors.
    private func reloadFile() async -> String? {
        let loaded = await loadConfiguration(commandsOlderThan: .zero)
        var found = loaded.complaints
        if let check = loaded.settings?.healthCheck, let method = check.method {
            found += setup.registry.complaints(aboutHealthCheck: method, in: check.node)
        }
        if let section = loaded.settings?.tree["wal_archive"], let plugin = setup.registry.archive {
            found += plugin.check(section)
        }
        for complaint in found where complaint.severity == .error || !complaint.isOfNewCluster {
            logger.log(level: complaint.severity == .error ? .error : .warning, "\(complaint)")
        }
        guard var newer = loaded.settings, !found.containsError else {
            let text = found.filter { $0.severity == .error }.map(\.description).joined(separator: "\n")
            logger.error("reload failed, and nothing has changed: the configuration has errors")
            return text
        }
        settleMigration(&newer)
        // Ask the store first: if it rejects its section, nothing else may have changed.
        var storeIsTaken = false
        if newer.store.name == local.store.name {
            switch await current.store.reconfigure(newer.store.node) {
            case .taken(let warnings):
                for warning in warnings { logger.warning("\(warning)") }
                storeIsTaken = true
                _ = await second?.store.reconfigure(newer.store.node)
                saveDiscoveredServers()
            case .unsupported: break
            case .refused(let complaints):
                let errors = complaints.filter { $0.severity == .error }
                for complaint in errors { logger.error("\(complaint)") }
                logger.error("reload failed, and nothing has changed: the store rejected its section")
                return errors.map(\.description).joined(separator: "\n")
            }
        }
        let (settings, complaints) = ConfigurationLoader.reloading(local, with: newer, storeIsTaken: storeIsTaken)
        for complaint in complaints { logger.warning("\(complaint)") }
        let ignored = found.filter { $0.isOfIgnoredChange(from: local.tree, to: newer.tree) }
        remarks.set((complaints + ignored).map(\.description), of: .file)
        local = settings
        await takeAddresses(settings)
        apply(local: settings, dynamic: inForce.effective.dynamic, isMixed: lastMixed)
        yield(.reloadWanted)
        yield(.reloadAsked)
        logger.info("configuration reloaded")
        return nil
    }

    /// The published address of this member, and how it connects to others.
    ///
    /// Returns whether the certificates and keys for that could be read.
    @discardableResult
    func takeAddresses(_ settings: Settings) async -> Bool {
        var setup = self.setup
        setup.settings = settings
        var identity = setup.identity
        identity.nonce = machine.identity.nonce
        identity.instance = machine.identity.instance
        if identity != machine.identity { yield(.identity(identity)) }
        let credentials = setup.peerClientSettings
        let failure = await blocking { [peers] () -> String? in
            do {
                try peers.use(credentials)
                return nil
            } catch {
                return "\(error)"
            }
        }
        if let failure {
            logger.error(
                "keeping the old password and certificate for requests to other members: \(failure)")
        }
        return failure == nil
    }

    /// How long this agent may hang. As the leader, it is replaced while its lease still lasts.
    private var longestHang: Duration {
        let lease = machine.status.leaseLasts
        return machine.duties.term == nil ? lease : max(lease / 4, .seconds(1))
    }

    /// Calls `tell` periodically on the state machine's thread, with the time after which this agent counts as hung.
    package func showLife(_ tell: @escaping @Sendable (Duration) -> Void) async {
        await withTaskExecutorPreference(machineTasks) {
            while !Task.isCancelled {
                let limit = longestHang
                tell(limit)
                // Often enough to tell of a new lease in time.
                let pause = min(limit, machine.status.leaseLasts / 4) / 4
                await machineThread.sleep(until: SystemClock.now() + max(pause, .milliseconds(100)))
            }
        }
    }

    /// The settings in effect, for parts outside the agent that are reloaded with it.
    package var currentSettings: Settings { local }

    var runner: JobRunner { makeRunner { _ in } }

    func makeRunner(progress: @escaping @Sendable (JSONObject) -> Void) -> JobRunner {
        var setup = self.setup
        setup.settings = local
        var runner = JobRunner(
            setup: setup, inForce: inForce, link: link, catalog: catalog, standbyNames: standbyNames,
            inputs: machine.jobInputs, logger: logger,
            judgeOldData: { [shared, yield] missing, isReady in
                await shared.askAboutOldData { yield(.copyLacksRoom($0, missing, isReady: isReady)) }
            },
            progress: progress)
        runner.surveyed = { [yield] in yield(.walSurveyed($0)) }
        runner.foundStray = { [yield] in yield(.strayTimelineSought($0, isFound: true)) }
        runner.judge = judge
        runner.lastStart = lastStart
        if runner.inputs.copiesLogicalSlots { runner.inForce.layout.copiesLogicalSlots = true }
        let remote = inForce.machine.standbyCluster?.servers ?? []
        runner.inForce.layout.otherServers =
            runner.inputs.otherServers.compactMap(ServerEndpoint.init(url:))
            + remote.map { ServerEndpoint(host: $0.host, port: $0.port) }
        return runner
    }
}
