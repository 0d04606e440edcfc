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
            let term = world.term,
            let successor = world.isStandbyCluster
                ? StandbyClusterRules.successor(world) : world.likelySuccessor ?? world.stoppedSuccessor
        else { return nil }
        let (rule, role): (RuleCode, String) =
            world.isStandbyCluster ? ("standbyLeader.giveWay", "a running standby") : ("primary.giveWay", "the primary")
        return Verdict(
            rule, .warning,
            "PostgreSQL has not become \(role) within \(limit(world).milliseconds / 1000) s: stepping down in favor of \(successor)",
            [
                Fact("fence", term.fence), Fact("since_ms", milliseconds: world.now - since),
                Fact("job", world.job?.job.name), Fact("failure", world.jobs.lastFailure),
            ], .abandonTerm("PostgreSQL has not become \(role)"))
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

    /// A former primary does not start while this member holds the leader key. It may win the election if this member's standby
    /// does not come up. One on an older timeline would discard all commits since. A stopped standby may lack commits too, so
    /// only the timeline's primary counts if the store names it.
    fileprivate var stoppedSuccessor: String? {
        guard isServerUp ? sample == nil : control?.isStandby == true, !server.mayAcknowledge,
            view?.promotions.restore?.isOpen != true
        else { return nil }
        // After a crash, `pg_control` may not show a timeline that this standby has streamed.
        let streamed = lineage.marker.flatMap { isStreamed($0) ? $0.timeline : nil }
        let timeline = [view?.currentTimeline, dataTimeline, streamed].compactMap(\.self).max() ?? Timeline(1)
        let primary = view?.promotions.records[timeline].map { presentName(of: $0.leader) }
        return peers.all.filter { peer in
            [.stopped, .crashed].contains(peer.state) && peer.timeline ?? Timeline(0) >= timeline
                && (primary == nil || primary == peer.name)
                // These objections come from a stopped server, which reports no position.
                && objections(to: peer).allSatisfy {
                    $0.isPreference || [.notStandby, .noPosition, .lacksCommits].contains($0)
                }
        }.map(\.name).min()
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
