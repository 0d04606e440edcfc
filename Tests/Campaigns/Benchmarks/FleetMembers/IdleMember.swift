import ClusterModel
import ClusterStore
import Glibc
import HighAvailability
import Logging
import PluginInterfaces

/// Makes the requests of an idle agent, and prints what happens to its session.
struct IdleMember {
    let store: any CoordinationStore
    let scope: String
    let name: String
    let leads: Bool
    let mayTakeOver: Bool

    /// The defaults of `ttl` and `retry_timeout`.
    private static let ttl = Duration.seconds(30)
    private static let limit = Duration.seconds(10)

    func run(memberKey: [UInt8]) async throws {
        store.expectLease(leads || mayTakeOver)
        let session = try await store.openSession(SessionRequest(lifetime: Self.ttl, name: name), within: .seconds(120))
        var writes: [StoreWrite] = [.create("members/" + name, memberKey, .session(session.id))]
        if leads { writes.append(.create("leader", Array(name.utf8), .session(session.id))) }
        while await !register(writes, in: session) { try await Task.sleep(for: .milliseconds(500)) }
        report("ready")
        try await withThrowingDiscardingTaskGroup { group in
            group.addTask { await followSignals() }
            group.addTask { try await look() }
            if leads { group.addTask { try await renew(session) } }
        }
    }

    /// Returns whether the keys exist. fleet.py limits the time for that.
    private func register(_ writes: [StoreWrite], in session: any StoreSession) async -> Bool {
        let transaction = StoreTransaction(id: ClusterStore.nextTransaction(), compares: [], writes: writes)
        let outcome = await store.commit(transaction, within: Self.limit)
        if case .committed = outcome { return true }
        Logger(label: name).warning("repeating the registration: \(outcome)")
        let keys = try? await session.resolve(transaction.id, .all, within: Self.limit)
        return keys?["members/" + name]?.owner == session.id
    }

    private func followSignals() async {
        for await signal in store.signals() {
            switch signal {
            case .connected: report("connected")
            case .sessionLost: return report("session-lost")
            case .disconnected: continue
            case .changed: break
            }
            _ = try? await ClusterStore(store: store).read(.linearizable, within: Self.limit)
        }
    }

    /// An agent reads a few keys each minute, and all of them every ten minutes.
    private func look() async throws {
        let cluster = ClusterStore(store: store)
        try await Task.sleep(for: .seconds(Double.random(in: 0..<60)))
        for minute in Int.random(in: 0..<10)... {
            if minute.isMultiple(of: 10) {
                _ = try? await cluster.read(.linearizable, within: Self.limit)
            } else {
                _ = try? await cluster.glimpse(since: StoreRevision(number: 0), within: Self.limit)
            }
            try await Task.sleep(for: .seconds(60))
        }
    }

    /// The lease counts as lost when an agent would begin to stop PostgreSQL.
    private func renew(_ session: any StoreSession) async throws {
        var finish = SystemClock.now() + Self.ttl
        while true {
            let interval = session.renewalInterval
            let outcome = await session.renew(holding: true, within: interval)
            if SystemClock.now() >= finish { return report("lease-lost") }
            switch outcome {
            case .proven(let sent, let expiry):
                finish = LeaseDeadlines(notExpiredBefore: expiry, granted: session.granted).finish
                try await Task.sleep(for: sent + interval - SystemClock.now())
            case .unknown: try await Task.sleep(for: .milliseconds(200))
            case .gone: return report("lease-lost")
            }
        }
    }

    private func report(_ event: String) {
        print("\(event) \(scope)/\(name) \(SystemClock.wallTime().microseconds)")
        fflush(nil)
    }
}
