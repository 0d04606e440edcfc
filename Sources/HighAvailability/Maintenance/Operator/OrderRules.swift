import ClusterModel

/// An operator has ordered a failover to another member, and this leader has no working primary.
///
/// A working primary hands over in an orderly way. That needs the end of the running job, which may never come, so this rule
/// precedes all jobs.
enum OrderRules {
    /// How long a start, a promotion, a stop or a stall gets to end by itself.
    static let patience: Duration = .seconds(3)

    static func obey(_ world: World) -> Verdict? {
        guard let term = world.term, let request = world.view?.failover, let name = request.candidate,
            request.orders(name), name != world.me, mayTakeOver(name, world), !world.isMakingCluster,
            world.store.trouble == nil, !world.failsafe.isActive
        else { return nil }
        func giveWay(_ why: String, lasted: Duration) -> Verdict {
            let what =
                world.isServerUp && world.server.mayAcknowledge ? "killing PostgreSQL" : "releasing the leader key"
            return Verdict(
                "stall.ordered", .warning, "\(why): \(what) for the failover to \(name)",
                [Fact("fence", term.fence), Fact("lasted_ms", milliseconds: lasted), Fact("job", world.job?.job.name)],
                .obeyOrder)
        }
        if let stall = world.stall, stall.stopsServer(for: min(patience, world.reportedStallLimit)) {
            return giveWay(stall.reason, lasted: stall.lasted)
        }
        // A handover for this order has stopped PostgreSQL itself, and has its own limits.
        guard world.handover?.request != request, world.isOutOfService else { return nil }
        let since = world.missingPrimary.outOfServiceSince ?? world.now
        return world.later(since + patience) ?? giveWay("this leader has no working primary", lasted: world.now - since)
    }

    /// After the commit point of a restore, the standbys have stopped. The candidate starts when the leader key is free.
    private static func mayTakeOver(_ name: String, _ world: World) -> Bool {
        guard let peer = world.peers[name] else { return false }
        let mayBeDown = world.restoreInForce?.state == .committed && !world.isPaused
        return !world.objections(to: peer).contains { $0.barsMember || $0 == .notStandby && !mayBeDown }
    }
}
