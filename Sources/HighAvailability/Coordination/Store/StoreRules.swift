import ClusterModel

/// Nothing can be decided without a view of the store.
enum StoreRules {
    static func noView(_ world: World) -> Verdict? {
        if world.view != nil || world.term != nil { return nil }
        return waiting(world)
    }

    /// The last view may show this member as the leader, although its term has ended. Then no other rule applies.
    static func outage(_ world: World) -> Verdict? {
        guard world.term == nil, world.store.facts == nil || world.store.trouble != nil else { return nil }
        return waiting(world)
    }

    private static func waiting(_ world: World) -> Verdict {
        .wait("store.waiting", "waiting for the store", [Fact("trouble", world.store.trouble)])
    }

    /// PostgreSQL is down, and the store does not answer. As a standby it can serve reads meanwhile.
    static func readOnly(_ world: World) -> Verdict? {
        guard let view = world.view, world.store.facts == nil || world.store.trouble != nil, world.lease.isNone,
            !world.isPaused, !world.server.mayAcknowledge, let control = world.control, world.guardian.isReady,
            world.handover == nil, world.rejoin.needsClone == nil, view.leader == nil || view.leader?.name == world.me
        else { return nil }
        guard case .identifier = view.initialize else { return nil }
        if let later = world.later(max(world.jobs.nextAt, world.store.lastSeenAt + .seconds(1))) { return later }
        return Verdict(
            "store.readOnly", .action, "\(world.store.condition): starting as a standby, to serve reads",
            [Fact("timeline", control.timeline), Fact("trouble", world.store.trouble)],
            .startJob(.start(.standby(StandbyClusterRules.upstreamAtStart(world, control))))
        )
    }
}
