import ClusterModel
import Logging
import PluginInterfaces
import Synchronization

/// A session of Consul with a lifetime τ, and its lease.
///
/// Consul ends a session after 2τ without a renewal, but at once if its node is removed or one of its checks fails,
/// which may be long before s + τ. Then the *lock delay*, which is also τ, keeps its keys from other sessions. It
/// starts after the moment at which the last proof showed that the session exists. So s + τ is safe.
///
/// Its *anchor* is Matriarch's own key `sessions/<id>`, which exists as long as the session. Every transaction
/// checks the anchor's index. So rewriting the anchor ensures that no earlier transaction can take effect any
/// more. `resolve` does this after an unknown outcome, and so does an instance that resumes the session of an
/// earlier one.
final class ConsulSession: StoreSession {
    let id: SessionID
    let granted: Duration
    let isResumed: Bool
    /// Consul's sessions need renewals.
    let needsIdleRenewal = true
    /// A session lives up to twice its lifetime after the last renewal.
    let endsLate = true
    let store: ConsulClusterStore
    struct State {
        var ledger: RenewalLedger
        /// Why the session has ended.
        var end: String?
    }
    let state: Mutex<State>

    /// The maximum lock delay, and so the maximum lifetime of the lease.
    static let longestLifetime = Duration.seconds(60)
    private static let closeLimit = Duration.seconds(2)
    private static let resumptionMark = "consul1"

    private init(
        _ id: String, lifetime: Duration, sent: Instant, isResumed: Bool, on store: ConsulClusterStore
    ) {
        self.id = SessionID(id)
        granted = lifetime
        self.isResumed = isResumed
        self.store = store
        state = Mutex(State(ledger: RenewalLedger(lifetime: lifetime, lastSent: sent)))
    }

    var renewalInterval: Duration { granted / 4 }
    var resumption: [UInt8]? { Array("\(Self.resumptionMark) \(id.text)".utf8) }

    /// The session of an earlier instance; nil if the data is invalid.
    static func parseResumption(_ bytes: [UInt8]) -> String? {
        let parts = String(decoding: bytes.prefix(200), as: UTF8.self)
            .split(separator: " ", omittingEmptySubsequences: false)
        guard parts.count == 2, parts[0] == resumptionMark, ConsulReply.isSessionID(String(parts[1])) else {
            return nil
        }
        return String(parts[1])
    }

    // MARK: Opening

    /// Consul ends the session after twice its lifetime, and the lock delay adds one more. With a third of the requested time,
    /// even a member that only waits for Consul gets the leader key after that time. But to outlast an outage matters more.
    static func lifetime(for request: SessionRequest) -> Duration {
        let wanted = max(request.lifetime / 3, request.shortestLease)
        // Use whole milliseconds, because they are written that way.
        return min(.milliseconds(max(1, wanted.milliseconds)), longestLifetime)
    }

    static func open(
        _ request: SessionRequest, on store: ConsulClusterStore, within limit: Duration
    ) async throws(StoreError) -> ConsulSession {
        let deadline = SystemClock.now() + limit
        let node = try await store.registerNode(until: deadline)
        if let earlier = request.resume.flatMap(parseResumption),
            let session = try await resume(earlier, of: node, on: store, until: deadline)
        {
            return session
        }
        let wanted = Self.lifetime(for: request)
        let sent = SystemClock.now()
        let (id, lifetime) = try await create(
            wanted, name: request.name, of: node, on: store, until: deadline)
        let anchor = SessionAnchor(
            session: id, path: store.place.anchor(id), index: 0, instance: .random(in: 1 ... .max),
            name: request.name, lifetime: lifetime)
        let plan = TransactionPlan([
            TransactionPlan.Operation(
                verb: "lock", path: anchor.path, value: anchor.value, session: id, flags: anchor.flags)
        ])
        do throws(StoreError) {
            try await settle(plan, anchor, lifetime, on: store, until: deadline)
        } catch {
            // No key depends on it yet. If this request is lost, the session expires.
            _ = await store.client.call(destruction(id), within: closeLimit)
            throw error
        }
        return ConsulSession(id, lifetime: lifetime, sent: sent, isResumed: false, on: store)
    }

