import ClusterModel
import Logging
import PluginInterfaces
import Synchronization

/// Renews the session, and proves that it lives.
extension ConsulSession {
    func renew(holding: Bool, within limit: Duration) async -> RenewOutcome {
        await renew(holding: holding, needsProof: holding, within: limit)
    }

    func prove(within limit: Duration) async -> RenewOutcome {
        await renew(holding: false, needsProof: true, within: limit)
    }

    private func renew(holding: Bool, needsProof: Bool, within limit: Duration) async -> RenewOutcome {
        if let end = state.withLock({ $0.end }) { return .gone(end) }
        let sent = SystemClock.now()
        // What proves the lease is the look afterwards. The timer needs a new start only now and then.
        let isTouched = !holding || state.withLock { $0.ledger.needsTouch(at: sent) }
        if isTouched {
            switch await store.client.call(Self.renewal(id.text), within: limit) {
            case .failure(let failure): return unknown(failure.error)
            case .success(let answer) where answer.status == 404 && answer.text.containsInAnyCase("session id"):
                // A server that has just become the leader answers this before it has applied its log.
                switch await look(holding: false, until: sent + limit) {
                case .failure(let error): return unknown(error)
                case .success(let end?): return gone(end.why)
                case .success(nil):
                    return unknown(StoreError(.unreachable, "Consul's leader did not know the session yet"))
                }
            case .success(let answer) where answer.status != 200:
                return unknown(store.refusals.error(answer, "renew the session", at: store.client.endpoint))
            case .success: break
            }
        }
        // A member that does not lead needs no proof each time, but it needs one well before the session is in
        // doubt.
        if !needsProof, let expiry = state.withLock({ $0.ledger.isFresh(at: sent) ? $0.ledger.expiry : nil }) {
            return .proven(sent: sent, notExpiredBefore: expiry)
        }
        // A deposed leader also answers renewals. Only the leader of a majority can answer the next request.
        switch await look(holding: holding, until: sent + limit) {
        case .failure(let error): return unknown(error)
        case .success(let end?): return end.isOver ? gone(end.why) : .gone(end.why)
        case .success(nil): break
        }
        let answered = SystemClock.now()
        guard
            let expiry = state.withLock({
                $0.ledger.count(sent: sent, answered: answered, isTouched: isTouched)
            })
        else {
            return gone("the session was not renewed for twice its lifetime, so it may have expired in Consul")
        }
        return .proven(sent: sent, notExpiredBefore: expiry)
    }

    private func unknown(_ error: StoreError) -> RenewOutcome {
        state.withLock { $0.ledger.failed() }
        return .unknown(error)
    }

    /// What was found to have ended, after a renewal.
    private struct End: Sendable {
        var why: String
        /// True for the session, false if only the leader key was lost.
        var isOver: Bool
    }

    /// Reads the anchor and the leader key through a majority; nil if both are still ours.
    private func look(holding: Bool, until deadline: Instant) async -> Result<End?, StoreError> {
        let purpose = "confirm the session"
        let leader = store.place.path(leaderKey)
        let anchor = store.anchor.withLock { $0 }
        guard let anchor, anchor.session == id.text else {
            return .success(End(why: "another session was opened, or this one has ended", isOver: true))
        }
        // A transaction that only reads needs the consistency flag in its query. Unlike a read of one key, a read
        // of a tree does not fail if there is no key.
        let plan = TransactionPlan(
            [anchor.path, leader].map { TransactionPlan.Operation(verb: "get-tree", path: $0) })
        let call = ConsulCall.put("/v1/txn", [("consistent", nil)], body: plan.body, for: purpose)
        let answer: ConsulAnswer
        switch await store.client.call(call, within: deadline - SystemClock.now()) {
        case .failure(let failure): return .failure(failure.error)
        case .success(let success): answer = success
        }
        guard answer.status == 200 else {
            return .failure(store.refusals.error(answer, purpose, at: store.client.endpoint))
        }
        guard case .done(let entries)? = ConsulReply.transaction(answer.body, isConflict: false),
            answer.knowsLeader == true
        else { return .failure(store.refusals.malformed(purpose, at: store.client.endpoint)) }
        let found = entries.first { $0.key == anchor.path }
        guard let found, found.session == id.text else {
            // Consul omits keys that the token may not read.
            if let error = await isHidden(anchor.path, until: deadline) { return .failure(error) }
            switch await store.answerQuestion(until: deadline) {
            case .success(true): return await look(holding: holding, until: deadline)
            case .success(false): return .success(End(why: "Consul has invalidated the session", isOver: true))
            case .failure(let error): return .failure(error)
            }
        }
        guard anchor.isOurs(found) else {
            return .success(End(why: "another agent process has resumed this session", isOver: true))
        }
        guard holding else { return .success(nil) }
        guard let entry = entries.first(where: { $0.key == leader }) else {
            if let error = await isHidden(leader, until: deadline) { return .failure(error) }
            return .success(End(why: "the leader key has been deleted", isOver: false))
        }
        if entry.session != id.text {
            let owner = entry.session.map { "session \($0)" } ?? "no session"
            return .success(End(why: "the leader key now belongs to \(owner)", isOver: false))
        }
        return .success(nil)
    }

    /// The error if a key exists but the token may not read it; nil if it does not exist.
    private func isHidden(_ path: String, until deadline: Instant) async -> StoreError? {
        let purpose = "read \(path)"
        let call = ConsulCall.get(store.place.entry(path), [("consistent", nil)], for: purpose)
        switch await store.client.call(call, within: deadline - SystemClock.now()) {
        case .failure(let failure): return failure.error
        case .success(let answer) where answer.status == 404 && answer.index != nil: return nil
        case .success(let answer) where answer.status == 200:
            return StoreError(.unreachable, "\(path) was missing in one answer but not in the next")
        case .success(let answer): return store.refusals.error(answer, purpose, at: store.client.endpoint)
        }
    }

    func gone(_ why: String) -> RenewOutcome {
        let why = state.withLock { state in
            let end = state.end ?? why
            state.end = end
            return end
        }
        store.lost(id.text)
        return .gone(why)
    }
}
