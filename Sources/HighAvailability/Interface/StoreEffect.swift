public import ClusterModel

/// How much of the store is read.
public enum ReadScope: Hashable, Sendable {
    /// The whole cluster, linearizably.
    case cluster
    /// The whole cluster through our session, after an unknown outcome: it is settled by then.
    case resolving
    /// Whether the few entries of which every change matters are still those of the view, which was read at this
    /// revision. No news shows only that no signal was lost, so it may come from any server that is as new as the view.
    case glimpse(since: StoreRevision)
}

/// A connection to a store. It has at most one session.
///
/// The store after the current one is the one to which the cluster may move. A leader that carries out a migration has
/// a session there too; the other members only read it now and then. A leader that changes its session has a second
/// connection to the current store for a moment.
public struct StoreLinkID: Hashable, Sendable, ExpressibleByIntegerLiteral {
    /// 0 is the store with which this instance began, and each move of the cluster adds 1.
    public var store: Int
    /// 0 is the first connection to that store, and each attempt to change the session adds 1.
    public var session: Int

    public init(store: Int, session: Int = 0) {
        self.store = store
        self.session = session
    }

    public init(integerLiteral store: Int) {
        self.init(store: store)
    }
}

/// Something to be done at a store.
public enum StoreEffect: Hashable, Sendable {
    case openSession(EffectID, lifetime: Duration, resume: Bool)
    /// Ends the session. If it is abandoned, its keys stay until it expires or is resumed.
    case closeSession(abandon: Bool)
    /// Answered with `glimpse` for a glimpse, and with `view` otherwise.
    case read(EffectID, ReadScope)
    case commit(EffectID, ClusterChange)
    /// A commit that is answered with `exchanged`.
    case exchange(EffectID, ClusterChange)
    /// Renews the session; with `holding` the answer also proves that this member holds the leader key.
    case renew(EffectID, holding: Bool, within: Duration)
    /// Renews the session without the leader key, and with a new proof. Answered with `renewed`.
    case prove(EffectID, within: Duration)
    /// Releases the leader key.
    case release(EffectID)
    /// Changes to another of the store's servers unless the present one answers within this time.
    case checkServer(within: Duration)
    /// Has the store free this leader key as soon as the lease is certainly over, unless its holder still renews it.
    case expireLeader(EffectID, ClusterView.Leader)
}

/// What a store answers, or reports by itself.
public enum StoreEvent: Hashable, Sendable {
    case sessionOpened(EffectID, SessionFacts)
    case sessionFailed(EffectID, String)
    case view(EffectID, ClusterView)
    /// Changes nothing but what is known of the keys that it names.
    case glimpse(EffectID, ClusterGlimpse)
    case viewFailed(EffectID, String)
    case committed(EffectID, ChangeOutcome)
    case exchanged(EffectID, ChangeOutcome, WrittenVersions)
    case renewed(EffectID, RenewalOutcome)
    case released(EffectID, ChangeOutcome)
    case expiredLeader(EffectID, ChangeOutcome)
    /// One of the failures above, which is due to a missing permission, a quota or a lack of space.
    indirect case refused(StoreEvent)

    /// Keys have changed.
    case changed
    case connected
    case disconnected(String)
    case sessionLost(String)
    /// The session has another lifetime, or must be renewed at other times, than before.
    case sessionChanged(SessionFacts)

    /// The effect that this answers; nil if the store reports by itself.
    var effect: EffectID? {
        switch self {
        case .sessionOpened(let id, _), .sessionFailed(let id, _), .view(let id, _), .glimpse(let id, _),
            .viewFailed(let id, _), .committed(let id, _), .renewed(let id, _), .released(let id, _),
            .expiredLeader(let id, _), .exchanged(let id, _, _):
            id
        case .refused(let failure): failure.effect
        case .changed, .connected, .disconnected, .sessionLost, .sessionChanged: nil
        }
    }
}
