import ClusterModel

/// A standby has replayed other WAL than its leader has on the same timeline, because the leader has gone back in time.
///
/// Positions and timeline histories do not show that, and pg_rewind finds nothing to do. So the standby is stopped and
/// reinitialized, and cannot lead until then. A restart of PostgreSQL can destroy the proof, so it is recorded in `state_dir`.
enum ForkRules {
    static func stop(_ world: World, _ facts: [Fact]) -> Verdict? {
        let check = world.server.receiving.check
        guard let target = world.assignedUpstream ?? world.leaderTarget,
            case .facts(let theirs)? = check.answer(of: target), theirs.hasOtherWAL,
            hasClustersWAL(target, theirs, world)
        else { return nil }
        return Verdict(
            "follow.forked", .warning,
            "this standby has replayed other WAL than \(target.name) has on the same timeline: stopping to reinitialize it",
            facts, .stopForked)
    }

    /// Of two members that differ, one that neither leads as the primary nor streams may be the wrong one.
    private static func hasClustersWAL(_ target: UpstreamTarget, _ theirs: UpstreamFacts, _ world: World) -> Bool {
        if target.remote != nil { return true }
        if theirs.isInRecovery == false { return target.name == world.view?.leader?.name && !world.isStandbyCluster }
        return world.peers[target.name]?.isStreaming == true
    }
}

extension HAMachine {
    mutating func noteForked(_ isForked: Bool) {
        guard world.rejoin.isForked != isForked else { return }
        world.rejoin.noteForked(isForked)
        emit(.persistForked(isForked))
    }
}
