import ClusterModel
import Logging
import PluginInterfaces
import Synchronization

/// The cluster's keys in Consul's key-value store, in the same form as Patroni's.
final class ConsulClusterStore: CoordinationStore {
    let client: ConsulClient
    let place: KeyPlace
    let refusals: ConsulRefusals
    let logger: Logger
    let memory = Mutex(RevisionMemory())
    /// The session in use; nil before the first one and after its end.
    let anchor = Mutex<SessionAnchor?>(nil)
    /// The last few sessions that have ended for this instance, whatever Consul says.
    let ended = Mutex<[String]>([])
    let memberName: String
    let scope: String
    let checks: [String]
    let settings: Mutex<ConsulSettings>
    private let consistency: ConsulConsistency
    let watch: ChangeWatch
    let registrar: ServiceRegistrar?

    /// How often a transaction is repeated if the cached indexes were out of date.
    static let attempts = 10
    /// The pause between attempts to get a key that has a lock delay.
    static let lockPause = Duration.milliseconds(100)

    init(
        _ settings: ConsulSettings, root: String, scope: String, memberName: String, logger: Logger
    ) throws(StoreError) {
        let client = try ConsulClient(settings)
        let place = KeyPlace(root: root)
        let refusals = ConsulRefusals(place: place, registersService: settings.service != nil)
        self.client = client
        self.place = place
        self.refusals = refusals
        self.logger = logger
        self.memberName = memberName
        self.scope = scope
        checks = settings.checks
        self.settings = Mutex(settings)
        consistency = settings.consistency
        watch = ChangeWatch(
            client: client, place: place, refusals: refusals, consistency: settings.consistency)
        registrar = settings.service.map {
            ServiceRegistrar(
                client: client, refusals: refusals, settings: $0, scope: scope, memberName: memberName,
                logger: logger)
        }
        client.onSilence.withLock { $0.call = { [weak watch] in watch?.doubt() } }
    }

    func checkServer(within limit: Duration) async { await client.checkHost(within: limit) }

    var limits: StoreLimits {
        StoreLimits(
            bytesPerValue: TransactionPlan.mostValueBytes, bytesPerTransaction: TransactionPlan.mostValueBytes,
            // One operation is the check of the session's own key.
            operationsPerTransaction: TransactionPlan.mostOperations - 1, versionsIncludeCreation: true)
    }

    // MARK: Reading

    func read(
        _ keys: KeySelection, _ wanted: StoreConsistency, within limit: Duration
    ) async throws(StoreError) -> StoreSnapshot {
        var least: StoreRevision?
        var flag: String? = "consistent"
        if case .atLeast(let revision) = wanted {
            least = revision
            flag = consistency.flag
        }
        let answer = try await readTree(flag: flag, least: least, until: SystemClock.now() + limit)
        var entries = answer.entries.compactMap { entry -> StoreEntry? in
            guard let key = place.key(entry.key) else { return nil }
            return StoreEntry(
                key: key, value: entry.value, version: entry.version,
                // If the leader key was kept and locked again, it is another term.
                created: key == leaderKey ? entry.modifyIndex : entry.createIndex,
                owner: entry.session.map { SessionID($0) })
        }
        if case .keys(let wanted) = keys {
            let byKey = Dictionary(entries.map { ($0.key, $0) }) { $1 }
            entries = wanted.compactMap { byKey[$0] }
        }
        return StoreSnapshot(
            revision: answer.revision, entries: entries, isCut: true, requestedAt: answer.requestedAt)
    }

    func readClusters(_ keys: [StoreKey], within limit: Duration) async throws(StoreError) -> [StoredCluster]? {
        let answer = try await readTree(flag: "consistent", least: nil, until: SystemClock.now() + limit)
        let entries = answer.entries.map { entry in
            // Not `place.key`, which would hide a cluster that is named like the keys of the sessions.
            StoreEntry(
                key: String(decoding: entry.key.utf8.dropFirst(place.root.utf8.count), as: UTF8.self),
                value: entry.value, version: entry.version, created: entry.createIndex,
                owner: entry.session.map { SessionID($0) })
        }
        return StoredCluster.group(entries, keeping: keys)
    }

