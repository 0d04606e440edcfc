import ClusterModel

/// A synchronous leader that reaches neither the store nor the standbys that it waits for. No commit completes there, and
/// another member may lead soon, so load balancers leave it.
extension World {
    /// How long the store has to answer meanwhile.
    static let storePatience: Duration = .seconds(1)

    /// From when on commits count as waiting for standbys that do not answer; nil if the standbys answer.
    fileprivate var commitsBlockedAt: Instant? {
        guard term?.isFrozen == false, isRunningPrimary, !isPaused, !failsafe.isActive, synchrony.blockedSince != nil
        else { return nil }
        return synchrony.advancedAt + .seconds(2)
    }

    private var areCommitsBlocked: Bool { commitsBlockedAt.map { now >= $0 } ?? false }

    package var isCutOff: Bool {
        guard areCommitsBlocked else { return false }
        return store.trouble != nil
            || store.renewals.inFlight != nil && now - store.renewals.sentAt >= Self.storePatience
    }

    /// Whether the store is to be asked, because the next renewal may be much later.
    fileprivate var asksForStore: Bool { areCommitsBlocked && store.change?.isMoving != true }
}

extension HAMachine {
    mutating func keepReachable() -> Instant? {
        let asks = world.asksForStore
        if asks, !world.synchrony.hasAskedStore { world.store.renewals.due(at: world.now) }
        world.synchrony.noteAskedStore(asks)
        guard asks else { return world.commitsBlockedAt }
        // For a renewal that has yet to be sent, `checkLateRenewal` wakes the machine before this time.
        return world.store.renewals.inFlight == nil ? nil : world.store.renewals.sentAt + World.storePatience
    }
}
