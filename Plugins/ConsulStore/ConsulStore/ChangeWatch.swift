import ClusterModel
import PluginInterfaces
import Synchronization

/// Detects changes below the cluster's root with blocking queries, one after the other.
///
/// Asks only for the names of keys: the answer is a hint, and the agent then reads. The servers answer after a
/// change or at the end of the waiting time, which they extend at random by up to a sixteenth. If nothing arrives
/// by then, the connection is dead. So a dead connection is detected within `longestSilence`, or earlier if
/// another call gets no answer.
final class ChangeWatch: Sendable {
    /// How long the servers hold a query while nothing changes.
    static let patience = Duration.seconds(20)
    static let longestSilence = patience + patience / 16 + .seconds(2)
    static let shortestPause = Duration.milliseconds(100)
    static let longestPause = Duration.seconds(1)
    /// Do not watch through a server that has had no contact with its leader for longer than this.
    static let oldestContact = Duration.seconds(5)

    /// The tree's index and paths.
    typealias Answer = Result<(index: UInt64, paths: Set<String>), StoreError>

    private let loop: Loop
    private struct State {
        var task: Task<Void, Never>?
        var isStopped = false
    }
    private let state = Mutex(State())

    init(client: ConsulClient, place: KeyPlace, refusals: ConsulRefusals, consistency: ConsulConsistency) {
        loop = Loop(client: client, place: place, refusals: refusals, consistency: consistency)
    }

    var mailbox: SignalMailbox { loop.mailbox }

    deinit {
        state.withLock { $0.task }?.cancel()
    }

    /// Starts to watch; call it once. `look` gets the tree's paths after each answer.
    func start(_ look: @escaping @Sendable (Set<String>) async -> Void) {
        state.withLock { state in
            guard state.task == nil, !state.isStopped else { return }
            state.task = Task { [loop] in await loop.run(look) }
        }
    }

    /// A host did not answer a call, so a query that waits there may never end. The query is sent again at once.
    func doubt() { loop.waiting.cancel() }

    /// Ends the watch and the stream of signals.
    func stop() async {
        let task = state.withLock { state in
            state.isStopped = true
            return state.task
        }
        task?.cancel()
        mailbox.close()
        await task?.value
    }

    private struct Loop: Sendable {
        let client: ConsulClient
        let place: KeyPlace
        let refusals: ConsulRefusals
        let consistency: ConsulConsistency
        let mailbox = SignalMailbox()
        let waiting = WaitingQuery()

        func run(_ look: @Sendable (Set<String>) async -> Void) async {
            var progress = WatchProgress()
            while !Task.isCancelled {
                let began = SystemClock.now()
                let event: WatchProgress.Event
                let index = progress.index
                switch await waiting.run({ await query(after: index) }) {
                case nil:
                    if Task.isCancelled { return }
                    progress.doubt()
                    continue
                case .success(let (index, paths)):
                    event = .answer(index: index, after: SystemClock.now() - began)
                    await look(paths)
                case .failure(let error): event = .failure(error.message)
                }
                if Task.isCancelled { return }
                let (signal, pause) = progress.take(event)
                if let signal { mailbox.post(signal) }
                if pause > .zero {
                    do { try await Task.sleep(for: pause, clock: .continuous) } catch { return }
                }
            }
        }

        private func query(after index: UInt64) async -> Answer {
            let purpose = "watch the cluster"
            var query: [(name: String, value: String?)] = [("keys", nil)]
            if let flag = consistency.flag { query.append((flag, nil)) }
            if index > 0 {
                query.append(("index", String(index)))
                query.append(("wait", GoDuration.text(ChangeWatch.patience)))
            }
            let limit = index > 0 ? ChangeWatch.longestSilence : .seconds(5)
            var call = ConsulCall.get(place.tree, query, for: purpose)
            call.isWatch = true
            switch await client.call(call, within: limit) {
            case .failure(let failure): return .failure(failure.error)
            case .success(let answer):
                guard answer.status == 200 || answer.status == 404, let index = answer.index else {
                    return .failure(
                        answer.status == 200
                            ? refusals.malformed(purpose, at: client.endpoint)
                            : refusals.error(answer, purpose, at: client.endpoint))
                }
                if answer.knowsLeader == false {
                    return .failure(StoreError(.unreachable, "\(client.endpoint): Consul's servers have no leader"))
                }
                if let contact = answer.lastContact, contact > ChangeWatch.oldestContact {
                    return .failure(
                        StoreError(
                            .unreachable,
                            "\(client.endpoint): its server has had no contact with its leader for \(contact.milliseconds) ms"
                        ))
                }
                guard let paths = answer.status == 404 ? [] : ConsulReply.keys(answer.body) else {
                    return .failure(refusals.malformed(purpose, at: client.endpoint))
                }
                return .success((index, Set(paths)))
            }
        }
    }
}

/// The waiting query. After its cancellation the answer is ignored.
private final class WaitingQuery: Sendable {
    private let task = Mutex<Task<ChangeWatch.Answer, Never>?>(nil)

    /// Nil if the query was cancelled.
    func run(_ query: @escaping @Sendable () async -> ChangeWatch.Answer) async -> ChangeWatch.Answer? {
        let running = Task { await query() }
        task.withLock { $0 = running }
        let answer = await withTaskCancellationHandler {
            await running.value
        } onCancel: {
            running.cancel()
        }
        task.withLock { $0 = nil }
        return running.isCancelled ? nil : answer
    }

    func cancel() { task.withLock { $0 }?.cancel() }
}

/// What to do after each answer of a watch. Pure.
struct WatchProgress: Hashable, Sendable {
    enum Event: Hashable, Sendable {
        case answer(index: UInt64, after: Duration)
        case failure(String)
    }

    /// The index to wait for a change of; 0 means: answer at once.
    private(set) var index: UInt64 = 0
    /// The index of the last answer, while connected.
    private var known: UInt64?
    private var hasFailed = false
    private var pause = ChangeWatch.shortestPause

    /// The waiting query is abandoned; the next one is answered at once.
    mutating func doubt() { index = 0 }

    /// The signal to send, and the pause before the next query.
    mutating func take(_ event: Event) -> (StoreSignal?, pause: Duration) {
        switch event {
        case .failure(let why):
            let signal: StoreSignal? = known != nil || !hasFailed ? .disconnected(why) : nil
            known = nil
            hasFailed = true
            index = 0
            return (signal, nextPause())
        case .answer(let answered, let after):
            let before = known
            let wasWaiting = index > 0
            known = answered
            hasFailed = false
            // Consul's documentation requires an index of at least 1.
            index = max(answered, 1)
            guard let before else {
                pause = ChangeWatch.shortestPause
                return (.connected, .zero)
            }
            if answered > before {
                pause = ChangeWatch.shortestPause
                return (.changed(StoreRevision(number: answered)), .zero)
            }
            // The index went back, because tombstones were reaped or the servers' state was replaced.
            if answered < before { return (.changed(nil), .zero) }
            if wasWaiting, after < ChangeWatch.patience - .milliseconds(500) {
                // An answer without a change before the end of the waiting time: this happens when the servers'
                // state is replaced, and the answer is from the old state. A query without an index returns the
                // new state.
                index = 0
                return (nil, nextPause())
            }
            return (nil, .zero)
        }
    }

    private mutating func nextPause() -> Duration {
        defer { pause = min(pause * 2, ChangeWatch.longestPause) }
        return pause
    }
}
