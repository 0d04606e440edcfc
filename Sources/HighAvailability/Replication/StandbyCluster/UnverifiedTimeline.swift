import ClusterModel

/// A member of a standby cluster is on a timeline that may not be the remote cluster's.
///
/// A standby that is promoted by hand takes the next timeline number, and the standbys attached to it follow it there within
/// milliseconds. The remote cluster takes the same number at its next failover. So a timeline counts as the remote cluster's
/// only once it was seen to come from there (`HAMachine.noteLineage`). Until then:
///
/// - a standby whose stream ends leaves its upstream, which may come back with other data;
/// - it gets an upstream again only after their histories were compared;
/// - its own data is replaced only after the standbys attached to it have had the time to leave.
enum UnverifiedTimeline {
    /// How long a standby has to connect to an upstream that was found to fit. By then that upstream has been asked again.
    static let connectionTime = HAMachine.streamPatience + .seconds(1)

    /// How long the comparison waits for this member's own PostgreSQL, and for its history file.
    static let patience: Duration = .seconds(10)

    /// How long the other members take to notice that this server is down, and to leave it.
    static func leavingTime(_ world: World) -> Duration { world.settings.loopWait + connectionTime + .seconds(1) }

    /// PostgreSQL connects again by itself, so this cannot wait for the store or for a leader.
    static func upstream(_ world: World) -> Verdict? {
        guard let timeline = world.unverifiedTimeline, world.isServerUp, !world.server.mayAcknowledge, !world.isPaused
        else { return nil }
        if let later = world.later(world.jobs.nextAt) { return later }
        let current = world.server.receiving.upstream
        let facts = [Fact("timeline", timeline)]
        guard world.sample != nil else {
            // After a rewind, PostgreSQL answers only once it has received WAL.
            guard current == .some(nil), world.lineage.origin(of: timeline) != .byHand,
                let since = world.server.samples.silentSince, let target = world.assignedUpstream
            else { return nil }
            if let later = world.later(since + patience) { return later }
            return Verdict(
                "follow.upstream", .action, "following \(target.name)", facts + [Fact("upstream", target.name)],
                .startJob(.follow(target)))
        }
        switch current {
        case .some(nil): return world.later(world.endOfHistoryWait)
        case .some(let target?):
            if world.mayFollow(target) { return world.later(world.endOfConnectionTime, world.endOfHistoryWait) }
        case nil: if world.sample?.receiver?.status == "streaming" { return nil }
        }
        return Verdict(
            "follow.unverified", .action,
            "disconnecting from the upstream until timeline \(timeline) is known to be the remote cluster's", facts,
            .startJob(.follow(nil)))
    }

    /// A follower's data does not fit that of a leader which streams from the remote cluster.
    static func diverged(_ world: World, _ leader: ClusterView.Leader, _ facts: [Fact]) -> Verdict? {
        guard world.unverifiedTimeline != nil, world.peers[leader.name]?.isStreaming == true,
            let target = world.assignedUpstream
        else { return nil }
        switch StandbyClusterRules.relation(world, target) {
        case .diverged(let why)?:
            return Verdict(
                "follow.diverged", .warning, "stopping PostgreSQL to rejoin \(target.name): \(why)", facts,
                .stopDiverged(leader.fence))
        case .twin(let why)?:
            return Verdict(
                "follow.twin", .warning, "stopping PostgreSQL to reinitialize this member: \(why)", facts,
                .copyAgain(why, isBehind: false))
        case .fits?, nil: return nil
        }
    }

    /// Replaces a verdict that would rewind or copy the data too early.
    static func gate(_ verdict: Verdict, _ world: World) -> Verdict {
        switch verdict.intention {
        case .startJob(let job) where job.isDataCopy: break
        // The turn is given up by a member that waits for anything else.
        case .seekRewindTurn: break
        default: return verdict
        }
        guard let timeline = world.unverifiedTimeline,
            let since = world.server.downSince, world.now - since < leavingTime(world)
        else { return verdict }
        return .wait(
            "rejoin.wait", "waiting until standbys that may have received timeline \(timeline) have disconnected",
            [Fact("timeline", timeline)], until: since + leavingTime(world))
    }
}

extension World {
    /// The timeline of our data, if this is a standby cluster and nothing shows that an agent or the remote cluster created
    /// it. A remote cluster that is only an archive cannot be asked, so nothing is verified then.
    var unverifiedTimeline: Timeline? {
        guard settings.standbyCluster?.servers.isEmpty == false, remoteTarget != nil, let timeline = dataTimeline,
            !lineage.isVerified(timeline)
        else { return nil }
        return timeline
    }

    /// Whether this standby was told to stream from the remote cluster.
    var followsRemote: Bool { server.receiving.upstream.flatMap { $0?.remote } != nil }

    fileprivate var endOfConnectionTime: Instant { server.receiving.upstreamSince + UnverifiedTimeline.connectionTime }
    fileprivate var endOfHistoryWait: Instant? {
        server.receiving.notStreamingSince.map { $0 + UnverifiedTimeline.patience }
    }

    /// Whether this member has its timeline from the remote cluster, and the leader may have been promoted by hand to the same
    /// number. Its member key shows a primary until the store has the record of that. A missing report alone is no such sign.
    var mayBeLedByTwin: Bool {
        guard let timeline = remoteTimeline, isLedByOther, let name = view?.leader?.name else { return false }
        // The leader's REST API may be unreachable.
        // Both timelines can have the same history, so only the leader's word counts. Patroni, or a leader that has
        // lost `state_dir`, gives it only once it streams from the remote cluster. Until then this standby has no
        // upstream.
        if view?.member(name)?.remoteTimeline == timeline { return false }
        let isPrimary = [peers[name]?.role, view?.member(name)?.role].contains(.primary)
        return (isPrimary && leaderTimeline == timeline || isDisowned(timeline)) && !hasFromRemote(timeline, name)
    }

    /// Whether PostgreSQL may have this upstream, as far as our timeline is concerned.
    func mayFollow(_ target: UpstreamTarget) -> Bool {
        guard let timeline = unverifiedTimeline else { return !mayBeLedByTwin }
        // The followers take what their leader streams for the remote cluster's.
        if term != nil, target.remote == nil { return false }
        guard let sample, lineage.origin(of: timeline) != .byHand else { return false }
        let receiving = server.receiving
        // An agent that has started in a pause has not chosen the upstream, and keeps the one that works.
        // In a pause, a standby whose agent has missed where its timeline came from can stay without an upstream until
        // the resume. A paused agent would not disconnect it if the leader turned out to have another timeline with
        // that number.
        if isPaused, receiving.upstream == nil, sample.receiver?.status == "streaming" { return true }
        if FollowRules.isSame(receiving.upstream, target),
            target.remote != nil || sample.receiver?.status == "streaming"
                || now < endOfConnectionTime
        {
            return true
        }
        switch receiving.check.answer(of: target) {
        case nil, .silent?: return false
        // It may allow streaming all the same.
        case .refuses?: return true
        case .facts(let theirs)?:
            // PostgreSQL itself refuses another cluster's WAL.
            if theirs.systemIdentifier != systemIdentifier { return true }
            let isRead =
                server.timelineFile.history?.currentTimeline == timeline
                || endOfHistoryWait.map { now >= $0 } == true
            // A member that is behind us may get the other timeline with our number next.
            return isRead && receiving.check.asked?.timeline == timeline
                && (target.remote != nil || theirs.timeline >= timeline)
                && StandbyClusterRules.relation(self, target) == .fits
        }
    }
}
