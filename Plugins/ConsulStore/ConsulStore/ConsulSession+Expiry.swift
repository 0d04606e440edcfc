import ClusterModel
import PluginInterfaces
import Synchronization

/// Deletes the leader key of a leader whose lease has expired, long before Consul does.
///
/// A renewal counts only if a majority shows the session's anchor after it. So a member *asks* the leader by deleting
/// the anchor, and by writing the key `sessions/<id>.asked` in the same transaction. A leader that is alive writes its
/// anchor again, and deletes the question with it. If both keys are unchanged one lifetime after the answer to the
/// deletion, every renewal that counts was sent before it, so the lease has expired. Then the leader key is deleted, on
/// condition that this is still so. The session itself lives on, so there is no lock delay.
///
/// Nothing depends on who has asked: any member that has seen the question for so long may delete the leader key.
extension ConsulSession {
    private static let callLimit = Duration.seconds(3)
    private static let purpose = "ask whether the leader still renews its lease"

    func expireLeader(_ holder: SessionID, _ version: EntryVersion) async -> CommitOutcome {
        let asked = store.place.question(holder.text)
        let question: ConsulEntry
        do throws(StoreError) {
            guard let found = try await ask(holder, version) else {
                return .refused(.version(leaderKey, version))
            }
            question = found
        } catch {
            return .notSent(error)
        }
        guard let lifetime = SessionAnchor.lifetime(in: question.value) else {
            return .refused(.version(leaderKey, version))
        }
        // Clocks may differ by a hundredth.
        let until = SystemClock.now() + lifetime + lifetime / 100 + .milliseconds(50)
        while SystemClock.now() < until {
            let pause = min(until - SystemClock.now(), max(lifetime / 4, .milliseconds(500)))
            guard (try? await Task.sleep(for: pause, clock: .continuous)) != nil else {
                return .notSent(StoreError(.closed, "cancelled while waiting for the lease to expire"))
            }
            // A leader that has answered need not be waited for.
            do throws(StoreError) {
                let now = try await store.entry(asked, Self.purpose, within: Self.callLimit)
                if now?.modifyIndex != question.modifyIndex { return .refused(.version(leaderKey, version)) }
            } catch {
                // The last transaction checks it again.
            }
        }
        let plan = TransactionPlan([
            .init(verb: "check-index", path: store.place.path(leaderKey), index: version.number),
            .init(verb: "check-index", path: asked, index: question.modifyIndex),
            .init(verb: "check-not-exists", path: store.place.anchor(holder.text)),
            .init(verb: "delete", path: store.place.path(leaderKey)), .init(verb: "delete", path: asked),
        ])
        switch await store.submit(
            plan, "delete the key of a leader whose lease has expired", within: Self.callLimit)
        {
        case .done: return .committed(store.memory.withLock { $0.revision }, [:])
        case .refused:
            // Another term has begun, so the question is of no use any more.
            let rest = TransactionPlan([
                .init(verb: "check-index", path: asked, index: question.modifyIndex),
                .init(verb: "delete", path: asked),
            ])
            _ = await store.submit(rest, Self.purpose, within: Self.callLimit)
            return .refused(.version(leaderKey, version))
        case .notSent(let error): return .notSent(error)
        case .unknown(let error): return .unknown(error)
        }
    }

    /// Asks, unless another member has. Returns the question; nil if the holder's session has ended, or if the holder
    /// would not answer, as Patroni does not.
    private func ask(_ holder: SessionID, _ version: EntryVersion) async throws(StoreError) -> ConsulEntry? {
        let anchor = store.place.anchor(holder.text)
        let asked = store.place.question(holder.text)
        if let entry = try await store.entry(anchor, Self.purpose, within: Self.callLimit),
            entry.session == holder.text
        {
            guard let lifetime = SessionAnchor.lifetime(in: entry.value) else { return nil }
            let plan = TransactionPlan([
                .init(verb: "check-index", path: store.place.path(leaderKey), index: version.number),
                .init(verb: "check-index", path: anchor, index: entry.modifyIndex),
                .init(verb: "delete", path: anchor),
                .init(verb: "set", path: asked, value: SessionAnchor.question(entry.flags, lifetime)),
            ])
            switch await store.submit(plan, Self.purpose, within: Self.callLimit) {
            // Read again in any case: answers to transactions have no values.
            case .done, .refused: break
            case .notSent(let error), .unknown(let error): throw error
            }
        }
        return try await store.entry(asked, Self.purpose, within: Self.callLimit)
    }
}

extension ConsulClusterStore {
    /// Reads one key through a majority; nil if it does not exist.
    fileprivate func entry(
        _ path: String, _ purpose: String, within limit: Duration
    ) async throws(StoreError) -> ConsulEntry? {
        let call = ConsulCall.get(place.entry(path), [("consistent", nil)], for: purpose)
        return try entries(await client.answer(to: call, within: limit), purpose).first
    }

    /// Answers another member's question: writes our anchor again. Returns false if no member has asked, so that the
    /// session has ended, or another instance has resumed it.
    func answerQuestion(until deadline: Instant) async -> Result<Bool, StoreError> {
        let purpose = "show that the session is renewed"
        while true {
            if let error = await refresh(until: deadline) { return .failure(error) }
            if anchorIsThere() { return .success(true) }
            guard let ours = anchor.withLock({ $0 }) else { return .success(false) }
            let asked = place.question(ours.session)
            // From the same read as the missing anchor: several members may ask, and several calls may answer.
            guard let question = memory.withLock({ $0.entries[asked] }),
                question.value == SessionAnchor.question(ours.flags, ours.lifetime)
            else { return .success(false) }
            let plan = TransactionPlan([
                .init(verb: "check-index", path: asked, index: question.modifyIndex),
                .init(verb: "check-not-exists", path: ours.path),
                .init(
                    verb: "lock", path: ours.path, value: ours.value, session: ours.session, flags: ours.flags),
                .init(verb: "delete", path: asked),
            ])
            switch await submit(plan, purpose, within: deadline - SystemClock.now()) {
            case .done: break
            case .refused(let problems):
                if problems.contains(where: \.isInvalidSession) { return .success(false) }
            case .notSent(let error), .unknown(let error): return .failure(error)
            }
            guard SystemClock.now() < deadline else {
                return .failure(StoreError(.timedOut, "there was no time left to \(purpose)"))
            }
        }
    }
}
