import ClusterModel
import Logging
import PluginInterfaces
import Synchronization

/// A session with etcd: a lease that is kept alive by renewals.
///
/// etcd handles a keepalive without raft, so a deposed leader that does not know it yet still answers it. So a
/// renewal is a keepalive sent at s, whose answer contains the lease's lifetime t and the member's raft term,
/// **then** a linearizable read by the same member in the same term. That read is answered only after a majority
/// has confirmed the leader of that term, after the keepalive. So the leader that received the keepalive was the
/// valid one, and no other had started its timers. **E = s + t**. A leader that is elected later restarts all
/// leases, so they end later.
///
/// Each session also has a fence: a key that does not exist until it is needed. Every transaction of the session
/// compares it. To ensure that no earlier transaction can take effect any more, the fence is changed. An instance
/// that resumes the session of an earlier one does this first; the earlier one's proofs and transactions then
/// fail.
final class EtcdSession: StoreSession {
    struct State {
        /// The fence's version; nil if it does not exist.
        var fence: EntryVersion?
        /// The leader key's version, while it belongs to this lease.
        var leader: EntryVersion?
        /// The shortest lifetime that any server may give the lease.
        var granted: Duration
        /// The expiry according to the renewals.
        var expiry: Instant
        /// When the last proof was sent, and the latest proven expiry.
        var lastProof: (sent: Instant, expiry: Instant)?
        var lost: String?
        var isClosed = false
        var isHandedOut = false
        var monitor: Task<Void, Never>?
    }

    /// The parts of the store that the session needs, because the store may be closed before it.
    struct Parts: Sendable {
        var cluster: EtcdCluster
        var watch: WatchKeeper
        var logger: Logger
        var signal: @Sendable (StoreSignal) -> Void
        var forget: @Sendable (EtcdSession) -> Void
    }

    let parts: Parts
    var cluster: EtcdCluster { parts.cluster }
    let lease: LeaseID
    let era: UInt32
    let isResumed: Bool
    /// Only renewals keep the lease alive.
    let needsIdleRenewal = true
    /// Distinguishes this instance from others with the same lease.
    let nonce: String
    let state: Mutex<State>

    private init(
        _ parts: Parts, lease: LeaseID, granted: Duration, isResumed: Bool, expiry: Instant, era: UInt32
    ) {
        self.parts = parts
        self.lease = lease
        self.isResumed = isResumed
        self.era = era
        nonce = String(UInt64.random(in: 0 ... .max), radix: 16)
        state = Mutex(State(granted: granted, expiry: expiry))
    }

    deinit {
        state.withLock { $0.monitor }?.cancel()
    }

    var id: SessionID { SessionID(lease.text) }
    /// Each server raises the lifetime that was asked for to its own minimum, which depends on its election timeout. After
    /// an election another one counts, so no member may rely on more than was asked for.
    var granted: Duration { state.withLock { $0.granted } }
    var renewalInterval: Duration { granted / 4 }

    static let takenOver = "another agent process has resumed this session"
    static let closed = "the session was closed"

    // MARK: Opening

    private static let mark = "etcd3"

    /// The cluster and lease of an earlier instance; nil if the data is invalid.
    private static func parse(_ bytes: [UInt8]) -> (cluster: UInt64, lease: LeaseID)? {
        let parts = String(decoding: bytes, as: UTF8.self).split(separator: " ", omittingEmptySubsequences: false)
        guard parts.count == 3, parts[0] == mark, let cluster = UInt64(parts[1], radix: 16),
            let lease = LeaseID(text: String(parts[2]))
        else { return nil }
        return (cluster, lease)
    }

    var resumption: [UInt8]? {
        guard let cluster = cluster.clusterID else { return nil }
        return Array("\(Self.mark) \(String(cluster, radix: 16)) \(lease.text)".utf8)
    }

