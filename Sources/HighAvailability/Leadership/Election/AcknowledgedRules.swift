import ClusterModel

/// Data that has gone back in time, by a restore or a snapshot, neither leads nor votes in the synchronous modes.
///
/// The key `sync` only names members. So each member compares its WAL with the ``AcknowledgedPosition`` that the last leader
/// has published. An operator who orders a failover accepts the loss, and the acquisition lowers the position. Therefore the
/// holder of the leader key is never below it.
enum AcknowledgedRules {
    /// How long a standby that has just started may read its own WAL before a warning is logged.
    private static let readingPatience: Duration = .seconds(10)

    /// Why the running server may not lead; nil if it may.
    static func refusal(_ world: World) -> Verdict? {
        guard let facts = shortfall(world), let sample = world.sample, !world.isOrderedToLead else { return nil }
        let began = world.election.began ?? .distantPast
        let isStillReading = !sample.hasReadOwnWAL && world.now - began < readingPatience
        if sample.takenAt < began || isStillReading {
            return .wait(
                "race.measuring", "waiting for this member's current WAL position", facts,
                until: world.earliest(began + readingPatience))
        }
        guard sample.hasReadOwnWAL else {
            return Verdict(
                "race.lacksCommits", .warning,
                "not taking part in the election yet: PostgreSQL has not replayed its WAL up to the acknowledged commits. If "
                    + "recovery_min_apply_delay or a paused replay is the cause, run "
                    + "`matriarch failover --candidate \(world.me)`", facts)
        }
        return Verdict(
            "race.lacksCommits", .warning,
            "not taking part in the election: this member lacks WAL that the last leader had acknowledged, or that this member had "
                + "confirmed itself. Start a member that has it; to accept the loss, run "
                + "`matriarch failover --candidate \(world.me)`", facts)
    }

    /// The data has turned out to be older after this member had taken the leader key.
    static func giveUp(_ world: World, _ term: Term) -> Verdict? {
        guard world.isLeaderKeyOurs, let facts = shortfall(world), let sample = world.sample,
            // The new timeline is this member's own work.
            sample.isInRecovery || sample.timeline <= world.acknowledged?.timeline ?? sample.timeline
        else { return nil }
        if !sample.hasReadOwnWAL, world.now - term.since < readingPatience {
            return .wait(
                "race.measuring", "waiting for this member's current WAL position", facts,
                until: term.since + readingPatience)
        }
        return Verdict(
            "primary.lacksCommits", .warning,
            "releasing the leader key: this member lacks WAL that was acknowledged, as after a restore from a backup",
            [Fact("fence", term.fence)] + facts, .endTerm(.immediate, reason: "the data lacks acknowledged commits"))
    }

    /// Whether a former primary that is down may start as the primary. Otherwise it starts as a standby, which reports how far
    /// its WAL goes before it accepts any write.
    static func mayStartAsPrimary(_ world: World, _ control: ControlData) -> Bool {
        guard let acknowledged = world.acknowledged, world.timeline(of: control) <= acknowledged.timeline else {
            return true
        }
        let needed = acknowledged.toLead(world.me)
        if control.checkpoint >= needed { return true }
        if control.state == .shutDown { return false }
        // After a crash, pg_control does not tell where the WAL ends. In a pause, only an operator starts a server
        // that this agent has not seen.
        return world.confirmations.reached.map { $0 >= needed } ?? world.isPaused
    }

    /// The facts, if the running server has less than it needs to lead.
    private static func shortfall(_ world: World) -> [Fact]? {
        guard let acknowledged = world.acknowledged, world.isServerUp, let sample = world.sample,
            !world.has(acknowledged.toLead(world.me), of: acknowledged)
        else { return nil }
        return [
            Fact("position", sample.position), Fact("timeline", sample.timeline),
            Fact("acknowledged", acknowledged.position), Fact("confirmed", acknowledged.toVote(world.me)),
            Fact("acknowledged_timeline", acknowledged.timeline),
        ]
    }

    /// The record with which this member's term begins.
    static func afterElection(_ world: World) -> AcknowledgedPosition? {
        guard var acknowledged = world.acknowledged else { return nil }
        guard world.isOrderedToLead else { return acknowledged }
        guard let sample = world.sample, world.isServerUp else { return nil }
        guard shortfall(world) != nil else { return acknowledged }
        acknowledged.timeline = sample.timeline
        acknowledged.position = sample.isInRecovery ? sample.replayLSN ?? .zero : sample.position
        acknowledged.confirmed = [:]
        return acknowledged
    }
}

extension PeerStatus {
    /// Whether the member has the WAL up to this position, as far as its report tells.
    func reaches(_ needed: LSN, on timeline: Timeline) -> Bool {
        let isOnLaterTimeline = (self.timeline ?? timeline) > timeline
        return isOnLaterTimeline || (position ?? .zero) >= needed
    }
}

extension World {
    /// What the next leader must have; nil in asynchronous mode, and after a leader that does not publish it.
    var acknowledged: AcknowledgedPosition? {
        guard let view, !syncInForce.isEmpty else { return nil }
        var known = view.status?.acknowledged
        // A store that has gone back must not lower the position that this member has seen there.
        if let loss = rollback.loss, view.statusVersion == loss.found.statusVersion,
            let before = loss.before.status?.acknowledged,
            known.map({ ($0.timeline, $0.position) < (before.timeline, before.position) }) ?? true
        {
            known = before
        }
        // pg_upgrade creates another cluster, with timelines and positions of its own.
        return known?.systemIdentifier == systemIdentifier ?? view.systemIdentifier ? known : nil
    }

    /// The acknowledged position, including the confirmations that this leader has seen since it last published it.
    var acknowledgedNow: AcknowledgedPosition? {
        guard !syncInForce.isEmpty else { return nil }
        return confirmations.record(after: acknowledged, syncInForce, system: systemIdentifier)
    }

    /// Whether this member's server has lost WAL that it had confirmed.
    var hasLostConfirmedWAL: Bool {
        guard let acknowledged else { return false }
        return acknowledged.toVote(me) > .zero && !has(acknowledged.toVote(me), of: acknowledged)
    }

    /// Whether the running server is on a later timeline than the acknowledged commits, and the cluster has not created it.
    var isOnUnknownTimeline: Bool {
        guard let acknowledged, let view, let timeline = sample?.timeline else { return false }
        return timeline > max(acknowledged.timeline, view.currentTimeline ?? acknowledged.timeline)
            && view.promotions.records[timeline] == nil
    }

    /// Whether the running server has the WAL up to a position on the timeline of the acknowledged commits.
    fileprivate func has(_ needed: LSN, of acknowledged: AcknowledgedPosition) -> Bool {
        guard let sample else { return false }
        guard sample.timeline > acknowledged.timeline else {
            return reachedTimeline(sample) >= acknowledged.timeline && sample.position >= needed
        }
        // The leader that created our timeline was elected by these rules. A promotion in a pause is an operator's order.
        if !isOnUnknownTimeline || isPaused && isRunningPrimary { return true }
        guard let history = server.timelineFile.history, history.currentTimeline == sample.timeline else {
            return false
        }
        return history.rows.contains { $0.timeline == acknowledged.timeline && $0.switchLSN >= needed }
    }
}