    private static func create(
        _ wanted: Duration, name: String, of node: String?, on store: ConsulClusterStore, until deadline: Instant
    ) async throws(StoreError) -> (id: String, lifetime: Duration) {
        let purpose = "open a session"
        var lifetime = wanted
        var isRaised = false
        var node = node
        while true {
            var body: JSONObject = [
                "Name": .string("\(store.scope)-\(name)"), "TTL": .string(GoDuration.text(lifetime)),
                "LockDelay": .string(GoDuration.text(lifetime)), "Behavior": "delete",
                // No checks at all, not even the node's own health: a busy network would end the lease.
                "Checks": .array(store.checks.map(JSONValue.string)),
            ]
            if let node { body["Node"] = .string(node) }
            let call = ConsulCall.put(
                "/v1/session/create", body: JSONValue.object(body).serialized(), for: purpose)
            let answer = try await store.client.answer(to: call, within: deadline - SystemClock.now())
            if answer.status == 200 {
                guard let id = ConsulReply.sessionID(answer.body) else {
                    throw store.refusals.malformed(purpose, at: store.client.endpoint)
                }
                return (id, lifetime)
            }
            if !isRaised, let least = ConsulReply.leastLifetime(answer.text), least > lifetime,
                least <= longestLifetime
            {
                isRaised = true
                lifetime = least
                continue
            }
            // The token may allow sessions of the agent's node alone.
            if let refused = node, answer.status == 403 {
                store.warnOfRights(to: refused)
                node = nil
                continue
            }
            // For a moment after its start, a server is not in its own catalogue.
            if answer.text.containsInAnyCase("missing node registration"),
                deadline - SystemClock.now() > .milliseconds(400)
            {
                try? await Task.sleep(for: .milliseconds(200), clock: .continuous)
                continue
            }
            let error = store.refusals.error(answer, purpose, at: store.client.endpoint)
            if answer.text.containsInAnyCase("check") {
                throw StoreError(
                    .misconfigured,
                    "\(error.message); consul.checks lists checks of the agent's node that must pass")
            }
            throw error
        }
    }

    /// Resumes a session. Nil if it no longer exists.
    private static func resume(
        _ id: String, of node: String?, on store: ConsulClusterStore, until deadline: Instant
    ) async throws(StoreError) -> ConsulSession? {
        let purpose = "resume the saved session"
        let info = ConsulCall.get("/v1/session/info/\(id)", [("consistent", nil)], for: purpose)
        let answer = try await store.client.answer(to: info, within: deadline - SystemClock.now())
        guard answer.status == 200 else { throw store.refusals.error(answer, purpose, at: store.client.endpoint) }
        guard let found = ConsulReply.session(answer.body) else {
            throw store.refusals.malformed(purpose, at: store.client.endpoint)
        }
        guard let facts = found, facts.deletesKeys, let lifetime = facts.lifetime, lifetime > .zero else {
            return nil
        }
        // A token with fewer rights has opened it on the node of a Consul agent.
        if let node, facts.node != node {
            if let error = await store.refresh(until: deadline) { throw error }
            let leader = store.place.path(leaderKey)
            if store.memory.withLock({ $0.entries[leader]?.session }) != id {
                await ConsulSession(id, lifetime: lifetime, sent: SystemClock.now(), isResumed: true, on: store)
                    .close(abandon: false)
                return nil
            }
            store.logger.notice(
                """
                the lease still depends on Consul's node \(facts.node ?? "unknown"), on which it was opened: \
                restart this agent once while another member is the leader
                """)
        }
        let sent = SystemClock.now()
        let renewal = try await store.client.answer(to: renewal(id), within: deadline - SystemClock.now())
        if renewal.status == 404 { return nil }
        guard renewal.status == 200 else {
            throw store.refusals.error(renewal, purpose, at: store.client.endpoint)
        }
        // Write this after the renewal: if the servers had already begun to end the session, it fails. After it,
        // an earlier instance that is still running cannot use the session any more.
        let anchor = SessionAnchor(
            session: id, path: store.place.anchor(id), index: 0, instance: .random(in: 1 ... .max),
            name: store.memberName, lifetime: lifetime)
        let plan = TransactionPlan([
            TransactionPlan.Operation(
                verb: "lock", path: anchor.path, value: anchor.value, session: id, flags: anchor.flags),
            // Another member may have asked whether the session is still renewed: it is.
            TransactionPlan.Operation(verb: "delete", path: store.place.question(id)),
        ])
        let isOpen = try await settle(plan, anchor, lifetime, on: store, until: deadline, mayBeGone: true)
        guard isOpen else { return nil }
        return ConsulSession(id, lifetime: lifetime, sent: sent, isResumed: true, on: store)
    }

