import ClusterModel

/// A leader whose agent exits keeps the leader key while no standby has its last commits.
///
/// It goes on sending WAL within the budget of its stop, and then leaves its session open. Its next agent resumes the session,
/// and leads again with all commits. If none does before the lease expires, that is an ordinary failover.
enum LastWALRules {
    /// How long a standby may receive nothing. It reports whole messages of up to 128 kB, which take long on a slow link.
    static func patience(_ world: World) -> Duration { world.settings.ttl }

    /// When this leader stops waiting for a confirmation. WAL that it has sent may still arrive after the server has ended.
    static func end(_ world: World, _ handover: Handover, since: Instant) -> Instant {
        let time = world.isServerUp && world.isSuccessorReceiving ? patience(world) : HandoverRules.confirmingLimit
        return max(since + .seconds(1), min(handover.lastAdvance(since: since) + time, world.endOfLastWAL))
    }

    /// Ends the WAL senders, and exits once PostgreSQL is down and its final position is in the store.
    static func leave(_ world: World, _ handover: Handover, _ facts: [Fact]) -> Verdict {
        if world.isServerUp || world.job != nil {
            let intention: Intention =
                !handover.isCandidateStuck ? .giveUpCandidate : world.job == nil ? .stopServer(.immediate) : .nothing
            return Verdict("switchover.stopping", .routine, "waiting until PostgreSQL has stopped", facts, intention)
        }
        if world.store.isCommitting(.finalStatus), world.now < world.endOfWaitsAfterStop {
            return .wait(
                "stop.settle", "publishing the final WAL position before exiting", facts,
                until: world.endOfWaitsAfterStop)
        }
        return Verdict(
            "stop.keepKey", .warning,
            "exiting without releasing the leader key, because no standby has received all WAL. Start this agent again before "
                + "the lease expires, or a failover can lose commits", facts, .leave)
    }
}

extension World {
    /// Whether this leader's agent exits, and a standby could be elected without its last commits.
    var leavesWithCommits: Bool { handover?.isLeaving == true && !doCommitsWait && !isStandbyCluster }

    /// Whether a standby runs that could take a free leader key, and none has all WAL. If the server has not shut down cleanly,
    /// that is what it had written when the handover began.
    var withholdsKey: Bool {
        guard leavesWithCommits, let handover, handover.isStoppingWrites, handover.phase != .releasing else {
            return false
        }
        let standbys = peers.all.filter { peer in
            !peers.isUnreachable(peer.name) && !peer.tags.isNoFailover && peer.isInRecovery != false
                && [.running, .starting, .restarting].contains(peer.state)
        }
        func hasAll(_ peer: PeerStatus) -> Bool {
            if let theirs = timeline(of: peer), let own = dataTimeline, theirs != own { return false }
            if let control = finalControl, control.state == .shutDown {
                return hasAllWAL(peer.name, control.checkpoint)
            }
            return peer.position ?? .zero >= handover.position ?? .zero
        }
        return !standbys.isEmpty && !standbys.contains(where: hasAll)
    }

    /// Whether the lease goes on although the stop has frozen it. The server has written its shutdown checkpoint.
    var sendsLastWAL: Bool { handover?.phase.name == .confirming && withholdsKey }
}
