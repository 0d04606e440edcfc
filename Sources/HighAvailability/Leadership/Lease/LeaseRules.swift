import ClusterModel

/// What must be settled about the leader key before anything else.
enum LeaseRules {
    /// The leader key is ours, but this member is in no term: an earlier instance left it, or its term has ended.
    static func keyWithoutTerm(_ world: World) -> Verdict? {
        guard world.lease.isNone, world.isLeaderKeyOurs, let leader = world.view?.leader else { return nil }
        // A term that has ended, one in a store that went back, or one that our grant forbids us to take up.
        guard world.isOver(leader.fence) || world.isOld(leader.fence) || world.liveGrant != nil
        else {
            return nil
        }
        if world.server.mayAcknowledge {
            if world.isPaused { return nil }
            return stopWrites(leader.fence)
        }
        guard world.isViewFresh, world.now >= world.lease.nextTryAt else { return world.later(world.lease.nextTryAt) }
        return Verdict(
            "lease.release", .action, "releasing the leader key, which is left over from a term that has ended",
            [Fact("fence", leader.fence)],
            .release)
    }

    /// PostgreSQL may accept writes although the term of our leader key has ended.
    static func stopWrites(_ fence: Fence) -> Verdict {
        Verdict(
            "lease.silencing", .warning, "this member's term has ended: stopping PostgreSQL", [Fact("fence", fence)],
            .stopServer(.immediate))
    }

    /// This member was renamed, and still holds the leader key under its former name. Nothing begins before the key has the
    /// present one.
    static func formerName(_ world: World) -> Verdict? {
        guard world.lease.isNone, let leader = world.formerLeader else { return nil }
        return .wait(
            "lease.renaming", "this member holds the leader key under its former name: updating the key",
            [Fact("before", leader.name)]
        )
    }

    /// The leader key is being taken, confirmed or released.
    static func settling(_ world: World) -> Verdict? {
        switch world.lease.phase {
        case .acquiring: .wait("lease.acquiring", "taking the leader key")
        case .unresolved: .wait("lease.unresolved", "checking whether this member has acquired the leader key")
        case .proving(let fence, _): .wait("lease.proving", "confirming the lease", [Fact("fence", fence)])
        case .releasing(let fence): .wait("lease.releasing", "releasing the leader key", [Fact("fence", fence)])
        case .none, .held, .ending: nil
        }
    }
}
