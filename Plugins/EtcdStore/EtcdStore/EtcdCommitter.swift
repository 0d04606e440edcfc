import ClusterModel
import PluginInterfaces

/// Sends a transaction. Repeats it only if the servers certainly did not apply it.
struct EtcdCommitter: Sendable {
    let cluster: EtcdCluster

    /// Below the servers' own default limits (`max-request-bytes` 1.5 MiB, `max-txn-ops` 128). Two compares are
    /// reserved for the session's fence.
    static let limits = StoreLimits(
        bytesPerValue: 1_400_000, bytesPerTransaction: 1_500_000,
        operationsPerTransaction: TransactionRequest.maximumOperations, versionsIncludeCreation: true)

    /// Commits under a session's fence, or without one.
    func commit(
        _ transaction: StoreTransaction, session: EtcdSession?, until deadline: Instant
    ) async -> CommitOutcome {
        if cluster.isClosed { return .notSent(StoreError(.closed, "the etcd store was closed")) }
        for write in transaction.writes {
            guard let count = write.value?.count, count > Self.limits.bytesPerValue else { continue }
            return .notSent(
                StoreError(
                    .tooLarge,
                    "the value of \(cluster.keys.name)\(write.key) has \(count) bytes; the store accepts \(Self.limits.bytesPerValue)"
                ))
        }
        // Repeat it only if the fence has moved: then the first attempt was not applied.
        for _ in 0..<4 {
            do throws(TransactionRequest.Problem) {
                let request = try TransactionRequest(transaction, keys: cluster.keys, fence: session?.fence)
                if let error = objection(request, session) { return .notSent(error) }
                if request.isEmpty { return .committed(cluster.newest, [:]) }
                let body = try request.body()
                switch await send(request, body, of: transaction, session, until: deadline) {
                case .done(let outcome): return outcome
                case .fenced(let found):
                    guard let session, session.adopt(fence: found) else {
                        return .notSent(StoreError(.sessionLost, EtcdSession.takenOver))
                    }
                }
            } catch {
                switch error {
                case .refused(let compare): return .refused(compare)
                case .unfit(let error): return .notSent(error)
                }
            }
        }
        return .notSent(StoreError(.unreachable, "the session's fence changes faster than it can be read"))
    }

    private func objection(_ request: TransactionRequest, _ session: EtcdSession?) -> StoreError? {
        for wanted in request.sessions where wanted != session?.id {
            let now = session.map { "the current one is \($0.id)" } ?? "no session is open"
            return StoreError(.sessionLost, "cannot write keys of session \(wanted): \(now)")
        }
        if request.operations > TransactionRequest.maximumOperations
            || request.size > TransactionRequest.maximumBytes
        {
            return StoreError(
                .tooLarge,
                "a transaction of about \(request.size) bytes and \(request.operations) operations; the store accepts "
                    + "\(TransactionRequest.maximumBytes) bytes and \(TransactionRequest.maximumOperations) operations"
            )
        }
        return nil
    }

    private enum Sent {
        case done(CommitOutcome)
        case fenced(KeyValue?)
    }

    private func send(
        _ request: TransactionRequest, _ body: JSONValue, of transaction: StoreTransaction, _ session: EtcdSession?,
        until deadline: Instant
    ) async -> Sent {
        guard SystemClock.now() < deadline else {
            return .done(.notSent(StoreError(.timedOut, "no time was left to send the transaction")))
        }
        switch await cluster.sequence("/v3/kv/txn", body, until: deadline, isRepeatable: false) {
        case .success(let (answer, endpoint)):
            switch request.outcome(answer) {
            case .committed(let versions)?:
                session?.sawCommit(versions, deletesLeader: request.writes(EtcdKeys.leader))
                return .done(
                    .committed(StoreRevision(era: cluster.era, number: answer.header.revision), versions))
            case .refused(let compare)?: return .done(.refused(compare))
            case .fenced(let found)?: return .fenced(found)
            case nil:
                return .done(.unknown(StoreError(.malformed, "\(endpoint) sent no usable answer to a transaction")))
            }
        case .failure(let failure):
            let error = failure.error("write to \(cluster.keys.name)\(transaction.writes.first?.key ?? "")")
            guard failure.isCertain else { return .done(.unknown(error)) }
            if cluster.isClosed { return .done(.notSent(StoreError(.closed, "the etcd store was closed"))) }
            // This was checked where the transaction would have been applied, so the lease no longer exists.
            if failure.refusal?.kind == .leaseNotFound { session?.lose("its lease has expired or was revoked") }
            return .done(.notSent(error))
        }
    }
}