    /// Writes an anchor; returns false if the session does not exist and this is allowed.
    @discardableResult private static func settle(
        _ plan: TransactionPlan, _ anchor: SessionAnchor, _ lifetime: Duration, on store: ConsulClusterStore,
        until deadline: Instant, mayBeGone: Bool = false
    ) async throws(StoreError) -> Bool {
        switch await store.submit(plan, "write the session's key", within: deadline - SystemClock.now()) {
        case .done(let entries):
            guard let entry = entries.first(where: { $0.key == anchor.path }), anchor.isOurs(entry) else {
                throw store.refusals.malformed("write the session's key", at: store.client.endpoint)
            }
            var settled = anchor
            settled.index = entry.modifyIndex
            store.use(settled, lifetime: lifetime)
            return true
        case .refused(let problems):
            if mayBeGone { return false }
            throw StoreError(
                .sessionLost, "the new session has already ended: \(problems.first?.text ?? "no reason given")")
        case .notSent(let error), .unknown(let error): throw error
        }
    }

    static func renewal(_ id: String) -> ConsulCall {
        .put("/v1/session/renew/\(id)", for: "renew the session")
    }

    private static func destruction(_ id: String) -> ConsulCall {
        .put("/v1/session/destroy/\(id)", for: "end the session")
    }

    // MARK: After an unknown outcome

    /// Rewrites the anchor, so that all earlier transactions fail from now on. Then reads.
    func resolve(
        _ transaction: TransactionID, _ keys: KeySelection, within limit: Duration
    ) async throws(StoreError) -> StoreSnapshot {
        let deadline = SystemClock.now() + limit
        while true {
            guard let anchor = store.anchor.withLock({ $0 }), anchor.session == id.text else {
                // The session has ended, so all transactions that check its anchor fail.
                break
            }
            var next = anchor
            next.round &+= 1
            let plan = TransactionPlan([
                TransactionPlan.Operation(verb: "check-index", path: anchor.path, index: anchor.index),
                TransactionPlan.Operation(
                    verb: "lock", path: anchor.path, value: next.value, session: id.text, flags: next.flags),
            ])
            let left = deadline - SystemClock.now()
            guard left > .zero else {
                throw StoreError(.timedOut, "cannot rewrite the session's key in time")
            }
            switch await store.submit(plan, "check the result of a transaction", within: left) {
            case .done(let entries):
                guard let entry = entries.last(where: { $0.key == anchor.path }), next.isOurs(entry) else {
                    throw store.refusals.malformed("check the result of a transaction", at: store.client.endpoint)
                }
                next.index = entry.modifyIndex
                store.anchor.withLock { current in
                    if current?.session == id.text { current = next }
                }
                return try await store.read(keys, .linearizable, within: deadline - SystemClock.now())
            case .notSent(let error): throw error
            case .refused, .unknown:
                // Either an attempt whose answer was lost has rewritten it, or the session has ended. An attempt
                // that is still running fails after another one has succeeded.
                if let error = await store.refresh(until: deadline) { throw error }
                if !store.anchorIsThere(), try await !store.answerQuestion(until: deadline).get() {
                    _ = gone("Consul has invalidated the session, or another agent process has resumed it")
                }
            }
        }
        return try await store.read(keys, .linearizable, within: deadline - SystemClock.now())
    }

    // MARK: Ending

    func releaseLeader(within limit: Duration) async -> CommitOutcome {
        await store.commit(
            StoreTransaction(
                id: TransactionID(0), compares: [.owner(leaderKey, id)], writes: [.delete(leaderKey)]),
            within: limit)
    }

    func close(abandon: Bool) async {
        state.withLock { $0.end = $0.end ?? "the session was closed" }
        store.forget(id.text)
        if abandon { return }
        let deadline = SystemClock.now() + Self.closeLimit
        await deleteEntries(until: deadline)
        // Ignore the result: the session also expires by itself.
        _ = await store.client.call(Self.destruction(id.text), within: deadline - SystemClock.now())
    }

    /// Deletes the session's keys before it ends, so that they are free at once. Otherwise the next instance would
    /// have to wait for the lock delay before it could write its member key.
    private func deleteEntries(until deadline: Instant) async {
        guard await store.refresh(until: deadline) == nil else { return }
        let ours = store.memory.withLock { $0.entries.values.filter { $0.session == id.text }.map(\.key) }
        guard !ours.isEmpty, ours.count * 2 < TransactionPlan.mostOperations else { return }
        let plan = TransactionPlan(
            [TransactionPlan.Operation(verb: "delete", path: store.place.question(id.text))]
                + ours.flatMap { path in
                    [
                        TransactionPlan.Operation(verb: "check-session", path: path, session: id.text),
                        TransactionPlan.Operation(verb: "delete", path: path),
                    ]
                })
        _ = await store.submit(plan, "delete the session's keys", within: deadline - SystemClock.now())
    }
}
