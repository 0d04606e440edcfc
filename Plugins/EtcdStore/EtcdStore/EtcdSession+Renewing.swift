import ClusterModel
import Logging
import PluginInterfaces
import Synchronization

/// The fence of a session, and the proofs that its lease exists.
extension EtcdSession {
    // MARK: The fence

    var fence: TransactionRequest.Fence {
        TransactionRequest.Fence(key: EtcdKeys.fence(lease), version: state.withLock { $0.fence })
    }

    /// Records the fence's version; returns false if another instance has changed it.
    func adopt(fence found: KeyValue?) -> Bool {
        if let found, found.value != Array(nonce.utf8) {
            lose(Self.takenOver)
            return false
        }
        state.withLock { $0.fence = found?.version }
        return true
    }

    enum FenceEnd {
        case moved
        case leaseGone
        case takenOver
        case failed(StoreError)
    }

    /// Changes the fence, so that no earlier transaction can take effect any more.
    func moveFence(isTakingOver: Bool, until deadline: Instant) async -> FenceEnd {
        let key = EtcdKeys.fence(lease)
        var last = StoreError(.timedOut, "cannot update the session's fence: no time was left")
        while SystemClock.now() < deadline {
            let expected = fence
            let transaction = StoreTransaction(
                id: TransactionID(0), compares: [], writes: [.put(key, Array(nonce.utf8), .session(id))])
            guard let request = try? TransactionRequest(transaction, keys: cluster.keys, fence: expected),
                let body = try? request.body()
            else { return .failed(last) }
            // Compare its version, so that only the first of several attempts takes effect.
            switch await cluster.sequence("/v3/kv/txn", body, until: deadline, isRepeatable: true) {
            case .success(let (answer, endpoint)):
                switch request.outcome(answer) {
                case .committed(let versions)?:
                    state.withLock { $0.fence = versions[key] }
                    return .moved
                case .fenced(let found)?:
                    if isTakingOver, found.map({ $0.value != Array(nonce.utf8) }) ?? true {
                        state.withLock { $0.fence = found?.version }
                        continue
                    }
                    guard adopt(fence: found) else { return .takenOver }
                    // An earlier attempt has already changed it. (If it was deleted by hand, it must be created
                    // again.)
                    if found != nil { return .moved }
                case .refused?, nil:
                    last = StoreError(.malformed, "\(endpoint) sent no usable answer to a transaction")
                }
            case .failure(let failure):
                if failure.refusal?.kind == .leaseNotFound { return .leaseGone }
                last = failure.error("update the session's fence \(cluster.keys.name)\(key)")
                if failure.refusal?.kind == .notAuthorized || last.code == .noSpace || cluster.isClosed {
                    return .failed(last)
                }
                // Wait before the next attempt, because the servers may be electing a leader.
                guard (try? await Task.sleep(for: .milliseconds(50))) != nil else { return .failed(last) }
            }
        }
        return .failed(last)
    }

    // MARK: Renewing

    enum Proof: Sendable {
        case proven(sent: Instant, notExpiredBefore: Instant)
        /// The leader key is not ours; the lease may still exist.
        case notLeader(String)
        case lost(String)
    }

    /// How long a member that does not lead may skip proofs, which also check the watch and the fence.
    private static let longestUnproven = Duration.seconds(30)

    func renew(holding: Bool, within: Duration) async -> RenewOutcome {
        await renew(holding: holding, needsProof: holding, within: within)
    }

    func prove(within: Duration) async -> RenewOutcome {
        await renew(holding: false, needsProof: true, within: within)
    }

    private func renew(holding: Bool, needsProof: Bool, within: Duration) async -> RenewOutcome {
        let deadline = SystemClock.now() + within
        let (lost, isClosed) = state.withLock { ($0.lost, $0.isClosed) }
        if let lost { return .gone(lost) }
        if isClosed { return .gone(Self.closed) }
        let lastProof = state.withLock { $0.lastProof }
        let isIdle = !needsProof && lastProof.map { SystemClock.now() - $0.sent < Self.longestUnproven } ?? false
        let result = await cluster.race("renew the lease", until: deadline) {
            [self] endpoint throws(GatewayFailure) -> Proof in
            if isIdle, let lastProof, let sent = await beat(at: endpoint, until: deadline) {
                return .proven(sent: sent, notExpiredBefore: lastProof.expiry)
            }
            return try await prove(holding, at: endpoint, until: deadline).get()
        }
        switch result {
        case .success(.proven(let sent, let expiry)):
            // Another call may have shown in the meantime that it has ended.
            if let lost = state.withLock({ $0.lost }) { return .gone(lost) }
            state.withLock { $0.expiry = max($0.expiry, expiry) }
            return .proven(sent: sent, notExpiredBefore: expiry)
        case .success(.notLeader(let why)): return .gone(why)
        case .success(.lost(let why)):
            lose(why)
            return .gone(why)
        case .failure(let error): return .unknown(error)
        }
    }

