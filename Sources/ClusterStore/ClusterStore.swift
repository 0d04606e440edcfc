package import ClusterModel
package import PluginInterfaces
import Synchronization

/// A cluster's keys in a coordination store, read as a ``ClusterView`` and changed by transactions.
///
/// ```swift
/// let cluster = ClusterStore(store: store)
/// let view = try await cluster.read(.linearizable, within: .seconds(2))
/// if view.leader == nil {
///     let outcome = await cluster.commit(
///         ClusterChange(if: [.leaderAbsent, .syncVersion(view.syncVersion)], [.acquireLeader]),
///         as: "pg1", session: session, within: .seconds(2))
/// }
/// ```
package struct ClusterStore: Sendable {
    package let store: any CoordinationStore
    private let known: Knowledge

    package init(store: any CoordinationStore, era: UInt32 = 0) {
        self.store = store
        known = Knowledge(era: era)
    }

    /// The highest era seen so far. It increases when the store was restored or replaced.
    package var era: UInt32 { known.era.load(ordering: .relaxed) }

    /// The file in `state_dir` with the servers that the store has discovered.
    package static let serversFile = "store-servers"

    /// How often a read is repeated if its entries are of different revisions.
    static let cutAttempts = 5

    /// Reads the whole cluster at one revision.
    package func read(_ consistency: StoreConsistency, within limit: Duration) async throws(StoreError) -> ClusterView {
        try await cut(within: limit) { (remaining) async throws(StoreError) in
            try await store.read(.all, consistency, within: remaining)
        }
    }

    /// Reads only the few keys to which a member reacts at once, to notice that a signal was lost.
    ///
    /// Any server may answer that is at least as new as the revision.
    package func glimpse(
        since revision: StoreRevision, within limit: Duration
    ) async throws(StoreError) -> ClusterGlimpse {
        // The cluster's era hides the store's own, which the store needs to compare revisions.
        let consistency: StoreConsistency = revision.era == era && era > 0 ? .linearizable : .atLeast(revision)
        let snapshot = try await store.read(.keys(ClusterKey.glimpsed), consistency, within: limit)
        return ClusterCodec.view(of: snapshot, era: era).glimpse
    }

    /// Makes a change. `name` is this member's name, the value of the leader key.
    ///
    /// After `.unknown` call ``resolve(session:within:)`` before any other change.
    package func commit(
        _ change: ClusterChange, as name: String, session: (any StoreSession)?, within limit: Duration
    ) async -> ChangeOutcome {
        await exchange(change, as: name, session: session, within: limit).outcome
    }

    /// How a change has ended.
    package struct Exchange: Sendable {
        package var outcome: ChangeOutcome
        package var versions = WrittenVersions()
        /// The store's error, if the outcome has one.
        package var error: StoreError?
    }

    /// Makes a change like ``commit(_:as:session:within:)``, and also returns the new versions, which saves a read.
    package func exchange(
        _ change: ClusterChange, as name: String, session: (any StoreSession)?, within limit: Duration
    ) async -> Exchange {
        let transaction: StoreTransaction
        do {
            transaction = try ClusterCodec.transaction(
                for: change, id: Self.nextTransaction(), name: name, session: session?.id, limits: store.limits)
        } catch {
            return Exchange(outcome: .notSent(error.description))
        }
        switch await store.commit(transaction, within: limit) {
        case .committed(let revision, let versions):
            let written = WrittenVersions(
                leader: versions[ClusterKey.leader], status: versions[ClusterKey.status],
                sync: versions[ClusterKey.sync])
            return Exchange(outcome: .committed(ClusterCodec.revision(revision, era: era)), versions: written)
        case .refused(let compare):
            return Exchange(outcome: .refused(compare?.explanation ?? "the store refused the transaction"))
        case .notSent(let error): return Exchange(outcome: .notSent(error.description), error: error)
        case .unknown(let error):
            known.lastUnknown.withLock { $0 = transaction.id }
            return Exchange(outcome: .unknown(error.description), error: error)
        }
    }

    /// Deletes the leader key through the session that holds it. After `.unknown` call ``resolve(session:within:)``.
    package func releaseLeader(_ session: any StoreSession, within limit: Duration) async -> ChangeOutcome {
        switch await session.releaseLeader(within: limit) {
        case .committed(let revision, _): return .committed(ClusterCodec.revision(revision, era: era))
        case .refused(let compare): return .refused(compare?.explanation ?? "the store refused the release")
        case .notSent(let error): return .notSent(error.description)
        case .unknown(let error):
            known.lastUnknown.withLock { $0 = Self.nextTransaction() }
            return .unknown(error.description)
        }
    }

    /// Frees the key of a leader that does not renew its lease any more; see ``StoreSession/expireLeader(_:_:)``.
    package func expireLeader(_ leader: ClusterView.Leader, by session: any StoreSession) async -> ChangeOutcome {
        guard let holder = leader.session else { return .refused("the leader key has no session") }
        switch await session.expireLeader(holder, leader.version) {
        case .committed(let revision, _): return .committed(ClusterCodec.revision(revision, era: era))
        case .refused: return .refused("the lease is renewed")
        case .notSent(let error): return .notSent(error.description)
        // It can take effect only as long as it is right.
        case .unknown(let error): return .unknown(error.description)
        }
    }

    /// Reads the cluster after an unknown outcome. The view shows whether the change took effect; if it did not, it
    /// cannot do so later.
    package func resolve(
        session: (any StoreSession)?, within limit: Duration
    ) async throws(StoreError) -> ClusterView {
        guard let session else { return try await read(.linearizable, within: limit) }
        let id = known.lastUnknown.withLock { $0 } ?? Self.nextTransaction()
        let view = try await cut(within: limit) { (remaining) async throws(StoreError) in
            try await session.resolve(id, .all, within: remaining)
        }
        known.lastUnknown.withLock { if $0 == id { $0 = nil } }
        return view
    }

    /// A transaction ID that this process has not used before.
    package static func nextTransaction() -> TransactionID {
        TransactionID(transactionNumber.wrappingAdd(1, ordering: .relaxed).newValue)
    }

    private func cut(
        within limit: Duration, _ read: (Duration) async throws(StoreError) -> StoreSnapshot
    ) async throws(StoreError) -> ClusterView {
        let deadline = SystemClock.now() + limit
        for _ in 0..<Self.cutAttempts {
            let remaining = deadline - SystemClock.now()
            guard remaining > .zero else { break }
            let snapshot = try await read(remaining)
            if snapshot.isCut {
                if let stored = ClusterCodec.storedEra(in: snapshot) { known.era.max(stored, ordering: .relaxed) }
                return ClusterCodec.view(of: snapshot, era: era)
            }
        }
        throw StoreError(
            .timedOut, "the cluster kept changing while it was read: no consistent view of it within \(limit)")
    }

    /// What all copies of a `ClusterStore` share.
    private final class Knowledge: Sendable {
        /// The highest era seen.
        let era: Atomic<UInt32>
        /// The last transaction with an unknown outcome.
        let lastUnknown = Mutex<TransactionID?>(nil)

        init(era: UInt32) {
            self.era = Atomic(era)
        }
    }
}

private let transactionNumber = Atomic<UInt64>(0)

extension StoreCompare {
    /// Why the transaction was refused, in words.
    var explanation: String {
        switch self {
        case .absent(let key): "\(key) exists"
        case .version(let key, _): "\(key) has changed since it was read"
        case .owner(let key, _): "\(key) is not held by this member's session"
        case .value(let key, _): "\(key) has another value"
        }
    }
}
