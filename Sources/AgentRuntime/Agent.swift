import AgentConfiguration
import ChildProcesses
import ClusterModel
import ClusterStore
import ConfigurationTree
import Dispatch
import HighAvailability
import LeaseGuard
package import Logging
package import PeerClient
import PluginInterfaces
import PostgresControl
import Synchronization
import SystemServices

/// One agent: sends events to the state machine and performs its effects.
///
/// The machine has its own thread and never waits: slow effects are tasks whose end is an event. So no job, slow query
/// or store delays a renewal. Periodic work (renewals, sampling PostgreSQL) has its own threads too, because the
/// shared pool would start and end a thread each time. Periodic checks sleep on the machine's thread, and share its wake-ups.
package actor Agent {
    nonisolated let machineThread: WorkerThread
    nonisolated let executor: ThreadExecutor
    /// A waiting task resumes through its task executor first, even for code on the actor. With this one, both are the same
    /// thread. Only for tasks that never block.
    nonisolated let machineTasks: ThreadTaskExecutor
    nonisolated let storeThread: ThreadTaskExecutor
    nonisolated let postgresThread: ThreadTaskExecutor
    nonisolated let postgresExecutor: ThreadExecutor
    package nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

    nonisolated let setup: AgentSetup
    nonisolated let logger: Logger
    nonisolated let state: StateDirectory
    nonisolated let shared: AgentShared
    nonisolated let remarks = ConfigurationRemarks()
    /// The files with certificates and keys, and when the certificates end.
    var renewedFiles = RenewedFiles()
    var certificateEnds: [String: CertificateEnd] = [:]
    /// Whether something still has to use the new ones.
    var isRenewing = false
    /// The store's section with the last login that was tried while the store did not answer.
    var triedSection: ConfigurationNode?
    /// The end of the last change of the local configuration that has begun or is waiting.
    var lastChange: OneShot<Void>?
    nonisolated let link: GuardLink
    package nonisolated let peers: PeerClient
    package nonisolated let journal: DecisionJournal
    nonisolated let primaryWatch = Mutex(PrimaryWatch())
    /// The store that the cluster uses.
    var current: StoreConnection
    /// The store to which the cluster may move.
    var next: StoreConnection?
    /// The second connection to the current store, while this leader changes its session.
    var second: StoreConnection?
    /// The store's discovered servers, as `state_dir` has them.
    var savedServers: [UInt8]?
    var isPreparing = false
    /// The record of a migration.
    var migration: MigrationFile?
    nonisolated let events = EventQueue()
    nonisolated let yield: @Sendable (Event) -> Void
    nonisolated let stateQueue = DispatchQueue(label: "matriarch.state")
    nonisolated let callbacks: CallbackQueue

    var machine: HAMachine
    var inForce: SettingsInForce
    var catalog: SettingsCatalog?
    var judge: ParameterJudge?
    var lastStart = LastStart()
    var lockout: Lockout?
    var failingSamples = FailingSamples()
    /// The system identifier of the data that the records in `state_dir` are about.
    var notedData: String?
    var local: Settings { didSet { sourcedSecrets = local.tree.sourcedSecrets } }
    private(set) lazy var sourcedSecrets = local.tree.sourcedSecrets
    var monitor: PostgresMonitor?
    /// The value of `synchronous_standby_names` that jobs write; nil: the administrator's own.
    var standbyNames: String?
    var jobTasks: [EffectID: Task<Void, Never>] = [:]
    var surveys = WALSurveys()
    var inventory = ServerInventory()
    var trials = TrialRounds()
    var archiveLook = ArchiveInspection()
    var backupJob: Task<Void, Never>?
    nonisolated let health = Mutex(HealthChecks())
    /// Wakes the periodic work that rests while the server is idle.
    var restAlarm = OneShot<Void>()
    /// Runs the operator's own check, if there is one.
    var ownCheck: Task<Void, Never>?
    /// Removes what an unfinished copy has left. The next one waits for it.
    var cleaning: Task<Void, Never>?
    /// Whether diverged data is being removed.
    var isRemovingKeptData = false
    var followers: [PeerAddress: Task<Void, Never>] = [:]
    var exit: (code: Int32, text: String)?
    var lastConfiguration: JSONObject?
    var lastMixed = false
    /// Whether PostgreSQL ran before this agent did, and its files have not been compared with the configuration yet.
    var hasInheritedFiles = false
    var loopLine = LoopLine()
    /// Whether `before_stop` has run for the stop that comes next.
    var hasAskedHooks = false
    var clientHold = ClientHold()
    /// The command of a recovery that the machine was last told of.
    var recoveryCall: RecoveryCall?
    /// The WAL file that a recovery was last seen to replay.
    var replayedFile: String?
    var isReadingControl = false
    var lock: StateLock?
    /// Closes the sessions that are no longer needed, one after another.
    var closing: Task<Void, Never>?

    /// - Parameter objection: why the agent must not start. It is asked once `state_dir` is locked, before anything else is used.
    /// - Throws: the reason why the agent cannot start.
    package init(setup: AgentSetup, logger: Logger, objection: () -> String? = { nil }) throws {
        var setup = setup
        if let trouble = setup.choosePassfile() { logger.warning("\(trouble)") }
        self.setup = setup
        self.logger = logger
        self.local = setup.settings
        self.state = StateDirectory(path: setup.settings.stateDirectory)
        self.journal = DecisionJournal(state)
        self.machineThread = try WorkerThread("machine")
        self.executor = ThreadExecutor(machineThread)
        self.machineTasks = ThreadTaskExecutor(machineThread)
        self.storeThread = ThreadTaskExecutor(try WorkerThread("store"))
        let postgresThread = try WorkerThread("postgres")
        self.postgresThread = ThreadTaskExecutor(postgresThread)
        self.postgresExecutor = ThreadExecutor(postgresThread)
        let events = self.events
        let yield: @Sendable (Event) -> Void = { events.post($0) }
        self.yield = yield
        self.lock = try state.open(unless: objection)
        try Self.takeRecords(state, setup, logger)
        if try state.removeForeignSessions() {
            logger.info(
                "not resuming the saved session with the store, because state_dir may be a copy of another agent's")
        }
        self.callbacks = CallbackQueue(
            stateDirectory: state.path, dataDirectory: setup.settings.postgresql.dataDirectory, logger: logger)
        do throws(PostgresError) {
            // Before anyone looks at the data: an earlier agent may have been killed while a method ran, and a server that the
            // method has started is not this member's.
            let wasBootstrapping = state.bootstrapVersion() != nil
            if state.hasCopy || wasBootstrapping, let left = MethodProcesses(mark: state.path).endNow() {
                throw PostgresError(.refused, "its process \(left) cannot be terminated")
            }
            if state.hasCopy {
                _ = try state.undoCopy(in: DataDirectory(setup.settings.postgresql.dataDirectory).resolved)
            }
        } catch {
            logger.warning("cannot undo an unfinished copy: \(error)")
        }
        // The same for a restore. Until its renames are complete, the data directory may be missing or incomplete.
        if try RestorePlace(dataDirectory: setup.settings.postgresql.dataDirectory).completeInstallation() {
            logger.info("completed the interrupted installation of restored data")
        }
        let beginning = try MigrationFile.beginning(setup.settings, state, logger)
        self.migration = beginning.file
        self.local.take(beginning.store)
        let savedServers = state.read(ClusterStore.serversFile)
        self.savedServers = savedServers
        self.current = StoreConnection(0, try Self.makeStore(beginning.store, setup, logger, knowing: savedServers))
        var hasUnopenedStore = false
        if let file = beginning.file, !file.isOver {
            do {
                self.next = StoreConnection(1, try Self.makeStore(file.section, setup, logger), migration: file)
            } catch {
                logger.error("cannot open the store of a prepared migration: \(error)")
                hasUnopenedStore = true
            }
        }
        self.hasUnopenedStore = hasUnopenedStore
        self.peers = try PeerClient(settings: setup.peerClientSettings, logger: logger)
        self.link = GuardLink(
            stateDirectory: setup.settings.stateDirectory, executable: setup.settings.guardProcess.executable,
            dataDirectory: setup.settings.postgresql.dataDirectory,
            longestTerm: .seconds(86_400), logger: logger, events: yield)

        let cached = DynamicCache.read(setup.settings.postgresql.dataDirectory)
        let (dynamic, complaints) = Self.dynamic(cached, setup)
        for complaint in complaints { logger.warning("\(complaint)") }
        let (effective, more) = ConfigurationLoader.effective(
            local: setup.settings, dynamic: dynamic, allPeersOurs: true)
        for complaint in more { logger.warning("\(complaint)") }
        logger.info("\(effective.timing.inForce(asked: dynamic))")
        let inForce = SettingsInForce(setup, effective)
        self.inForce = inForce
        ControlFile.use(program: inForce.layout.program("pg_controldata"))
        link.setWatchdog(inForce.watchdog)
        self.lastConfiguration = cached
        let identity = setup.identity
        self.machine = HAMachine(identity: identity, settings: inForce.machine, at: Self.moment())
        machine.configurationCheck = ConfigurationCheck { ConfigurationChange(from: $0, to: $1).refusals }
        self.shared = AgentShared(AgentStatus(name: identity.name, scope: identity.scope))
        callbacks.use(
            try Self.handlers(effective, setup), effective.postgresql.callbacks, environment: inForce.childEnvironment)
        self.cached = cached
    }

    let cached: JSONObject?
    /// The store of a prepared migration could not be opened, so this member cannot move along.
    let hasUnopenedStore: Bool

    static func handlers(
        _ effective: EffectiveConfiguration, _ setup: AgentSetup
    ) throws(ConfigurationComplaints) -> [any PluginInterfaces.CallbackHandler] {
        var handlers: [any PluginInterfaces.CallbackHandler] = []
        for factory in setup.registry.callbacks {
            if let handler = try factory.makeHandler(effective.postgresql.callbacksNode) { handlers.append(handler) }
        }
        return handlers
    }

    static func moment() -> Moment {
        Moment(now: SystemClock.now(), wall: SystemClock.wallTime(), random: UInt64.random(in: 0 ... .max))
    }

    /// The initial dynamic settings: from the cache in the data directory, else from `bootstrap.dcs`.
    static func dynamic(
        _ cached: JSONObject?, _ setup: AgentSetup
    ) -> (DynamicSettings, [ConfigurationComplaint]) {
        if let cached {
            let admitted = DynamicSettings.admit(cached, last: nil, source: "patroni.dynamic.json")
            return (admitted.settings, admitted.complaints)
        }
        if let node = setup.settings.bootstrap?.dynamicNode {
            let (settings, complaints) = DynamicSettings.decode(node, path: "bootstrap.dcs")
            if let settings { return (settings, complaints) }
        }
        return (DynamicSettings(), [])
    }

    // MARK: - The machine

    func handle(_ event: Event) {
        // It comes with each sample, and each event costs a round of all rules.
        if case .listening(let place) = event, machine.knows(place) { return }
        if case .server(.down) = event, let monitor { Task { await monitor.disconnect() } }
        explainExit(after: event)
        // A process of PostgreSQL may have crashed.
        let before = shared.status
        if case .sampleFailed = event, before.sample != nil, !reportHealth() { beginChecks(isSuspect: true) }
        let reaction = machine.handle(event, at: Self.moment())
        var status = machine.status
        noteData(status.systemIdentifier)
        for decision in reaction.decisions { log(decision) }
        tellStoreOfLease()
        for effect in reaction.effects { perform(effect) }
        releaseClientsIfDue()
        compareInheritedFiles(after: event)
        let yield = self.yield
        machineThread.setTimer(reaction.wakeAt) { yield(.wake) }
        watchPrimary(.status(status.peer), from: status.name, logger: logger)
        logStanding()
        status.configurationRemarks = remarks.all
        status.parameters = inventory.parameters
        status.failedTrials = status.sample == nil ? [] : trials.failures
        status.admission = trials.admission
        status.reloads = trials.reloads
        status.archivedUntil = status.archive.end == nil ? nil : surveys.archived?.writtenAt
        status.hasRulesByRole = inForce.effective.postgresql.hasRulesByRole
        status.reloadFailure = remarks.first(of: .reload)
        status.certificateEnds = certificateEnds.mapValues(\.end)
        // The others wait for this vote.
        let isVote =
            status.hasLetGo != before.hasLetGo || status.ballot != before.ballot
            || status.silentTerm != before.silentTerm
        // Time alone changes these.
        let isHealthNews =
            status.isSampleOld != before.isSampleOld || status.tags != before.tags
            || status.storeSilentSince != before.storeSilentSince
        let isReloadNews = status.reloadFailure != before.reloadFailure
        let isNews =
            isVote || isHealthNews || isReloadNews || !reaction.decisions.isEmpty
            || isStatusEvent(event, before: before.sample, after: status.sample)
        shared.publish(status, isNews: isNews)
        if isNews { endRest() }
    }

    /// Whether peers may need a new status.
    private func isStatusEvent(_ event: Event, before: PostgresSample?, after: PostgresSample?) -> Bool {
        switch event {
        case .wake, .peer, .peerLate, .peerPunctual, .peerAnswers, .peerSilent, .peerEnded, .store(_, .renewed),
            .store(_, .changed), .store(_, .glimpse), .health, .ownCheckEnded, .walSurveyed, .listening:
            return false
        case .sample:
            guard var same = before, let sample = after else { return true }
            same.takenAt = sample.takenAt
            return same != sample
        default: return true
        }
    }

    /// Repeats the current state in the log, without running the machine for that.
    func logEachLoop() async {
        while await machineThread.sleep(until: loopLine.next(every: inForce.machine.loopWait, at: SystemClock.now())) {
            logStanding()
        }
    }

    /// Logs the current state if it has changed, or if the last line is one loop old.
    private func logStanding() {
        let line = loopLine.due(
            machine.standing, at: SystemClock.now(), every: inForce.machine.loopWait,
            deduplicates: local.log.deduplicatesHeartbeat)
        if let line { logger.log(level: line.level, "\(line.text)") }
    }

    func log(_ decision: Decision) {
        journal.add(decision)
        switch decision.weight {
        case .routine: logger.debug("\(decision.line)")
        case .action: logger.info("\(decision.line)")
        case .warning: logger.warning("\(decision.line)")
        }
    }

    /// Has the callback scripts told.
    func tell(_ call: CallbackCall) {
        guard let action = CallbackEvent.Action(rawValue: call.action.rawValue) else { return }
        let identity = machine.identity
        var event = CallbackEvent(
            id: String(UInt64.random(in: .min ... .max), radix: 36), action: action, role: call.role,
            scope: identity.scope, member: identity.name, fence: call.fence, time: SystemClock.wallTime())
        event.oldRole = call.oldRole
        event.timeline = call.timeline
        event.position = call.position
        // Standard input is limited.
        event.cause = call.cause.map { String(decoding: $0.utf8.prefix(400), as: UTF8.self) }
        callbacks.add(event)
    }
}
