import ClusterModel

/// A member holds the leader key, and its PostgreSQL is not what the cluster needs: the primary, or in a standby cluster a
/// running standby.
///
/// Many steps lie between the key and that state, and any of them can hang or fail again and again. Most have their own
/// reasons to give way early. This is the limit for all of them together.
struct MissingPrimary: Hashable, Sendable {
    /// Since when it has been so; nil if it is not.
    private(set) var since: Instant?
    /// The same, including the steps that have limits of their own, and a shutdown.
    private(set) var outOfServiceSince: Instant?

    /// The least time for all steps. `primary_start_timeout: 0` is about crash recovery only.
    static let leastPatience: Duration = .seconds(30)

    mutating func note(isMissing: Bool, isOutOfService: Bool, at now: Instant) {
        outOfServiceSince = isOutOfService ? outOfServiceSince ?? now : nil
        since = isMissing ? since ?? now : nil
    }

    static func limit(_ world: World) -> Duration {
        max(world.settings.primaryStartTimeout, leastPatience)
            + (world.isStandbyCluster ? UnverifiedTimeline.leavingTime(world) : .zero)
    }

    static func giveWay(_ world: World) -> Verdict? {
        guard let since = world.missingPrimary.since, world.now - since >= limit(world), world.isPrimaryMissing,
            let term = world.term,
            let successor = world.isStandbyCluster
                ? StandbyClusterRules.successor(world) : world.likelySuccessor
        else { return nil }
        let (rule, role): (RuleCode, String) =
            world.isStandbyCluster ? ("standbyLeader.giveWay", "a running standby") : ("primary.giveWay", "the primary")
        return Verdict(
            rule, .warning,
            "PostgreSQL has not become \(role) within \(limit(world).milliseconds / 1000) s: stepping down in favor of \(successor)",
            [
                Fact("fence", term.fence), Fact("since_ms", milliseconds: world.now - since),
                Fact("job", world.job?.job.name), Fact("failure", world.jobs.lastFailure),
            ], .stepDown("PostgreSQL has not become \(role)"))
    }
}

extension HAMachine {
    /// Returns when the time without a primary begins to count, or when `MissingPrimary.giveWay` ends it.
    mutating func keepMissingPrimary() -> Instant? {
        world.missingPrimary.note(
            isMissing: world.isPrimaryMissing, isOutOfService: world.isOutOfService, at: world.now)
        guard let since = world.missingPrimary.since else { return world.copyStallsAt }
        return since + MissingPrimary.limit(world)
    }
}

extension World {
    /// Whether this member leads, and its PostgreSQL is not known to serve clients in that role.
    var isOutOfService: Bool { term != nil && (!isRunningPrimary && !isStandbyLeader || isShuttingDown) }

    fileprivate var isPrimaryMissing: Bool {
        guard term != nil, !isRunningPrimary, !isStandbyLeader, !isPaused, handover == nil, !isMakingCluster,
            !isPrimaryUnseen
        else { return false }
        switch job?.job {
        // These have limits that an operator has chosen.
        case .start(.primary)?, .restart(.primary)?, .promote?, .prePromote?: return false
        default: return earliest(copyStallsAt) == nil
        }
    }

    /// A leader's copy or rewind takes as long as the data is large, so only the time without progress counts.
    fileprivate var copyStallsAt: Instant? {
        guard term != nil, let job else { return nil }
        switch job.job {
        case .clone, .rewind: return (job.advancedAt ?? job.since) + MissingPrimary.leastPatience
        default: return nil
        }
    }

    /// The primary has accepted connections since it started, but none of the agent's: `pg_hba.conf` may not let it in.
    var isPrimaryUnseen: Bool { server.isJustStarted && server.mayAcknowledge && server.samples.refusals >= 3 }
}
