package import AgentConfiguration
import ChildProcesses
import ClusterModel
import Dispatch
package import HighAvailability
package import Logging
package import PluginInterfaces
import Synchronization
import SystemServices

/// Tells the callback scripts what happens to this member: in order, one event at a time, at least once.
///
/// An event is on disk before its script starts, and until that has ended. If the agent is killed meanwhile, the next
/// instance ends what the script left, and tells the event again with the same id. Nothing waits for a script, except
/// the next event, which has it ended after `newer_event_waits`.
package final class CallbackQueue: Sendable {
    private struct State {
        var backlog: CallbackBacklog
        var handlers: [any CallbackHandler] = []
        var settings = CallbackSettings()
        var environment: [String: String] = [:]
        var isClosed = false
        /// By number: those who wait for a change.
        var watchers: [UInt64: AsyncStream<Void>.Continuation] = [:]
        var lastNumber: UInt64 = 0
        /// What is on disk.
        var savedVersion = 0
        var isSaveFailing = false
        var isSavingLater = false

        mutating func newNumber() -> UInt64 {
            lastNumber += 1
            return lastNumber
        }
    }

    static let file = "callbacks"
    /// Set for each script and inherited by all that it starts.
    static let mark = "MATRIARCH_EVENT_ID"
    /// Tells the processes of several handlers of one event apart.
    private static let handlerMark = "MATRIARCH_CALLBACK"
    /// How long a script waits for the disk. Clients must find the new primary even if the disk hangs.
    private static let saveLimit: Duration = .seconds(5)
    /// How long events that an earlier instance left wait for this one to know its role.
    private static let roleLimit: Duration = .seconds(10)

    /// How long a handler may take to end what it does. A script that cannot be killed takes 17 s.
    private let endLimit: Duration
    /// How long a script waits for the disk if its member may have to give up an address before the next leader takes it.
    private let yieldingLimit: Duration
    private let directory: StateDirectory
    private let dataDirectory: String?
    private let logger: Logger
    private let disk = DispatchQueue(label: "matriarch.callbacks")
    private let state: Mutex<State>

    /// Reads what an earlier instance left. Its lock on the state directory must be held.
    package init(
        stateDirectory: String, dataDirectory: String? = nil, logger: Logger, endLimit: Duration = .seconds(20),
        yieldingLimit: Duration = .milliseconds(100)
    ) {
        self.endLimit = endLimit
        self.yieldingLimit = yieldingLimit
        directory = StateDirectory(path: stateDirectory)
        self.dataDirectory = dataDirectory
        self.logger = logger
        let path = "\(stateDirectory)/\(Self.file)"
        let backlog = CallbackBacklog(directory.read(Self.file) ?? []) { count in
            logger.warning("\(path): \(count) damaged lines are ignored; their callbacks are not run")
        }
        state = Mutex(State(backlog: backlog))
    }

    /// - Parameter environment: of the scripts.
    package func use(
        _ handlers: [any CallbackHandler], _ settings: CallbackSettings, environment: [String: String]
    ) {
        state.withLock { state in
            state.handlers = handlers
            state.settings = settings
            state.environment = environment
        }
    }

    /// The newest event that told a role, also of earlier instances.
    package var newest: CallbackEvent? { state.withLock(\.backlog.newest) }

    package var report: CallbackReport { state.withLock(\.backlog).report }

    /// Adds an event. Never waits.
    package func add(_ event: CallbackEvent) {
        change { state in
            let isWanted = state.handlers.contains { $0.actions.contains(event.action) }
            return state.backlog.add(event, isWanted: isWanted, at: SystemClock.now())
        }
    }

    /// No more events come: ``run()`` returns when all are told.
    package func close() {
        change { state in
            state.isClosed = true
            return []
        }
    }

    /// Tells the events until the queue is closed and empty. When the task is cancelled, running scripts are ended, and
    /// what has not been told stays on disk.
    package func run() async {
        let ids = state.withLock(\.backlog.inheritedIDs)
        await endProcesses(Self.mark, ids)
        await withDiscardingTaskGroup { group in
            for lane in CallbackBacklog.Lane.allCases { group.addTask { await self.tell(lane) } }
            group.addTask {
                if await self.wait(within: Self.roleLimit, until: { $0.backlog.knowsRole || $0.isClosed }) { return }
                if !Task.isCancelled { self.change { $0.backlog.omitClaims(at: SystemClock.now()) } }
            }
        }
        await save()
    }

    // MARK: - Waiting

    private func change(_ body: (inout State) -> [CallbackBacklog.Omission]) {
        let (omitted, watchers) = state.withLock { state in (body(&state), Array(state.watchers.values)) }
        for watcher in watchers { watcher.yield() }
        for omission in omitted {
            let why =
                omission.outcome == .outdated
                ? "this member has stopped leading since"
                : "\(CallbackBacklog.limit) newer events are waiting"
            logger.warning("callback \(omission.event.words) was not run: \(why)")
        }
        disk.async { self.write() }
    }

    /// Waits for a condition; returns whether it is met.
    private func wait(
        within limit: Duration? = nil, until isMet: @escaping @Sendable (State) -> Bool
    ) async -> Bool {
        let (changes, watcher) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        let number = state.withLock { state in
            let number = state.newNumber()
            state.watchers[number] = watcher
            return number
        }
        defer { state.withLock { _ = $0.watchers.removeValue(forKey: number) } }
        watcher.yield()
        return await withTaskGroup(of: Bool.self) { group in
            group.addTask {
                for await _ in changes where self.state.withLock({ isMet($0) }) { return true }
                return false
            }
            if let limit {
                group.addTask {
                    try? await Task.sleep(for: limit)
                    return false
                }
            }
            defer { group.cancelAll() }
            return await group.next() ?? false
        }
    }

    // MARK: - Scripts

    private func tell(_ lane: CallbackBacklog.Lane) async {
        while !Task.isCancelled {
            // Both at once: an event may come just before the queue is closed.
            let (event, isClosed) = state.withLock { state in
                (state.backlog.begin(lane, at: SystemClock.now()), state.isClosed)
            }
            guard let event else {
                if isClosed { return }
                _ = await wait { $0.backlog.canBegin(lane) || $0.isClosed }
                continue
            }
            await save(within: event.action == .onStop || event.role == .replica ? yieldingLimit : Self.saveLimit)
            let output = CallbackOutput(event.action.rawValue, logger)
            let end =
                state.withLock { $0.backlog.isOutdated(lane) } ? End(outcome: .outdated) : await run(event, output)
            if Task.isCancelled, end.outcome != .succeeded {
                return logger.warning(
                    "callback \(event.words) was terminated because the agent exits; the next agent repeats it")
            }
            if let failure = end.failure { logger.warning("callback \(event.words) failed: \(failure)") }
            change { state in
                state.backlog.end(
                    lane, end.outcome, failure: end.failure, output: output.tail, at: SystemClock.now())
                return []
            }
        }
    }

    private struct End {
        var outcome = CallbackReport.Outcome.succeeded
        var failure: String?
    }

    /// Runs the handlers until they have ended, or the next event has waited long enough.
    private func run(_ event: CallbackEvent, _ output: CallbackOutput) async -> End {
        let handling = Task {
            let end = await self.handle(event, output)
            output.end()
            self.change { _ in [] }
            return end
        }
        let lane = event.lane
        let hasEnded: @Sendable (State) -> Bool = { _ in output.hasEnded }
        await waitForTurnOfNext(in: lane, unless: hasEnded)
        let isOvertaken = !Task.isCancelled && !output.hasEnded
        handling.cancel()
        // In a task of its own, because one that is cancelled cannot wait.
        guard await Task(operation: { await self.wait(within: self.endLimit, until: hasEnded) }).value else {
            return End(
                outcome: .ended, failure: "it has not exited, so the next event is processed without waiting for it")
        }
        let end = await handling.value
        if isOvertaken, end.outcome != .succeeded {
            return End(outcome: .ended, failure: "it was terminated because a newer event was waiting")
        }
        return end
    }

    private func waitForTurnOfNext(in lane: CallbackBacklog.Lane, unless hasEnded: @escaping @Sendable (State) -> Bool)
        async
    {
        let deadline: @Sendable (State) -> Instant? = {
            $0.backlog.deadline(in: lane, patience: $0.settings.newerEventWaits)
        }
        // The deadline changes if the running event or a waiting one becomes outdated.
        while !state.withLock({ hasEnded($0) }) {
            let known = state.withLock { deadline($0) }
            guard
                await wait(
                    within: known.map { $0 - SystemClock.now() }, until: { hasEnded($0) || deadline($0) != known })
            else { return }
        }
    }

    /// Runs the handlers side by side, so that none waits for another.
    private func handle(_ event: CallbackEvent, _ output: CallbackOutput) async -> End {
        let handlers = state.withLock(\.handlers).filter { $0.actions.contains(event.action) }
        return await withTaskGroup(of: End.self) { group in
            for (number, handler) in handlers.enumerated() {
                group.addTask { await self.handle(event, handler, "\(event.id).\(number)", output) }
            }
            return await group.reduce(into: End()) { all, end in
                guard let failure = end.failure else { return }
                all = End(outcome: end.outcome, failure: (all.failure.map { $0 + "; " } ?? "") + failure)
            }
        }
    }

    private func handle(
        _ event: CallbackEvent, _ handler: any CallbackHandler, _ mark: String, _ output: CallbackOutput
    ) async -> End {
        let retries = state.withLock(\.settings.retries)
        for attempt in 0... {
            let failure = await handler.handle(event) { command in await self.run(command, event, mark, output) }
            guard let failure else { break }
            if attempt < retries, !output.hasTimedOut {
                let pause = Duration.seconds(1 << min(attempt, 5))
                if await !wait(
                    within: pause, until: { $0.backlog.hasNewer(in: event.lane) || $0.backlog.isOutdated(event.lane) }),
                    !Task.isCancelled
                {
                    logger.info("repeating the callback \(event.words): \(failure)")
                    await endProcesses(Self.handlerMark, [mark])
                    continue
                }
            }
            return End(outcome: output.hasTimedOut ? .timedOut : .failed, failure: failure.description)
        }
        return End()
    }

    private func run(
        _ command: PluginCommand, _ event: CallbackEvent, _ mark: String, _ output: CallbackOutput
    ) async -> CommandEnd {
        var command = command
        command.environment[Self.mark] = event.id
        command.environment[Self.handlerMark] = mark
        command.environment["MATRIARCH_DATA_DIR"] = dataDirectory
        let end = await BackgroundOutput.$current.withValue(.passedOn) {
            await ChildProcess.run(
                command, environment: state.withLock(\.environment), grace: .seconds(1),
                firstLines: CallbackOutput.loggedLines, onLine: { _, line in output.add(line) }, logger: logger)
        }
        if end == .timedOut { output.timedOut() }
        switch end {
        case .exited, .notStarted: break
        // What it started must not meet the next script, also if it has left the process group.
        case .signalled, .timedOut, .cancelled: await endProcesses(Self.handlerMark, [mark])
        }
        return end
    }

    /// Ends what scripts have left.
    private func endProcesses(_ mark: String, _ values: Set<String>) async {
        if values.isEmpty { return }
        let (found, left) = await blocking { MarkedProcesses.end(mark, values) }
        if !found.isEmpty { logger.info("terminated \(found.count) processes that callbacks had left running") }
        if !left.isEmpty {
            logger.error(
                "processes of callbacks cannot be terminated: \(left.map(String.init).joined(separator: ", "))")
        }
    }

    // MARK: - Disk

    /// Waits until the queue is on disk, but not for a disk that hangs.
    private func save(within limit: Duration = saveLimit) async {
        let isSaved = OneShot<Bool>()
        disk.async {
            self.write()
            isSaved.finish(true)
        }
        _ = await isSaved.value(until: SystemClock.now() + limit, otherwise: false)
    }

    /// Runs on the queue `disk`.
    private func write() {
        let (backlog, saved) = state.withLock { ($0.backlog, $0.savedVersion) }
        guard backlog.version != saved else { return }
        do throws(AgentError) {
            try directory.write(Self.file, backlog.bytes)
            state.withLock { state in
                state.savedVersion = backlog.version
                state.isSaveFailing = false
            }
        } catch {
            let (isNews, isLast) = state.withLock { state in
                defer {
                    state.isSaveFailing = true
                    state.isSavingLater = true
                }
                return (!state.isSaveFailing, !state.isSavingLater)
            }
            if isNews {
                logger.warning("callbacks that are waiting would be lost if the agent were killed now: \(error)")
            }
            guard isLast else { return }
            disk.asyncAfter(deadline: .now() + 5) { [weak self] in
                self?.state.withLock { $0.isSavingLater = false }
                self?.write()
            }
        }
    }
}

extension CallbackEvent {
    fileprivate var words: String { "\(action.rawValue) \(roleName)" }
}

/// What the scripts of one event print: logged, but not without limit.
private final class CallbackOutput: Sendable {
    static let loggedLines = 200

    private let name: String
    private let logger: Logger
    private let lines = LineTail()
    private let state = Mutex((count: 0, hasTimedOut: false, hasEnded: false))

    init(_ name: String, _ logger: Logger) {
        self.name = name
        self.logger = logger
    }

    func add(_ line: String) {
        lines.add(line)
        let count = state.withLock { state in
            state.count += 1
            return state.count
        }
        if count <= Self.loggedLines { logger.info("\(name): \(line)") }
        if count == Self.loggedLines { logger.info("\(name): more output is not logged") }
    }

    func timedOut() { state.withLock { $0.hasTimedOut = true } }
    var hasTimedOut: Bool { state.withLock(\.hasTimedOut) }
    func end() { state.withLock { $0.hasEnded = true } }
    var hasEnded: Bool { state.withLock(\.hasEnded) }

    /// The last lines, cut.
    var tail: [String] { lines.all.map { $0.count > 200 ? $0.prefix(200) + "…" : $0 } }
}