    static func open(
        _ request: SessionRequest, _ parts: Parts, until deadline: Instant
    ) async throws(StoreError) -> EtcdSession {
        if let saved = request.resume {
            if let earlier = parse(saved) {
                if let session = try await resume(earlier, request, parts, until: deadline) { return session }
                parts.logger.notice("the saved lease of etcd has expired; opening a new session")
            } else {
                parts.logger.warning("the saved session is not an etcd lease; opening a new session")
            }
        }
        let sent = SystemClock.now()
        let seconds = Self.seconds(request)
        let answer: GatewayAnswer
        // If a lease was granted but the answer was lost, it expires without any keys.
        switch await parts.cluster.sequence(
            "/v3/lease/grant", ["TTL": .string(String(seconds)), "ID": "0"], until: deadline, isRepeatable: true)
        {
        case .success(let granted): answer = granted.answer
        case .failure(let failure): throw failure.error("create a lease")
        }
        guard let number = answer.body["ID"]?.signed, let lease = LeaseID(number),
            let granted = lifetime(answer.body["TTL"])
        else { throw StoreError(.malformed, "cannot create a lease: the answer contains no ID") }
        parts.cluster.expectLifetime(granted)
        return EtcdSession(
            parts, lease: lease, granted: min(granted, .seconds(seconds)), isResumed: false, expiry: sent + granted,
            era: parts.cluster.era)
    }

    /// etcd counts in whole seconds.
    private static func seconds(_ request: SessionRequest) -> Int64 {
        max(1, (request.lifetime.nanosecondsClamped + 999_999_999) / 1_000_000_000)
    }

    /// The lifetime of a lease in seconds; nil if there is no lease.
    static func lifetime(_ value: JSONValue?) -> Duration? {
        guard let seconds = value?.signed, seconds > 0, seconds < 1_000_000_000 else { return nil }
        return .seconds(seconds)
    }

    /// Resumes a lease; nil if it no longer exists.
    private static func resume(
        _ earlier: (cluster: UInt64, lease: LeaseID), _ request: SessionRequest, _ parts: Parts,
        until deadline: Instant
    ) async throws(StoreError) -> EtcdSession? {
        let cluster = parts.cluster
        let found = try await cluster.race("resume the saved lease", until: deadline) {
            endpoint throws(GatewayFailure) -> EtcdSession? in
            for attempt in 0..<2 {
                let sent = SystemClock.now()
                let before = cluster.before
                let answer = try await cluster.call(
                    "/v3/lease/keepalive", ["ID": .string(String(earlier.lease.number))], at: endpoint,
                    until: deadline, isStream: true)
                // After this read, the member knows the lease if it was ever granted.
                let look = try await cluster.call(
                    "/v3/kv/range",
                    ["key": .string(cluster.keys.encoded(EtcdKeys.leader)), "count_only": true],
                    at: endpoint, until: deadline)
                try cluster.admit(look.header, from: endpoint, isCurrent: true, before: before)
                guard look.header.cluster == earlier.cluster, answer.header.cluster == earlier.cluster else {
                    return nil
                }
                if let granted = lifetime(answer.body["TTL"]) {
                    cluster.expectLifetime(granted)
                    return EtcdSession(
                        parts, lease: earlier.lease, granted: min(granted, .seconds(seconds(request))),
                        isResumed: true, expiry: sent + granted, era: cluster.era)
                }
                if attempt == 0 { try? await Task.sleep(for: .milliseconds(20)) }
            }
            return nil
        }.get()
        guard let session = found else { return nil }
        switch await session.moveFence(isTakingOver: true, until: deadline) {
        case .moved: return session
        case .leaseGone: return nil
        case .takenOver: throw StoreError(.sessionLost, takenOver)
        case .failed(let error): throw error
        }
    }

    /// The session is in use from now on, so its end must be signalled.
    func start() {
        let monitor = Task { [weak self] in
            while !Task.isCancelled {
                guard let wait = self?.untilDoubt else { return }
                guard (try? await Task.sleep(for: wait, tolerance: .milliseconds(20), clock: .continuous)) != nil
                else { return }
                guard let self, self.untilDoubt == .zero else { continue }
                await self.lookAfter()
            }
        }
        let isClosed = state.withLock { state in
            state.isHandedOut = true
            if !state.isClosed { state.monitor = monitor }
            return state.isClosed
        }
        if isClosed { monitor.cancel() }
    }

    // MARK: Its end

    /// The lease has expired, was revoked, or belongs to another instance. Signalled once.
    func lose(_ why: String) {
        let isNews = state.withLock { state in
            guard state.lost == nil, !state.isClosed else { return false }
            state.lost = why
            return state.isHandedOut
        }
        if isNews { parts.signal(.sessionLost) }
    }

    /// How long until the lease may have expired without notice; zero if it may have already; nil if it does not
    /// matter any more.
    private var untilDoubt: Duration? {
        state.withLock { state in
            guard state.lost == nil, !state.isClosed else { return nil }
            // The servers check for expired leases twice a second.
            return max(.zero, state.expiry + .milliseconds(700) - SystemClock.now())
        }
    }

