import ClusterModel

/// The leader's agent is back, but cannot resume its session, as after a reboot. The leader key has to expire.
///
/// PostgreSQL starts as a standby meanwhile, so that its WAL counts in the election. Otherwise a running standby would be elected
/// at once, and an asynchronous cluster would lose commits that are still there.
enum ReturnedLeaderRules {
    static func standBy(_ leader: ClusterView.Leader, _ world: World) -> Verdict? {
        guard leader.name == world.me, world.store.facts != nil, !world.isLeaderKeyOurs, world.lease.isNone,
            !world.isPaused, !world.isStandbyCluster, !world.server.hasRunAsPrimary, world.isViewFresh
        else { return nil }
        let facts = [Fact("fence", leader.fence)]
        let waiting = Verdict.wait(
            "race.formerSession", "waiting until the leader key of this member's previous session has expired", facts)
        // A recovery would empty the unlogged tables of a primary that can go on as it is.
        guard case .initialized(let control)? = world.dataDirectory, !ResumeRules.wantsToResume(world),
            world.rejoin.needsClone == nil, !world.isTwin(on: world.timeline(of: control)), world.guardian.isReady
        else { return waiting }
        return JobRules.backoff(world)
            ?? Verdict(
                "race.standBy", .action,
                "the leader key belongs to this member's previous session: starting as a standby for the next election",
                facts + [Fact("timeline", control.timeline), Fact("state", control.state.rawValue)],
                .startJob(.start(.standby(nil))))
    }
}
