import ClusterModel
import Glibc
import HighAvailability
import LeaseGuard
import Logging
import PluginInterfaces
import PostgresControl
import Synchronization
import SystemServices

/// The agent's connection to its guard. Restarts a guard that has ended, and reports to the machine.
final class GuardLink: Sendable {
    struct State {
        var client: GuardClient?
        var exit: String?
        var isEnforcing = false
        /// While it enforces a deadline: the timing of the lease, and the last round seen.
        var stall: (granted: Duration, watch: StallWatch, lastRound: Instant)?
        var watch: RoundsWatch?
        /// The running server that was last reported to the machine; nil if it knows of none.
        var told: Int32?
        /// Looks for servers that other programs start, while none runs.
        var lookout: RoundsWatch?
        var granted: Duration = .seconds(30)
        /// The one before, which holds if the guard refuses a shorter one.
        var grantedBefore: Duration = .zero
        /// An immediate stop was ordered while no guard was connected.
        var owesStop = false
        var isClosed = false
        /// An outdated guard was told to exit, and the next one is not ready yet.
        var isReplacing = false
        var watchdog = WatchdogOrder()
        var watchdogFailure: String?
    }

    let state = Mutex(State())
    let search: ServerSearch
    /// How often another program has started PostgreSQL.
    private let foundCount = Atomic(0)
    private let stateDirectory: String
    let executable: String
    /// Whether `executable` is the guard that is installed with the agent. A configured one may be a script that starts it.
    let isOwnExecutable: Bool
    private let dataDirectory: String
    private let longestTerm: Duration
    let logger: Logger
    let events: @Sendable (Event) -> Void
    /// A posture for the guard that was connected when it was decided; a new guard gets a new one.
    struct Order: Sendable {
        var client: GuardClient
        var posture: GuardPosture
        var term: Fence?
        var grace: Duration
    }

    let orders: AsyncStream<Order>
    let order: AsyncStream<Order>.Continuation

    init(
        stateDirectory: String, executable: String?, dataDirectory: String, longestTerm: Duration, logger: Logger,
        events: @escaping @Sendable (Event) -> Void
    ) {
        self.stateDirectory = stateDirectory
        self.executable = executable ?? GuardClient.defaultExecutable
        isOwnExecutable = executable == nil
        self.dataDirectory = dataDirectory
        self.longestTerm = longestTerm
        self.logger = logger
        search = ServerSearch(
            dataDirectory: dataDirectory, state: StateDirectory(path: stateDirectory), logger: logger)
        self.events = events
        (orders, order) = AsyncStream.makeStream(of: Order.self)
    }

    var client: GuardClient? { state.withLock { $0.client } }
    var serversFound: Int { foundCount.load(ordering: .acquiring) }

    /// Keeps a guard connected until cancelled. Reports the result of the first connection with `onFirst`.
    func run(onFirst: @Sendable (ServerFacts) async -> Void) async {
        var isFirst = true
        while !Task.isCancelled, !state.withLock({ $0.isClosed }) {
            do throws(GuardError) {
                let client = try await GuardClient.connect(
                    stateDirectory: stateDirectory, executable: executable, launch: true, longestTerm: longestTerm,
                    within: .seconds(5))
                let status = try await client.status()
                let facts = try await search.takeOver(client, status)
                state.withLock {
                    $0.client = client
                    $0.stall = nil
                    $0.isEnforcing = false
                    $0.owesStop = false
                    $0.told = facts.running
                }
                for degradation in status.degradations {
                    logger.info("guard is running, but \(degradation)")
                }
                if isFirst {
                    isFirst = false
                    await onFirst(facts)
                } else {
                    await report(facts)
                }
                try await tellWatchdog(client)
                let now = try await client.status()
                if let term = now.term, let quit = now.quit, let kill = now.kill, !now.isFrozen {
                    events(.guardEnforces(term, quit: quit, kill: kill))
                } else if let term = now.term {
                    events(.guardKnows(term))
                }
                if let ended = now.endedTerm { events(.guardEnded(ended)) }
                // A term stays armed while the server is down, but no primary can start in a frozen one.
                let isUsable = !now.isStopping && (now.postmaster != nil || !now.isFrozen)
                events(
                    .guardReady(
                        isAdopting: now.isAdopted, isPaused: now.mode == .paused,
                        armed: isUsable ? now.term : nil,
                        isPromoting: now.postmaster != nil && now.mode == .promoting))
                state.withLock { $0.isReplacing = false }
                await withTaskCancellationHandler {
                    await listen(client)
                } onCancel: {
                    client.close()
                }
            } catch {
                logger.error("\(error)")
                if let pid = error.unresponsiveGuard, state.withLock({ $0.owesStop }) {
                    // A server that hangs ignores SIGQUIT. The next guard adopts it, and kills all its processes.
                    logger.warning("the guard does not respond, and PostgreSQL has to stop: killing the guard")
                    kill(pid, SIGKILL)
                }
                if isFirst {
                    isFirst = false
                    let facts = await search.look()
                    state.withLock { $0.told = facts.running }
                    await onFirst(facts)
                } else if state.withLock({ $0.told != nil }), let facts = await search.lookIfEnded() {
                    // PostgreSQL has ended with the last guard. A leader must know that to release its key.
                    state.withLock { $0.told = nil }
                    await report(facts)
                }
                try? await Task.sleep(for: .milliseconds(500))
            }
            state.withLock {
                $0.client?.close()
                $0.client = nil
            }
        }
    }