    /// Reads the whole tree at one revision.
    private func readTree(
        flag first: String?, least: StoreRevision?, until deadline: Instant
    ) async throws(StoreError) -> (entries: [ConsulEntry], revision: StoreRevision, requestedAt: Instant) {
        let purpose = "read the cluster"
        var flag = first
        var wasClosed = false
        while true {
            let requestedAt = SystemClock.now()
            var query: [(name: String, value: String?)] = [("recurse", nil)]
            if let flag { query.append((flag, nil)) }
            let answer: ConsulAnswer
            switch await client.call(.get(place.tree, query, for: purpose), within: deadline - requestedAt) {
            case .success(let success): answer = success
            case .failure(let failure):
                // The other side has just closed a kept connection; a read can safely be repeated.
                if failure.error.code == .unreachable, failure.stage == .unknown, !wasClosed {
                    wasClosed = true
                    continue
                }
                throw failure.error
            }
            let entries = try self.entries(answer, purpose)
            if entries.isEmpty { try await checkVisibility(purpose, until: deadline) }
            let isConsistent = flag == "consistent"
            if isConsistent, answer.knowsLeader == false {
                throw StoreError(.unreachable, "\(client.endpoint) cannot \(purpose): it has no known leader")
            }
            if !isConsistent,
                answer.knowsLeader == false || (answer.lastContact ?? .zero) > ChangeWatch.oldestContact
            {
                flag = "consistent"
                continue
            }
            let verdict = memory.withLock {
                $0.accept(
                    entries, index: answer.index ?? 0, requestedAt: requestedAt, now: SystemClock.now(),
                    isConsistent: isConsistent)
            }
            switch verdict {
            case .accepted(let revision), .acceptedThoughOlder(let revision):
                if case .acceptedThoughOlder = verdict {
                    logger.warning(
                        "Consul shows older data than before (a restored snapshot?); using what it has now",
                        metadata: ["root": "\(place.root)", "index": "\(answer.index ?? 0)"])
                }
                if let least, revision < least {
                    if isConsistent {
                        throw StoreError(
                            .malformed,
                            "Consul is at revision \(revision), before \(least): was it installed again?")
                    }
                    flag = "consistent"
                    continue
                }
                return (entries, revision, requestedAt)
            case .dropped:
                flag = "consistent"
            }
            guard SystemClock.now() < deadline else {
                throw StoreError(.timedOut, "Consul kept returning older data than before")
            }
        }
    }

    /// Consul omits keys that the token may not read, so an empty tree may only be hidden. For a single key it
    /// returns an error.
    private func checkVisibility(_ purpose: String, until deadline: Instant) async throws(StoreError) {
        let call = ConsulCall.get(place.entry(place.path(leaderKey)), for: purpose)
        let answer = try await client.answer(to: call, within: deadline - SystemClock.now())
        guard answer.status == 200 || answer.status == 404 else {
            throw refusals.error(answer, purpose, at: client.endpoint)
        }
    }

    func entries(_ answer: ConsulAnswer, _ purpose: String) throws(StoreError) -> [ConsulEntry] {
        switch answer.status {
        // A tree without keys still has an index; a 404 without an index is not from Consul.
        case 404 where answer.index != nil: return []
        case 200:
            guard answer.index != nil, let entries = ConsulReply.entries(answer.body) else {
                throw refusals.malformed(purpose, at: client.endpoint)
            }
            return entries
        default: throw refusals.error(answer, purpose, at: client.endpoint)
        }
    }

    // MARK: The session's own key (anchor)

