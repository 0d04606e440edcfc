import ClusterModel

/// When a stall of the leader's PostgreSQL has lasted too long. ``StepDown`` then decides whether the leader gives way.
enum StallRules {
    /// How often the other members are asked for their positions.
    static let askInterval: Duration = .milliseconds(500)

    static func giveWay(_ world: World) -> Verdict? {
        guard let term = world.term, let stall = world.stall, !world.isMakingCluster else { return nil }
        let facts = [Fact("fence", term.fence), Fact("lasted_ms", milliseconds: stall.lasted)]
        guard stall.lasted >= world.stallLimit, case .stepDown = choice(world, stall) else {
            return world.later(stall.reaches(limit(world)))
        }
        guard stall.isOwnCheck else {
            return StepDown(.stall(stall)).decide("stall.giveWay", stall.reason, facts, world)
        }
        guard world.isRunningPrimary || world.isStandbyLeader, world.handover == nil, world.job == nil,
            !world.stopping.isAsked
        else { return nil }
        return StepDown(.healthCheck(stall), at: world.upkeep.nextMoveAt).decide(
            "stall.switchover", stall.reason, facts, world)
    }

    /// The limit doubles with each leader in a row that has given way.
    private static func limit(_ world: World) -> Duration {
        world.stallLimit * (1 << min(world.recentStallFailovers, 6))
    }

    static func choice(_ world: World, _ stall: Stall) -> StepDown.Answer {
        if world.stallLimit == .zero { return .stay(because: "primary_stall_timeout is 0") }
        let limit = limit(world)
        if stall.lasted < limit {
            return .stay(
                because: "the last leader was stalled too, so the timeout is \(limit.milliseconds / 1000) s for now")
        }
        if !stall.isOwnCheck, !stall.stopsServer(for: limit) {
            return .stay(
                because: stall.isUnconfirmed
                    ? "no other member has passed a login since then"
                    : "only a tablespace is affected, and no session has waited for it for primary_stall_timeout")
        }
        if stall.isOwnCheck, world.view?.failover != nil {
            return .stay(because: "a switchover has been requested already")
        }
        return StepDown(stall.isOwnCheck ? .healthCheck(stall) : .stall(stall)).answer(world)
    }
}