    private func report(_ facts: ServerFacts) async {
        if case .down = facts, await blocking({ [search] in search.hasStandbySignal }) { events(.endedAsStandby) }
        events(.server(facts))
    }

    /// After a failed start: returns when the server either runs under the guard or has no process left.
    func settle() async {
        guard let client else { return }
        let until = SystemClock.now() + .seconds(10)
        while SystemClock.now() < until, client.isAlive {
            guard let status = try? await client.status() else { return }
            if status.acceptsNoWrites { return }
            if status.postmaster != nil, !status.isStopping { return }
            try? await Task.sleep(for: .milliseconds(10))
        }
    }

    /// After a job that another program's server has disturbed: returns whether such a server runs, as soon as the machine
    /// knows of it.
    func isOvertaken() async -> Bool {
        let until = SystemClock.now() + .seconds(2)
        while SystemClock.now() < until, !Task.isCancelled {
            guard let server = await blocking({ [search] in search.find() }) else { return false }
            if state.withLock({ $0.told == server.pid }) { return client?.latestStatus.isAdopted ?? true }
            try? await Task.sleep(for: .milliseconds(5))
        }
        return false
    }

    /// After a stop: the machine must see that this server is gone before it sees the end of the job, or it would assume
    /// that the server did not stop.
    func waitUntilDownIsTold(_ postmaster: Int32) async {
        let until = SystemClock.now() + .seconds(2)
        while SystemClock.now() < until, state.withLock({ $0.told == postmaster && $0.client != nil }) {
            do {
                try await Task.sleep(for: .milliseconds(2), tolerance: .milliseconds(1))
            } catch {
                return
            }
        }
    }

    /// What happens to the server, in one order: a server is adopted after the end of the one before it was heard.
    private enum News: Sendable {
        case report(GuardReport)
        /// A server runs that the machine does not know.
        case serverSeen
    }

    private func listen(_ client: GuardClient) async {
        let watch = RoundsWatch { [weak self] in self?.lookAtRounds(client) ?? .over }
        let (all, news) = AsyncStream.makeStream(of: News.self)
        let files = DirectoryEvents()
        let lookout = RoundsWatch(events: files.descriptor) { [weak self] in
            // PostgreSQL writes postmaster.pid before it reads any data. Without events, a look each second has to do.
            guard let self else { return .over }
            guard state.withLock({ $0.told == nil }) else { return .whenToldSo }
            files.follow(dataDirectory)
            guard search.find() != nil else { return .after(.seconds(1)) }
            news.yield(.serverSeen)
            return .after(.milliseconds(200))
        }
        state.withLock {
            $0.watch = watch
            $0.lookout = lookout
        }
        async let passing: Void = {
            for await report in client.reports { news.yield(.report(report)) }
            news.finish()
        }()
        for await one in all {
            switch one {
            case .report(let report): await take(report, client)
            case .serverSeen: if state.withLock({ $0.told == nil }) { await adopt(client) }
            }
        }
        watch.end()
        lookout.end()
        await passing
    }

    /// Adopts a server that another program has started. Returns whether there was one.
    @discardableResult
    private func adopt(_ client: GuardClient) async -> Bool {
        var found: FoundServer?
        do throws(GuardError) {
            found = try await search.adopt(client)
        } catch {
            logger.error("\(error)")
            // The machine must know of it, and a new connection tries again.
            found = await blocking { [search] in search.find() }
            client.close()
        }
        guard let found else { return false }
        foundCount.add(1, ordering: .acquiringAndReleasing)
        events(.server(.found(found)))
        state.withLock { $0.told = found.pid }
        return true
    }

    private func take(_ report: GuardReport, _ client: GuardClient) async {
        switch report {
        case .status(let status):
            // The first report may be older than the adoption of the next server.
            if status.isKilled, client.latestStatus.isKilled { events(.guardKilled) }
        case .started(let pid):
            state.withLock {
                $0.exit = nil
                $0.told = pid
            }
            events(.server(.running(pid: pid, isAdopted: false)))
        case .exited(_, let status):
            let text = Self.explain(status)
            state.withLock {
                $0.exit = text
                $0.isEnforcing = false
            }
            logger.info("the postmaster \(text)")
        case .armed(let fence):
            events(.guardArmed(fence))
        case .refused(let why, let armed):
            state.withLock { $0.granted = max($0.granted, $0.grantedBefore) }
            events(.guardRefused(why, armed: armed))
        case .stopping(let why):
            state.withLock { $0.isEnforcing = false }
            events(.guardStopping(why))
        case .killed(let what):
            logger.warning("the guard killed PostgreSQL (SIGKILL): \(what)")
        case .serverGone:
            // Only now no process can acknowledge writes, and a start can succeed.
            let exit = state.withLock { state in
                defer { state.exit = nil }
                return state.exit
            }
            // The next steps read the data directory. If its disk does not answer, no other server can start there either.
            if await !search.diskAnswers(within: .seconds(1)) { events(.guardKilled) }
            // Unless another program has started the next server already: then PostgreSQL is not gone.
            if await adopt(client) { break }
            let facts = await blocking { [search] in DataFacts.look(search.dataDirectory, search.state) }
            events(.guardServerGone)
            await self.report(.down(facts, exit: exit))
            let lookout = state.withLock { state in
                state.told = nil
                return state.lookout
            }
            lookout?.lookNow()
        case .watchdog(let failure): noteWatchdog(failure)
        case .disconnected(let why):
            if !state.withLock({ $0.isClosed || $0.isReplacing }) { events(.guardLost(why)) }
        }
    }

