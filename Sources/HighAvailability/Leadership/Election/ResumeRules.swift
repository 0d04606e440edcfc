import ClusterModel

/// A primary that was shut down cleanly goes on as the primary, if a recovery and a promotion would lose something.
///
/// A recovery would empty its unlogged tables. And a standby that is promoted instead would lack what an operator has done in
/// single-user mode. The data is fit because its last checkpoint is the end of its WAL, and no member is known to have more.
///
/// This is the exception, because it continues a timeline. If the hosts and the store were reverted to a snapshot, that has been
/// done before, and only the archive shows it. Standbys would replay the abandoned WAL, which has the same file names.
enum ResumeRules {
    /// How long the other members leave a free leader key to such a member, as long as it reports that it wants it.
    static let headStart = DirectStartCheck.limit + .seconds(5)
    /// The shutdown checkpoint with a page header in its middle is shorter than this.
    private static let longestCheckpoint: UInt64 = 256

    /// Whether this member claims a free leader key, unless its check fails or another one reports later WAL.
    static func wantsToResume(_ world: World) -> Bool {
        guard let control = world.control, control.state == .shutDown, let view = world.view else { return false }
        if world.directStartCheck?.hasFailed(at: world.now) == true { return false }
        return isWilling(world) && hasLedLast(control, world, view) && hasAllPublishedWAL(control, world, view)
            && world.ownObjections.allSatisfy { $0 == .noPosition || $0.isPreference }
    }

    /// What this member reports to the others. However it starts, it may have commits and logical slots that only it has, so
    /// they wait until it leads or reports its position. It also holds during a pause, so that they know it when the pause ends.
    static func asksForHeadStart(_ world: World) -> Bool {
        guard let control = world.control ?? world.server.controlBeforeStart, control.state == .shutDown,
            let view = world.view, control.timeline >= view.currentTimeline ?? control.timeline
        else { return false }
        return isWilling(world) && !world.settings.tags.isNoFailover && world.rejoin.needsClone == nil
    }

    /// Nil once it is known whether this stopped primary continues its timeline.
    static func checking(_ world: World, _ control: ControlData) -> Verdict? {
        let facts = [Fact("timeline", control.timeline), Fact("checkpoint", control.checkpoint)]
        let text = "checking whether this primary, which was shut down cleanly, has to continue its timeline"
        guard let check = world.directStartCheck else {
            return Verdict("race.checkResume", .routine, text, facts, .elect(.checkDirectStart(control)))
        }
        guard check.isPassed == nil, world.now < check.deadline else { return nil }
        return .wait("race.checkResume", text, facts, until: check.deadline)
    }

    /// Nil if this member takes part in the election as a standby instead.
    static func claim(_ world: World, _ control: ControlData) -> Verdict? {
        guard wantsToResume(world), let vacancy = world.election.vacancy else { return nil }
        if let verdict = checking(world, control) { return verdict }
        let facts = [Fact("timeline", control.timeline), Fact("checkpoint", control.checkpoint)]
        let reachable = world.otherMembers.filter { $0.apiURL != nil && !world.peers.isUnreachable($0.name) }
        let answerBy = vacancy.askedAt + ElectionRules.answerWait
        if world.now < answerBy,
            reachable.contains(where: { world.peers.answer(of: $0.name, since: vacancy.askedAt) == nil })
        {
            return .wait("race.asking", "waiting for the other members' WAL positions", facts, until: answerBy)
        }
        if world.peers.all.contains(where: { isBeyond(control, $0, world) }) { return nil }
        // A standby that is starting may have more, and was started without a comparison with this member.
        let startedBy = vacancy.since + DirectStartCheck.limit
        let answers = reachable.compactMap { world.peers[$0.name] }.filter { $0.state != .startFailed }
        if world.now < startedBy, answers.contains(where: { $0.timeline == control.timeline && $0.position == nil }) {
            return Verdict.wait("race.asking", "waiting for the other members' WAL positions", facts, until: startedBy)
                .askingAgain(world)
        }
        return Claim(.primary, settling: world.dueRequest).authorize(
            Verdict(
                "race.resume", .action,
                "taking the leader key, because this primary was shut down cleanly and no member has later WAL", facts),
            world
        ).afterAskingEveryone(world)
    }

    /// A standby waits for a member that reports this.
    static func awaitedMember(_ world: World) -> String? {
        guard world.dueRequest?.candidate != world.me else { return nil }
        return world.peers.all.filter { $0.resumes && !world.peers.isUnreachable($0.name) }.map(\.name).min()
    }

    /// A member that has given way, or that cannot start, must not take the key back from its successor.
    private static func isWilling(_ world: World) -> Bool {
        !world.server.wasStoppedByAgent && !world.server.isDemoted && world.jobs.failedState == nil
            && !world.stopping.isAsked && world.obstacles.isEmpty && world.store.facts != nil
            && world.store.trouble == nil && !world.isLedByOther && !world.isStandbyCluster
            && world.dueRequest.map { $0.candidate == world.me } ?? true
    }

    /// The control file is no proof: a standby's looks the same after pg_resetwal or single-user mode. Either this agent has seen
    /// its primary lead last, or the last leader has published this very shutdown as the end of its WAL.
    private static func hasLedLast(_ control: ControlData, _ world: World, _ view: ClusterView) -> Bool {
        if let holder = world.memory.lastHolder {
            if holder.name != world.me { return false }
            if world.server.hasRunAsPrimary { return true }
        }
        return view.status?.optime == control.lastRecordBeforeSwitch ?? control.checkpoint
    }

    private static func hasAllPublishedWAL(_ control: ControlData, _ world: World, _ view: ClusterView) -> Bool {
        guard view.systemIdentifier == control.systemIdentifier, let published = view.status?.optime,
            world.rollback.loss == nil
        else { return false }
        // A promotion that was only announced may have created its timeline too.
        let timelines = Array(view.promotions.records.keys) + [view.currentTimeline ?? control.timeline]
        return timelines.allSatisfy { $0 <= control.timeline } && !isAfter(control, published)
            && world.syncInForce.leader ?? world.me == world.me && AcknowledgedRules.mayStartAsPrimary(world, control)
    }

    private static func isBeyond(_ control: ControlData, _ peer: PeerStatus, _ world: World) -> Bool {
        peer.mayBeRunningPrimary || world.timeline(of: peer).map { $0 > control.timeline } == true
            || peer.timeline == control.timeline && peer.position.map { isAfter(control, $0) } == true
    }

    static func isAfter(_ control: ControlData, _ position: LSN) -> Bool {
        position.bytes(aheadOf: control.checkpoint) > longestCheckpoint
    }
}