    /// Checks, without renewing it, whether the lease still exists.
    private func lookAfter() async {
        let deadline = SystemClock.now() + .seconds(2)
        let answer = await cluster.race("check the lease", until: deadline) {
            [self] endpoint throws(GatewayFailure) -> Bool in
            do throws(GatewayFailure) {
                let before = cluster.before
                let look = try await look(at: endpoint, until: deadline)
                try cluster.admit(look.header, from: endpoint, isCurrent: true, before: before)
                let answer = try await cluster.call(
                    "/v3/lease/timetolive", ["ID": .string(String(lease.number))], at: endpoint, until: deadline)
                // The lease does not exist if the answer is -1 without a granted lifetime. (An expired one may
                // also return -1.)
                return (answer.body["TTL"]?.signed ?? 0) >= 0 || answer.body["grantedTTL"] != nil
            } catch {
                if error.refusal?.kind == .leaseNotFound { return false }
                throw error
            }
        }
        if case .success(false) = answer {
            lose("the lease has expired or was revoked")
            return
        }
        if cluster.era != era {
            lose("the etcd cluster was replaced")
            return
        }
        // It still exists (a new leader restarts every lease), or this is unknown.
        state.withLock { $0.expiry = max($0.expiry, SystemClock.now() + .milliseconds(300)) }
    }

    func sawCommit(_ versions: [StoreKey: EntryVersion], deletesLeader: Bool) {
        guard versions[EtcdKeys.leader] != nil || deletesLeader else { return }
        state.withLock { $0.leader = versions[EtcdKeys.leader] }
    }

    func resolve(
        _ id: TransactionID, _ keys: KeySelection, within: Duration
    ) async throws(StoreError) -> StoreSnapshot {
        let limit = SystemClock.now() + within
        if let error = over { throw error }
        switch await moveFence(isTakingOver: false, until: limit) {
        // Without the lease, no key can be attached to it.
        case .moved, .leaseGone: break
        case .takenOver: throw StoreError(.sessionLost, Self.takenOver)
        case .failed(let error): throw error
        }
        return try await EtcdReader(cluster: cluster, deadline: limit).read(keys, .linearizable)
    }

    private var over: StoreError? {
        if cluster.isClosed { return StoreError(.closed, "the etcd store was closed") }
        return state.withLock { state in
            if let lost = state.lost { return StoreError(.sessionLost, lost) }
            return state.isClosed ? StoreError(.closed, Self.closed) : nil
        }
    }

    func releaseLeader(within: Duration) async -> CommitOutcome {
        let deadline = SystemClock.now() + within
        if let error = over { return .notSent(error) }
        // Compare the version that we hold, so that a late request cannot delete the key of a later term, not even
        // our own.
        var version = state.withLock { $0.leader }
        if version == nil {
            do throws(StoreError) {
                let found = try await EtcdReader(cluster: cluster, deadline: deadline)
                    .read(.keys([EtcdKeys.leader]), .linearizable)
                guard let entry = found[EtcdKeys.leader], entry.owner == id else {
                    return .refused(.owner(EtcdKeys.leader, id))
                }
                version = entry.version
            } catch {
                return .notSent(error)
            }
        }
        var compares: [StoreCompare] = [.owner(EtcdKeys.leader, id)]
        if let version { compares.append(.version(EtcdKeys.leader, version)) }
        let transaction = StoreTransaction(
            id: TransactionID(0), compares: compares, writes: [.delete(EtcdKeys.leader)])
        return await EtcdCommitter(cluster: cluster).commit(transaction, session: self, until: deadline)
    }

    /// The store is closing, or another session replaces this one: stop renewing, but do not end the session.
    func storeCloses() async {
        let monitor = state.withLock { state in
            state.isClosed = true
            return state.monitor.take()
        }
        monitor?.cancel()
        await monitor?.value
    }

    private static let closeLimit = Duration.seconds(2)

    func close(abandon: Bool) async {
        let wasClosed = state.withLock { $0.isClosed }
        await storeCloses()
        parts.forget(self)
        guard !abandon, !wasClosed, !cluster.isClosed, state.withLock({ $0.lost }) == nil else { return }
        // Ignore the result: if the lease cannot be revoked now, it expires.
        _ = await cluster.sequence(
            "/v3/lease/revoke", ["ID": .string(String(lease.number))], until: SystemClock.now() + Self.closeLimit,
            isRepeatable: false)
    }
}
