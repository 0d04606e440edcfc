import ClusterModel

/// A standby has replayed other WAL than its leader has on the same timeline, because the leader has gone back in time.
///
/// Positions and timeline histories do not show that, and pg_rewind finds nothing to do. So the standby is stopped and
/// reinitialized, and cannot lead until then. A restart of PostgreSQL can destroy the proof, so it is recorded in `state_dir`.
enum ForkRules {
    static func stop(_ world: World, _ facts: [Fact]) -> Verdict? {
        let receiving = world.server.receiving
        guard let target = world.assignedUpstream ?? world.leaderTarget,
            case .facts(let theirs)? = receiving.check.answer(of: target) ?? receiving.startCheck?.answer(of: target),
            theirs.hasOtherWAL, hasClustersWAL(target, theirs, world)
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

extension World {
    /// The server with which a stopped standby is compared before it starts. Otherwise it could replay that server's WAL from the
    /// archive over its own pages, and then stream without a trace of the fork. Nil if no server has that authority.
    var referenceForStart: UpstreamTarget? {
        if isPaused { return nil }
        guard isStandbyCluster else { return leaderTarget.flatMap { peers.isUnreachable($0.name) ? nil : $0 } }
        // A timeline that this cluster may have created is a matter for ``StandbyClusterRules``.
        return unverifiedTimeline == nil && dataTimeline.map(lineage.isMadeHere) == false ? remoteTarget : nil
    }
}

extension HAMachine {
    /// The comparison before a start has found a fork.
    mutating func startFoundFork(_ why: String) {
        record("follow.forked", .warning, "\(why): reinitializing this member")
        noteForked(true)
        world.jobs.wait(until: .distantPast)
    }

    mutating func noteForked(_ isForked: Bool) {
        guard world.rejoin.isForked != isForked else { return }
        world.rejoin.noteForked(isForked)
        emit(.persistForked(isForked))
    }
}
