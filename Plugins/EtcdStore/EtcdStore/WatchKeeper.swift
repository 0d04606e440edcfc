import ClusterModel
import Logging
import PluginInterfaces
import Synchronization

/// Keeps a watch on all of the cluster's keys, on any endpoint that can serve it, and signals changes.
///
/// A new stream continues with the revision after the last reported one, so that nothing is lost. If the servers
/// have compacted that revision, everything counts as changed. A member without a leader ends its watches
/// (`hasleader`). A dead connection is detected by comparing the watch with other reads: see `WatchMirror`.
final class WatchKeeper: Sendable {
    private struct State {
        var task: Task<Void, Never>?
        var isStopped = false
        /// The current stream and its endpoint.
        var current: (endpoint: Endpoint, task: Task<End, Never>)?
        var mirror: WatchMirror?
        /// The last signal.
        var isUp: Bool?
        /// Whether the stream has started.
        var isServing = false
        /// The latest difference that must be checked again.
        var doubt: WatchMirror.Summary?
        /// When the mirror was last compared.
        var lastAudit: Instant?
    }

    /// Why a stream ended.
    private enum End: Sendable {
        case failed(GatewayFailure)
        /// Events were compacted, or the stream cannot be trusted: start again from the current state.
        case resync(String)
    }

    private let cluster: EtcdCluster
    private let post: @Sendable (StoreSignal) -> Void
    private let state = Mutex(State())

    /// How far a watch may lag behind a read before it counts as dead.
    static let lag = Duration.milliseconds(500)
    /// How often it checks whether a comparison is due, and how long after the last one that is. A session's
    /// proofs also compare.
    static let interval = Duration.seconds(10)
    static let patience = Duration.seconds(45)
    private static let start = Duration.seconds(3)
    private static let longestPause = Duration.seconds(1)
    private static let maximumLine = 64 << 20

    init(_ cluster: EtcdCluster, post: @escaping @Sendable (StoreSignal) -> Void) {
        self.cluster = cluster
        self.post = post
    }

    /// Starts the watch; call it once.
    func start() {
        state.withLock { state in
            guard state.task == nil, !state.isStopped else { return }
            state.task = Task { [weak self] in
                await withTaskGroup(of: Void.self) { group in
                    group.addTask { [weak self] in await self?.keep() }
                    group.addTask { [weak self] in await self?.lookNowAndThen() }
                }
            }
        }
    }

    func stop() {
        let (task, stream) = state.withLock { state in
            state.isStopped = true
            return (state.task, state.current?.task)
        }
        task?.cancel()
        stream?.cancel()
    }

    // MARK: Following

    private func keep() async {
        var pause = Duration.milliseconds(50)
        while !Task.isCancelled {
            if await round() { pause = .milliseconds(50) }
            if Task.isCancelled { return }
            guard (try? await Task.sleep(for: pause, tolerance: .milliseconds(10), clock: .continuous)) != nil
            else { return }
            pause = min(Self.longestPause, pause * 2)
        }
    }

    /// Watches on one endpoint after the other; returns whether one of them served the watch.
    private func round() async -> Bool {
        let limit = SystemClock.now() + .seconds(5)
        await cluster.lookForMembers(olderThan: .seconds(2), until: limit)
        let endpoints: [Endpoint]
        do throws(StoreError) {
            endpoints = try await cluster.known(until: limit)
        } catch {
            report(down: error.message)
            return false
        }
        var why = "no server is known"
        for endpoint in endpoints {
            if Task.isCancelled { return false }
            let stream = Task { [self] in await follow(endpoint) }
            let isStopped = state.withLock { state in
                state.current = (endpoint, stream)
                state.isServing = false
                return state.isStopped
            }
            if isStopped { stream.cancel() }
            let end = await withTaskCancellationHandler {
                await stream.value
            } onCancel: {
                stream.cancel()
            }
            let hasServed = state.withLock { state in
                state.current = nil
                return state.isServing
            }
            switch end {
            case .resync(let reason):
                cluster.logger.debug("etcd's watch at \(endpoint) starts again: \(reason)")
                state.withLock { $0.mirror = nil }
                return true
            case .failed(let failure):
                cluster.logger.debug("etcd's watch at \(endpoint) has ended: \(failure.message)")
                why = failure.message
                if !Task.isCancelled { cluster.failed(endpoint) }
            }
            // First update the list of members.
            if hasServed { return true }
        }
        if !Task.isCancelled { report(down: why) }
        return false
    }

