import ClusterModel
import ClusterStore
import HighAvailability
import PluginInterfaces
import Synchronization

/// A store that this agent uses, or to which the cluster may move.
struct StoreConnection: Sendable {
    /// How the state machine names it.
    let id: StoreLinkID
    let store: any CoordinationStore
    let cluster: ClusterStore
    /// The migration for which it was prepared, with its section; nil for the store with which the agent started.
    let migration: MigrationFile?

    var session: (any StoreSession)?
    /// What the machine knows of the session.
    let told = ToldFacts()
    /// The session that is being opened. A session that was opened for an earlier effect is discarded.
    var opening: EffectID?
    /// Whether a discarded session is left to expire, because its keys must stay.
    var abandonsStrays = false
    /// The last commit. The session with the next store is closed after it.
    var lastCommit: Task<Void, Never>?
    /// Forwards the store's signals to the machine.
    var listening: Task<Void, Never>?
    /// Whether it is connected, according to its last signal.
    var lastSignal: StoreSignal?
    /// What the store was last told.
    var expectsLease: Bool?

    init(_ id: StoreLinkID, _ store: any CoordinationStore, migration: MigrationFile? = nil, era: UInt32 = 0) {
        self.id = id
        self.store = store
        self.cluster = ClusterStore(store: store, era: era)
        self.migration = migration
    }
}

/// The facts about a session that the machine was told last. A store may change them at any connection.
final class ToldFacts: Sendable {
    private let last = Mutex<SessionFacts?>(nil)

    /// Reads them for a session that is open from now on.
    func begin(_ session: any StoreSession, _ origin: SessionOrigin?) -> SessionFacts {
        let facts = Self.facts(session, origin)
        last.withLock { $0 = facts }
        return facts
    }

    /// Reads them again; nil if they are as before.
    func news(_ session: any StoreSession) -> SessionFacts? {
        last.withLock { last in
            guard let known = last, known.id == session.id else { return nil }
            let facts = Self.facts(session, known.origin)
            guard facts != known else { return nil }
            last = facts
            return facts
        }
    }

    private static func facts(_ session: any StoreSession, _ origin: SessionOrigin?) -> SessionFacts {
        var facts = SessionFacts(
            id: session.id, granted: session.granted, renewalInterval: session.renewalInterval,
            isResumed: session.isResumed, needsIdleRenewal: session.needsIdleRenewal,
            intervalsBehind: session.intervalsBehind, endsLate: session.endsLate)
        facts.offered = session.offered
        facts.lag = session.lag
        facts.shortestRenewalInterval = session.shortestRenewalInterval
        facts.origin = origin
        return facts
    }
}