    /// A stopped guard enforces nothing until its own timer kills it. So the agent kills it at once; its death kills
    /// PostgreSQL (death signal), which then restarts under a new guard.
    private func lookAtRounds(_ client: GuardClient) -> RoundsWatch.Next {
        let lastRound = client.lastRound
        let now = SystemClock.now()
        let finding = state.withLock { state -> StallWatch.Finding? in
            guard state.isEnforcing else { return nil }
            let granted = state.granted
            var stall =
                state.stall
                ?? (granted, StallWatch(granted: granted, stoppingBudget: LeaseDeadlines.stoppingBudget(granted)), now)
            if stall.granted != granted {
                stall.granted = granted
                stall.watch = StallWatch(
                    granted: granted, stoppingBudget: LeaseDeadlines.stoppingBudget(granted))
            }
            // A guard that was stopped while writing shows no round: keep the last one.
            if let lastRound { stall.lastRound = max(stall.lastRound, lastRound) }
            let finding = stall.watch.look(lastRound: stall.lastRound, now: now)
            state.stall = stall
            return finding
        }
        let pid = client.latestStatus.pid
        let stalled: Duration
        switch finding {
        case nil: return .whenToldSo
        case .lookAgain(let pause)?: return .after(pause)
        case .stalled(let duration)?:
            guard pid > 1 else { return .after(.seconds(1)) }
            stalled = duration
        }
        logger.warning("the guard has not run for \(stalled.milliseconds) ms: killing it and PostgreSQL")
        if let process = Postmaster.running(dataDirectory: dataDirectory) { kill(process.processID, SIGQUIT) }
        kill(pid, SIGKILL)
        return .over
    }

    /// After SIGKILL, the guard ends the processes that are left.
    func signalPostmaster(_ number: Int32) {
        guard let pid = client?.latestStatus.postmaster, pid > 1 else { return }
        kill(pid, number)
        Task { await replaceStalledGuard() }
    }

    /// Stops PostgreSQL outside of a job. If the guard hangs, signals PostgreSQL directly.
    func stop(_ mode: StopMode) {
        state.withLock { if mode == .immediate, $0.client == nil { $0.owesStop = true } }
        if let pid = client?.latestStatus.postmaster, pid > 1 { kill(pid, mode == .fast ? SIGINT : SIGQUIT) }
        Task {
            do throws(GuardError) {
                guard let client else { throw GuardError(.disconnected, "not connected") }
                if mode == .immediate { try await client.stopImmediately(within: .milliseconds(500)) }
            } catch {
                guard error.code != .refused else { return }
                logger.warning("\(error): sending the signal to PostgreSQL directly")
                let directory = dataDirectory
                await blocking {
                    if let process = Postmaster.running(dataDirectory: directory) {
                        kill(process.processID, mode == .fast ? SIGINT : SIGQUIT)
                    }
                }
                await replaceStalledGuard()
            }
        }
    }

    /// Only the guard reports that PostgreSQL has ended. One that does not answer is killed once the postmaster has
    /// exited. The connection to the next guard ends the processes that are left, and then reports it.
    func replaceStalledGuard() async {
        guard let client, (try? await client.status()) == nil, await blocking({ [search] in search.find() }) == nil
        else { return }
        let pid = client.latestStatus.pid
        guard pid > 1, client.isAlive else { return }
        logger.warning("the guard does not respond, and PostgreSQL has exited: killing the guard")
        kill(pid, SIGKILL)
    }

    func close() {
        state.withLock {
            $0.isClosed = true
            $0.client?.close()
            $0.client = nil
        }
    }

    /// Tells a guard without a server to exit.
    func leave() async {
        state.withLock { $0.isClosed = true }
        guard let client else { return }
        try? await client.leave()
        client.close()
    }

    static func explain(_ status: Int32) -> String {
        if status == -1 { return "ended" }
        let signal = status & 0x7F
        if signal == 0 { return "exited with status \((status >> 8) & 0xFF)" }
        return "ended by signal \(signal)"
    }
}

extension ServerFacts {
    /// The process ID of the running server.
    fileprivate var running: Int32? {
        switch self {
        case .running(let pid, _): pid
        case .found(let server): server.pid
        case .down: nil
        }
    }
}
