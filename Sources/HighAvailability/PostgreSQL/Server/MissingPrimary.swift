import ClusterModel

/// A member holds the leader key, and its PostgreSQL is not what the cluster needs: the primary, or in a standby cluster a
/// running standby.
///
/// Many steps lie between the key and that state, and any of them can hang or fail again and again. Most have their own
/// reasons to give way early. This is the limit for all of them together, unless a start or a promotion is replaying WAL.
struct MissingPrimary: Hashable, Sendable {
    /// Since when it has been so; nil if it is not.
    private(set) var since: Instant?
    /// The same, including the steps that have limits of their own, and a shutdown.
    private(set) var outOfServiceSince: Instant?

    /// How often PostgreSQL has gone down since then.
    private var exits = 0

    /// - Parameter replayedAt: when a server that does not answer yet, or is being promoted, last went on with its WAL.
    mutating func note(isMissing: Bool, isOutOfService: Bool, replayedAt: Instant?, at now: Instant) {
        outOfServiceSince = isOutOfService ? outOfServiceSince ?? now : nil
        if !isOutOfService { exits = 0 }
        since = isMissing ? since ?? now : nil
        // A server that keeps exiting replays the same WAL each time.
        if let replayedAt, exits <= 2 { since = since.map { max($0, replayedAt) } }
    }

    mutating func noteExit() {
        exits += 1
    }

    static func limit(_ world: World) -> Duration {
        Standstill.limit(world) + (world.isStandbyCluster ? UnverifiedTimeline.leavingTime(world) : .zero)
    }

    static func giveWay(_ world: World) -> Verdict? {
        guard let since = world.missingPrimary.since, world.now - since >= limit(world), world.isPrimaryMissing,
            let term = world.term
        else { return nil }
        let (rule, role): (RuleCode, String) =
            world.isStandbyCluster ? ("standbyLeader.giveWay", "a running standby") : ("primary.giveWay", "the primary")
        return StepDown(world.isStandbyCluster ? .noStandbyLeader : .noPrimary).decide(
            rule, "PostgreSQL has not become \(role) within \(limit(world).milliseconds / 1000) s",
            [
                Fact("fence", term.fence), Fact("since_ms", milliseconds: world.now - since),
                Fact("job", world.job?.job.name), Fact("failure", world.jobs.lastFailure),
            ], world)
    }
}

extension HAMachine {
    /// Returns when the time without a primary begins to count, or when `MissingPrimary.giveWay` ends it.
    mutating func keepMissingPrimary() -> Instant? {
        world.missingPrimary.note(
            isMissing: world.isPrimaryMissing, isOutOfService: world.isOutOfService,
            replayedAt: world.sample == nil || !world.isStandbyCluster ? world.server.replayedAt : nil, at: world.now)
        guard let since = world.missingPrimary.since else { return world.copyStallsAt }
        return since + MissingPrimary.limit(world)
    }
}

extension World {
    /// Whether this member leads, and its PostgreSQL is not known to serve clients in that role.
    var isOutOfService: Bool { term != nil && (!isRunningPrimary && !isStandbyLeader || isShuttingDown) }

    fileprivate var isPrimaryMissing: Bool {
        guard term != nil, !isRunningPrimary, !isStandbyLeader, !isPaused, handover == nil, !isMakingCluster,
            !isolation.isStopped, !isPrimaryUnseen, !(isRecoveringFromCrash && server.mayAcknowledge)
        else { return false }
        switch job?.job {
        // These have limits of their own.
        case .start(.primary)?, .restart(.primary)?, .promote?, .prePromote?: return false
        default: return earliest(copyStallsAt) == nil
        }
    }

    /// A leader's copy or rewind takes as long as the data is large, so only the time without progress counts.
    fileprivate var copyStallsAt: Instant? {
        guard term != nil, let job else { return nil }
        switch job.job {
        case .clone, .rewind: return (job.advancedAt ?? job.since) + Standstill.least
        default: return nil
        }
    }

    /// The primary accepts connections and is not stalled, but the agent has no session: `pg_hba.conf` may not let it in, or clients
    /// may have taken all connections.
    var isPrimaryUnseen: Bool {
        guard sample == nil, server.mayAcknowledge, server.samples.failures >= 3, server.servesSince != nil,
            server.unansweredControl?.state == .inProduction, !isRecoveringFromCrash
        else { return false }
        return stall?.stopsServer(for: .zero) != true
    }
}
