import ClusterModel
import Logging
import PluginInterfaces
import Synchronization

extension ConsulClusterStore {
    // MARK: Writing

    func commit(_ transaction: StoreTransaction, within limit: Duration) async -> CommitOutcome {
        let deadline = SystemClock.now() + limit
        let purpose = "write to \(transaction.writes.first.map { place.path($0.key) } ?? place.root)"
        if client.isClosed { return .notSent(StoreError(.closed, "the store was closed")) }
        if let error = excess(of: transaction) { return .notSent(error) }
        if let compare = endedSession(in: transaction) { return .refused(compare) }
        var isFresh = false
        var attempts = 0
        while attempts < Self.attempts {
            attempts += 1
            let plan: TransactionPlan
            let anchor = self.anchor.withLock { $0 }
            do {
                let known = memory.withLock { $0.entries }
                plan = try TransactionPlan(transaction, at: place, known: known, anchor: anchor)
            } catch {
                // The cached data may be out of date.
                if isFresh { return .refused(error.compare) }
                if let failure = await refresh(until: deadline) { return .notSent(failure) }
                isFresh = true
                continue
            }
            let body = plan.body
            if plan.operations.count > TransactionPlan.mostOperations || body.utf8.count > TransactionPlan.mostBytes {
                return .notSent(
                    StoreError(
                        .tooLarge,
                        "a transaction of \(plan.operations.count) operations and \(body.utf8.count) bytes; Consul accepts at most "
                            + "\(TransactionPlan.mostOperations) and \(TransactionPlan.mostBytes)"))
            }
            let left = deadline - SystemClock.now()
            guard left > .zero else {
                return .notSent(StoreError(.timedOut, "there was no time left to \(purpose)"))
            }
            switch await submit(plan, purpose, within: left) {
            case .done(let entries): return committed(transaction, plan, entries)
            case .notSent(let error): return .notSent(error)
            case .unknown(let error): return .unknown(error)
            case .refused(let problems):
                if problems.contains(where: \.isLockDelay), problems.allSatisfy(\.isLockDelay) {
                    // The key is free, but its lock delay has not ended. The first request after that gets it, so
                    // wait here.
                    guard deadline - SystemClock.now() > Self.lockPause * 2 else { return .refused(nil) }
                    do { try await Task.sleep(for: Self.lockPause, clock: .continuous) } catch {
                        return .refused(nil)
                    }
                    attempts -= 1
                    continue
                }
                if let anchor, problems.contains(where: { $0.isInvalidSession && $0.text.contains(anchor.session) }) {
                    lost(anchor.session)
                }
                if let problem = problems.first(where: { !plan.isGuess($0.operation) }) {
                    return .refused(plan.compare(of: problem))
                }
                // Only cached indexes were wrong, and nothing was applied: read again and retry.
                if let failure = await refresh(until: deadline) { return .notSent(failure) }
                isFresh = true
                if let anchor, !anchorIsThere() {
                    switch await answerQuestion(until: deadline) {
                    case .success(true): continue
                    case .success(false): break
                    case .failure(let error): return .notSent(error)
                    }
                    lost(anchor.session)
                    if let compare = endedSession(in: transaction) { return .refused(compare) }
                }
            }
        }
        return .notSent(StoreError(.timedOut, "the keys to compare kept changing"))
    }

    /// The result of sending a plan.
    enum Submission: Sendable {
        case done([ConsulEntry])
        case refused([ConsulReply.Problem])
        case notSent(StoreError)
        case unknown(StoreError)
    }

    /// Sends a plan once.
    func submit(_ plan: TransactionPlan, _ purpose: String, within limit: Duration) async -> Submission {
        switch await client.call(.put("/v1/txn", body: plan.body, for: purpose), within: limit) {
        case .failure(let failure):
            return failure.stage == .notSent ? .notSent(failure.error) : .unknown(failure.error)
        case .success(let answer):
            let malformed = refusals.malformed(purpose, at: client.endpoint)
            switch answer.status {
            case 200:
                guard case .done(let entries)? = ConsulReply.transaction(answer.body, isConflict: false) else {
                    return .unknown(malformed)
                }
                return .done(entries)
            case 409:
                guard case .failed(let problems)? = ConsulReply.transaction(answer.body, isConflict: true) else {
                    return .unknown(malformed)
                }
                if let problem = problems.first(where: \.isPermission) {
                    return .notSent(refusals.notAuthorized(purpose, problem.text))
                }
                return .refused(problems)
            default:
                let error = refusals.error(answer, purpose, at: client.endpoint)
                return ConsulRefusals.isWithoutEffect(answer) ? .notSent(error) : .unknown(error)
            }
        }
    }

    private func committed(
        _ transaction: StoreTransaction, _ plan: TransactionPlan, _ entries: [ConsulEntry]
    ) -> CommitOutcome {
        var versions: [StoreKey: EntryVersion] = [:]
        for entry in entries {
            guard let key = place.key(entry.key), plan.written.contains(key) else { continue }
            versions[key] = entry.version
        }
        let newest = versions.values.map(\.number).max() ?? 0
        let revision = memory.withLock { memory in
            memory.note(committed: newest, now: SystemClock.now())
            return memory.revision
        }
        registrar?.note(transaction)
        return .committed(revision, versions)
    }

    private func excess(of transaction: StoreTransaction) -> StoreError? {
        let operations = transaction.compares.count + transaction.writes.count
        if operations > limits.operationsPerTransaction {
            return StoreError(
                .tooLarge, "\(operations) operations; Consul accepts \(limits.operationsPerTransaction) at once")
        }
        for write in transaction.writes {
            guard let count = write.value?.count, count > limits.bytesPerValue else { continue }
            return StoreError(
                .tooLarge, "\(write.key) would have \(count) bytes; the store accepts \(limits.bytesPerValue)")
        }
        return nil
    }
}