    /// Only keeps the lease alive, which is enough for a member that does not lead. Returns nil after an error or
    /// a suspicious answer; a proof then gives the details.
    private func beat(at endpoint: Endpoint, until deadline: Instant) async -> Instant? {
        let sent = SystemClock.now()
        let body: JSONValue = ["ID": .string(String(lease.number))]
        do throws(GatewayFailure) {
            let answer = try await cluster.call(
                "/v3/lease/keepalive", body, at: endpoint, until: deadline, isStream: true)
            guard answer.header.cluster == cluster.clusterID, cluster.era == era,
                let lifetime = Self.lifetime(answer.body["TTL"])
            else { return nil }
            state.withLock { $0.expiry = max($0.expiry, sent + $0.take(lifetime)) }
            return sent
        } catch {
            return nil
        }
    }

    private func prove(
        _ holding: Bool, at endpoint: Endpoint, until deadline: Instant
    ) async -> Result<Proof, GatewayFailure> {
        do throws(GatewayFailure) {
            var timesNotFound = 0
            for _ in 0..<4 {
                if cluster.era != era { return .success(.lost("the etcd cluster was replaced")) }
                let before = cluster.before
                let sent = SystemClock.now()
                let keepalive = try await cluster.call(
                    "/v3/lease/keepalive", ["ID": .string(String(lease.number))], at: endpoint, until: deadline,
                    isStream: true)
                let look = try await look(at: endpoint, until: deadline)
                guard keepalive.header.cluster == look.header.cluster,
                    keepalive.header.member == look.header.member, keepalive.header.term == look.header.term
                else {
                    // The leader changed in between, or a proxy used two members, so nothing is proven.
                    try? await Task.sleep(for: .milliseconds(20))
                    continue
                }
                do throws(GatewayFailure) {
                    try cluster.admit(look.header, from: endpoint, isCurrent: true, before: before)
                } catch {
                    // Another answer was faster, or this one is from another store.
                    guard cluster.isIntroduced(endpoint) else { throw error }
                    continue
                }
                guard adopt(fence: look.fence) else { return .success(.lost(Self.takenOver)) }
                let isOurs = look.leader?.lease == lease
                state.withLock { $0.leader = isOurs ? look.leader?.version : nil }
                parts.watch.audit(
                    WatchMirror.Summary(
                        count: look.count, newest: look.newest, revision: look.header.revision, era: era))
                if holding, !isOurs {
                    let name = cluster.keys.name + EtcdKeys.leader
                    let owner = look.leader.map { $0.lease.map { "lease \($0.text)" } ?? "no lease" }
                    return .success(
                        .notLeader(
                            owner.map { "\(name) now belongs to \($0)" } ?? "\(name) has been deleted"))
                }
                guard let lifetime = Self.lifetime(keepalive.body["TTL"]) else {
                    // A newly elected leader may not know the lease yet.
                    timesNotFound += 1
                    if timesNotFound > 1, !isOurs { return .success(.lost("the lease has expired or was revoked")) }
                    try? await Task.sleep(for: .milliseconds(20))
                    continue
                }
                let expiry = state.withLock { state in
                    let expiry = sent + state.take(lifetime)
                    state.lastProof = (sent, max(state.lastProof?.expiry ?? expiry, expiry))
                    return expiry
                }
                return .success(.proven(sent: sent, notExpiredBefore: expiry))
            }
            return .failure(EtcdCluster.unfit("the leader of etcd changed while the lease was renewed"))
        } catch {
            return .failure(error)
        }
    }

    /// The data about the session in a linearizable read.
    struct Look {
        var header: AnswerHeader
        var leader: KeyValue?
        var fence: KeyValue?
        /// The number of the cluster's keys, and the revision of the last change.
        var count: Int
        var newest: UInt64
    }

    func look(at endpoint: Endpoint, until deadline: Instant) async throws(GatewayFailure) -> Look {
        let keys = cluster.keys
        let body: JSONValue = [
            "success": [
                ["request_range": ["key": .string(keys.encoded(EtcdKeys.leader))]],
                ["request_range": ["key": .string(keys.encoded(EtcdKeys.fence(lease)))]],
                ["request_range": .object(WatchMirror.Summary.range(keys))],
            ]
        ]
        let answer = try await cluster.call("/v3/kv/txn", body, at: endpoint, until: deadline)
        let responses = answer.body["responses"]?.array ?? []
        guard responses.count == 3, let leader = GatewayAnswer.keyValues(responses[0]["response_range"]),
            let fence = GatewayAnswer.keyValues(responses[1]["response_range"]),
            let newest = GatewayAnswer.keyValues(responses[2]["response_range"])
        else { throw EtcdReader.malformed(endpoint) }
        let count = responses[2]["response_range"]?["count"]?.signed ?? 0
        return Look(
            header: answer.header, leader: leader.first, fence: fence.first, count: Int(clamping: count),
            newest: newest.first?.modified ?? 0)
    }
}

extension EtcdSession.State {
    /// Takes the lifetime in a server's answer. A shorter one counts from now on, and what was proven with the longer one
    /// does not.
    mutating func take(_ lifetime: Duration) -> Duration {
        if lifetime < granted {
            granted = lifetime
            lastProof = nil
        }
        return granted
    }
}
