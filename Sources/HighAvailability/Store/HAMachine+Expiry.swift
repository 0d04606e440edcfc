import ClusterModel

/// The request to a store to free the key of a leader that is gone.
struct LeaderExpiry: Hashable, Sendable {
    private(set) var inFlight: EffectID?
    private(set) var nextAt: Instant = .distantPast
    /// Whether a heartbeat of the leader was late. One request follows, before it counts as silent: that saves seconds,
    /// and a leader that is alive loses nothing.
    private(set) var isSuspected = false
    /// A leader that answers the store but not us is asked less and less often.
    private var retry = Backoff(first: .seconds(2), longest: .seconds(60))

    mutating func suspect() {
        isSuspected = true
    }

    mutating func begin(_ id: EffectID) {
        inFlight = id
        isSuspected = false
    }

    /// The leader answers this member.
    mutating func forgive() {
        retry.reset()
        nextAt = .distantPast
        isSuspected = false
    }

    /// Returns whether this was the request.
    mutating func end(_ id: EffectID, _ moment: Moment) -> Bool {
        guard inFlight == id else { return false }
        inFlight = nil
        nextAt = moment.now + retry.pause(moment.random)
        return true
    }
}

/// Consul keeps a session for up to twice its lifetime, and its keys for one more. A lease ends after one. So members have
/// the store free the key of a leader that does not answer them. A leader that is alive loses nothing by it.
extension HAMachine {
    mutating func keepExpiry() {
        guard world.store.expiry.inFlight == nil, let leader = world.silentLeader else { return }
        if world.now < world.store.expiry.nextAt { return wake(at: world.store.expiry.nextAt) }
        let id = newID()
        let why =
            world.store.expiry.isSuspected ? "a heartbeat of \(leader.name) is late" : "\(leader.name) does not answer"
        world.store.expiry.begin(id)
        record(
            "leader.expire", .action, "\(why): the store frees the leader key unless the lease is renewed",
            [Fact("leader", leader.name), Fact("fence", leader.fence)])
        send(.expireLeader(id, leader))
    }

    mutating func expiredLeader(_ id: EffectID, _ outcome: ChangeOutcome) {
        guard world.store.expiry.end(id, world.moment) else { return }
        switch outcome {
        case .committed: record("leader.expired", .action, "the lease is over: the leader key was freed")
        case .refused: record("leader.renews", .routine, "the leader renews its lease, or another member leads")
        case .notSent(let why), .unknown(let why):
            record("leader.expire", .routine, "it is unknown whether the leader renews its lease: \(why)")
        }
        world.store.reads.want()
    }
}

extension World {
    /// The leader that a store with late sessions should examine.
    fileprivate var silentLeader: ClusterView.Leader? {
        guard store.facts?.endsLate == true, store.trouble == nil, let leader = view?.leader, leader.name != me,
            leader.session != nil, leader.session != store.facts?.id, lease.isNone, liveGrant == nil,
            rollback.loss == nil, !isChangingStores, !isPaused, !stopping.isAsked
        else { return nil }
        // A leader that has lost its lease cannot reach the store to say so.
        let hasLostLease = peers[leader.name].map { $0.role == .demoted && $0.handover == nil } ?? false
        let isSilent = store.expiry.isSuspected || peers.isUnreachable(leader.name) || hasLostLease
        return isSilent ? leader : nil
    }
}