    private func report(down why: String) {
        let isNews = state.withLock { state in
            defer { state.isUp = false }
            return state.isUp != false
        }
        if isNews { post(.disconnected(why)) }
    }

    private func report(up revision: UInt64, isAnew: Bool) {
        let (wasUp, era) = state.withLock { state in
            defer {
                state.isUp = true
                state.isServing = true
            }
            return (state.isUp, state.mirror?.era ?? 0)
        }
        if wasUp != true {
            post(.connected)
        } else if isAnew {
            post(.changed(StoreRevision(era: era, number: revision)))
        }
    }

    private func follow(_ endpoint: Endpoint) async -> End {
        let deadline = SystemClock.now() + Self.start
        let isAnew: Bool
        let mirror: WatchMirror
        do throws(GatewayFailure) {
            let known = state.withLock { $0.mirror }
            if let known, known.era == cluster.era {
                mirror = known
                isAnew = false
            } else {
                mirror = try await look(endpoint, deadline)
                isAnew = true
                state.withLock { $0.mirror = mirror }
            }
            let token = try await cluster.token(at: endpoint, until: deadline)
            let keys = cluster.keys
            let body: JSONValue = [
                "create_request": [
                    "key": .string(keys.encodedRoot), "range_end": .string(keys.encodedEnd),
                    "start_revision": .string(String(mirror.revision + 1)), "progress_notify": true,
                ]
            ]
            let outcome = Mutex<End?>(nil)
            let lines = Mutex(LineAssembler(limit: Self.maximumLine))
            let failure = await cluster.http.stream(
                "/v3/watch", body, at: endpoint, token: token, headers: [("Grpc-Metadata-hasleader", "true")],
                start: Self.start
            ) { [self] piece in
                guard let whole = lines.withLock({ $0.add(piece) }) else {
                    outcome.withLock { $0 = .resync("a message is too long") }
                    return false
                }
                for line in whole {
                    if let end = receive(line, endpoint, isAnew: isAnew) {
                        outcome.withLock { $0 = end }
                        return false
                    }
                }
                return true
            }
            if failure.refusal?.kind == .tokenRefused { cluster.forget(token) }
            return outcome.withLock { $0 } ?? .failed(failure)
        } catch {
            if error.refusal?.kind == .compacted { return .resync("compacted") }
            return .failed(error)
        }
    }

    /// Handles one message; returns the reason if the stream must end.
    private func receive(_ line: [UInt8], _ endpoint: Endpoint, isAnew: Bool) -> End? {
        guard let value = try? JSONValue.parse(line), let object = value.object else {
            return .failed(GatewayFailure(stage: .malformed, message: "\(endpoint) sent a watch that is not JSON"))
        }
        if let refusal = GatewayClient.refusal(200, object) { return .failed(refusal.failure(at: endpoint)) }
        guard let message = WatchMessage(value) else {
            return .failed(
                GatewayFailure(stage: .malformed, message: "\(endpoint) sent a watch that cannot be read"))
        }
        if let id = cluster.clusterID, id != message.header.cluster {
            return .failed(EtcdCluster.unfit("\(endpoint) belongs to another cluster than the one seen before"))
        }
        if let compacted = message.compacted { return .resync("compacted up to \(compacted)") }
        if message.isCancelled {
            let reason = message.reason ?? "no reason given"
            let refusal = Refusal(status: 200, code: nil, message: reason)
            // The server keeps the connection open after this.
            return .failed(
                GatewayFailure(stage: .refused(refusal), message: "\(endpoint) cancelled the watch: \(reason)"))
        }
        if message.isCreation {
            cluster.succeeded(endpoint)
            report(up: message.header.revision, isAnew: isAnew)
        }
        guard !message.events.isEmpty else {
            // A progress message: everything up to this revision was reported.
            if !message.isCreation { state.withLock { $0.mirror?.progressed(to: message.header.revision) } }
            return nil
        }
        let (isOrdered, era) = state.withLock { state -> (Bool, UInt32) in
            guard var mirror = state.mirror else { return (false, 0) }
            // A server that went back would report old changes.
            let isOrdered = message.events.allSatisfy { $0.revision >= mirror.revision }
            mirror.apply(message.events)
            state.mirror = mirror
            return (isOrdered, mirror.era)
        }
        guard isOrdered else { return .resync("it repeated old changes") }
        let isNews = message.events.contains { event in
            cluster.keys.key(event.key).map { !EtcdKeys.isFence($0) } ?? false
        }
        if isNews {
            post(.changed(StoreRevision(era: era, number: message.events.map(\.revision).max() ?? 0)))
        }
        return nil
    }