    /// Reads everything again and remembers the anchor's index if it is still ours. Returns the error, if any.
    func refresh(until deadline: Instant) async -> StoreError? {
        do throws(StoreError) {
            let answer = try await readTree(flag: "consistent", least: nil, until: deadline)
            anchor.withLock { anchor in
                guard let ours = anchor, let entry = answer.entries.first(where: { $0.key == ours.path }),
                    ours.isOurs(entry)
                else { return }
                anchor?.index = entry.modifyIndex
                anchor?.round = UInt16(truncatingIfNeeded: entry.flags)
            }
            return nil
        } catch {
            return error
        }
    }

    /// Whether the last answer showed that the anchor is ours.
    func anchorIsThere() -> Bool {
        guard let ours = anchor.withLock({ $0 }) else { return false }
        return memory.withLock { $0.entries[ours.path].map(ours.isOurs) ?? false }
    }

    /// The first part of a transaction that needs a session which has ended for this instance. Another instance
    /// may use that session now.
    func endedSession(in transaction: StoreTransaction) -> StoreCompare? {
        let ended = ended.withLock { $0 }
        for compare in transaction.compares {
            if case .owner(_, let session) = compare, ended.contains(session.text) { return compare }
        }
        for write in transaction.writes {
            if let session = write.session, ended.contains(session.text) { return .owner(write.key, session) }
        }
        return nil
    }

    // MARK: Signals and sessions

    func signals() -> AsyncStream<StoreSignal> {
        watch.start { [weak self] paths in await self?.lookForAnchor(among: paths) }
        return watch.mailbox.stream()
    }

    /// The watch has read the names of the keys. If our anchor is missing, the session may have ended.
    private func lookForAnchor(among paths: Set<String>) async {
        guard let ours = anchor.withLock({ $0 }), !paths.contains(ours.path) else { return }
        let call = ConsulCall.get(place.entry(ours.path), [("consistent", nil)], for: "check the session")
        guard case .success(let answer) = await client.call(call, within: .seconds(5)), answer.status == 404,
            answer.index != nil
        else { return }
        if case .success(false) = await answerQuestion(until: SystemClock.now() + .seconds(5)) {
            lost(ours.session)
        }
    }

    /// The session has ended; signals it once.
    func lost(_ session: String) {
        if forget(session) { watch.mailbox.post(.sessionLost) }
    }

    /// Stops using the session. Returns whether it was in use.
    @discardableResult func forget(_ session: String) -> Bool {
        ended.withLock { ended in
            if !ended.contains(session) { ended = ended.suffix(7) + [session] }
        }
        return anchor.withLock { anchor in
            guard anchor?.session == session else { return false }
            anchor = nil
            return true
        }
    }

    /// A session is open. If a session is resumed, it is no longer marked as ended.
    func use(_ settled: SessionAnchor, lifetime: Duration) {
        ended.withLock { ended in ended.removeAll { $0 == settled.session } }
        anchor.withLock { $0 = settled }
        registrar?.note(lifetime: lifetime)
    }

    func openSession(
        _ request: SessionRequest, within limit: Duration
    ) async throws(StoreError) -> any StoreSession {
        try await ConsulSession.open(request, on: self, within: limit)
    }

    func close() async {
        await watch.stop()
        await registrar?.stop()
        await client.close()
    }
}

/// The key that the lease protects.
let leaderKey: StoreKey = "leader"

extension TransactionPlan {
    /// Whether a failed operation only means that cached data is out of date.
    func isGuess(_ operation: Int) -> Bool {
        operations.indices.contains(operation) && operations[operation].isGuess
    }

    /// The result for the caller if an operation was refused.
    func compare(of problem: ConsulReply.Problem) -> StoreCompare? {
        guard operations.indices.contains(problem.operation) else { return nil }
        // During the lock delay the key does not exist, so none of the caller's compares failed.
        if problem.isLockDelay { return nil }
        return operations[problem.operation].compare
    }
}