    /// The current state, from which a watch starts.
    private func look(_ endpoint: Endpoint, _ deadline: Instant) async throws(GatewayFailure) -> WatchMirror {
        let before = cluster.before
        let body: JSONValue = [
            "key": .string(cluster.keys.encodedRoot), "range_end": .string(cluster.keys.encodedEnd),
            "keys_only": true,
        ]
        let answer = try await cluster.call("/v3/kv/range", body, at: endpoint, until: deadline)
        guard let found = GatewayAnswer.keyValues(.object(answer.body)) else {
            throw EtcdReader.malformed(endpoint)
        }
        do throws(GatewayFailure) {
            try cluster.admit(answer.header, from: endpoint, isCurrent: true, before: before)
        } catch {
            // An answer that is slightly old is sufficient, because the watch reports the rest.
            guard answer.header.cluster == cluster.clusterID, answer.header.revision >= before.revision else {
                throw error
            }
        }
        return WatchMirror(found, revision: answer.header.revision, era: cluster.era)
    }

    // MARK: Detecting a dead watch

    /// An endpoint let a request time out, so a watch on it may be dead too.
    func suspect(_ endpoint: Endpoint) {
        let stream = state.withLock { $0.current?.endpoint == endpoint ? $0.current?.task : nil }
        stream?.cancel()
    }

    /// Restarts the watch at its current revision, with the current connections and login.
    func restart() {
        state.withLock { $0.current?.task }?.cancel()
    }

    /// Compares a linearizable read with what the watch has reported; ends the stream if it stays behind.
    func audit(_ summary: WatchMirror.Summary) {
        let isNew = state.withLock { state in
            state.lastAudit = SystemClock.now()
            guard let mirror = state.mirror, state.isServing, !mirror.agrees(with: summary) else { return false }
            defer { state.doubt = summary }
            return state.doubt == nil
        }
        guard isNew else { return }
        Task { [weak self] in
            try? await Task.sleep(for: Self.lag, tolerance: .milliseconds(10), clock: .continuous)
            self?.settleDoubt()
        }
    }

    private func settleDoubt() {
        let stream = state.withLock { state -> Task<End, Never>? in
            defer { state.doubt = nil }
            guard let doubt = state.doubt, let mirror = state.mirror, !mirror.agrees(with: doubt) else {
                return nil
            }
            // It is unknown what the watch has missed, so start again from the current state.
            state.mirror = nil
            return state.current?.task
        }
        guard let stream else { return }
        cluster.logger.notice("etcd's watch no longer reports changes; restarting it")
        stream.cancel()
    }

    private func lookNowAndThen() async {
        var sinceMembers = SystemClock.now()
        while !Task.isCancelled {
            let interval = min(Self.interval, cluster.settings.memberInterval)
            guard (try? await Task.sleep(for: interval, tolerance: .milliseconds(100), clock: .continuous)) != nil
            else { return }
            let now = SystemClock.now()
            let limit = now + .seconds(5)
            if now - sinceMembers >= cluster.settings.memberInterval {
                sinceMembers = now
                await cluster.lookForMembers(olderThan: .seconds(1), until: limit)
            }
            await lookIfNobodyElseDoes(until: limit)
        }
    }

    /// When a renewal last compared, so that no separate read is needed.
    private func lookIfNobodyElseDoes(until deadline: Instant) async {
        let isNeeded = state.withLock { state in
            guard state.current != nil, state.mirror != nil else { return false }
            guard let last = state.lastAudit else { return true }
            return SystemClock.now() - last >= Self.patience
        }
        guard isNeeded else { return }
        let cluster = cluster
        let body = JSONValue.object(WatchMirror.Summary.range(cluster.keys))
        let answer = await cluster.race("check etcd's watch", until: deadline) { endpoint throws(GatewayFailure) in
            let before = cluster.before
            let answer = try await cluster.call("/v3/kv/range", body, at: endpoint, until: deadline)
            try cluster.admit(answer.header, from: endpoint, isCurrent: true, before: before)
            guard let newest = GatewayAnswer.keyValues(.object(answer.body)) else {
                throw EtcdReader.malformed(endpoint)
            }
            return WatchMirror.Summary(
                count: Int(clamping: answer.body["count"]?.signed ?? 0), newest: newest.first?.modified ?? 0,
                revision: answer.header.revision, era: before.era)
        }
        if case .success(let summary) = answer { audit(summary) }
    }
}
