import ClusterModel

/// Another member leads, and PostgreSQL runs on this one: it follows that member, or stops if it cannot.
enum FollowRules {
    /// How long a standby must have failed to stream before its own position counts against it.
    static let divergencePatience: Duration = .seconds(3)

    static func follow(_ world: World) -> Verdict? {
        guard let view = world.view, let leader = view.leader, leader.name != world.me, world.isServerUp else {
            return nil
        }
        if world.rejoin.stopsForClone, world.rejoin.needsClone != nil {
            if let verdict = SynchronyRules.leaving(world) { return verdict }
            return Verdict(
                "reinitialize.stop", .action, "stopping PostgreSQL to reinitialize this member",
                [Fact("why", world.rejoin.needsClone)], .startJob(.stop(.fast)))
        }
        guard let sample = world.sample else { return withoutAnswer(world, leader) }
        if !sample.isInRecovery {
            if world.isPaused {
                return Verdict(
                    "pause.secondPrimary", .warning,
                    "PAUSE: leaving this primary alone, although it does not hold the leader key",
                    [Fact("leader", leader.name)])
            }
            return Verdict(
                "follow.demote", .warning, "\(leader.name) is the leader: stopping this primary immediately",
                [Fact("leader", leader.name)], .stopServer(.immediate))
        }
        let facts = [
            Fact("leader", leader.name), Fact("leader_timeline", world.leaderTimeline),
            Fact("timeline", sample.timeline), Fact("position", sample.position),
        ]
        return diverged(world, sample, leader, facts)
            .otherwise(world.isPaused ? nil : RewindOrCopy.waitForRecord(world, leader, facts))
            .otherwise(leaveFixedTimeline(world, sample, facts))
            .otherwise(upstream(world, sample, facts))
            .otherwise(leaveAbandonedTimeline(world, sample, facts))
            .otherwise(StuckStandby.restart(world, facts))
            .otherwise(RestartRules.raised(world))
            .otherwise(RestartRules.afterCrashRecovery(world))
            .otherwise(LogicalSlotRules.copy(world))
            .otherwise(following(world, sample, leader))
    }

    /// PostgreSQL runs, but accepts no connection.
    private static func withoutAnswer(_ world: World, _ leader: ClusterView.Leader) -> Verdict {
        let waiting = Verdict.wait(
            "postgres.noAnswer", "PostgreSQL is running but does not respond yet",
            until: world.earliest(world.jobs.nextAt, world.historyDueAt))
        if world.isPaused { return waiting }
        // It may never answer, because it looks for its last checkpoint in the WAL of the leader's timeline.
        if let control = world.unansweredStandby, let divergence = world.divergence(of: control) {
            // The leader of a standby cluster may only lag behind this member.
            let isCertain = !world.isStandbyCluster || world.timeline(of: control) < world.leaderTimeline ?? Timeline(0)
            if isCertain {
                return stop(
                    divergence, leader, [Fact("leader", leader.name), Fact("leader_timeline", world.leaderTimeline)])
            }
        }
        // A standby that lacks WAL which it had replayed before answers only once it has received that from the leader.
        let isKnownStandby = !world.server.mayAcknowledge && world.server.receiving.upstream != nil
        guard isKnownStandby, world.hasUniqueTimeline, let wanted = world.wantedUpstream,
            !isSame(world.server.receiving.upstream, wanted), world.now >= world.jobs.nextAt
        else { return waiting }
        return Verdict(
            "follow.upstream", .action, "following \(wanted.name)",
            [Fact("leader", leader.name), Fact("upstream", wanted.name)], .startJob(.follow(wanted)))
    }

    private static func following(_ world: World, _ sample: PostgresSample, _ leader: ClusterView.Leader) -> Verdict {
        let prefix = world.isPaused ? "PAUSE: " : ""
        // From another member it may still get an old timeline.
        if sample.receiver?.status == "streaming", world.leaderTimeline.map({ sample.timeline >= $0 }) ?? true {
            return .wait(
                "follow.streaming",
                "\(prefix)no action. I am (\(world.me)), a secondary, and following a leader (\(leader.name))",
                [Fact("leader", leader.name)])
        }
        return notStreaming(world, sample, leader.name, prefix)
    }

    /// This standby has something that the leader does not have.
    private static func diverged(
        _ world: World, _ sample: PostgresSample, _ leader: ClusterView.Leader, _ facts: [Fact]
    ) -> Verdict? {
        if world.isPaused { return nil }
        if world.isTwin(on: sample.timeline) {
            return Verdict(
                "follow.twin", .warning,
                "another promotion used the same number as this member's timeline \(sample.timeline): stopping to copy the leader's data",
                facts,
                .stopDiverged(leader.fence))
        }
        if let verdict = UnverifiedTimeline.diverged(world, leader, facts) { return verdict }
        if let verdict = ForkRules.stop(world, facts) { return verdict }
        guard let theirs = world.leaderTimeline else { return nil }
        // In a standby cluster, a standby that stays ahead of a lagging leader for this long is taken for diverged, and
        // is rewound or copied needlessly. The remote cluster is not asked whether it has that WAL.
        let isStuck = world.server.receiving.notStreamingSince.map { world.now - $0 >= divergencePatience } == true
        func isCertain(_ divergence: Divergence) -> Bool {
            switch divergence {
            case .beyond(_, let end): isStuck && world.server.receiving.proof.shows(sample, beyond: end)
            case .ahead: isStuck && sample.timeline == theirs && !isContradictedByUpstream(leader, world)
            case .laterTimeline, .otherTimeline, .otherSwitchpoint, .otherAncestors:
                sample.timeline <= theirs || isLeaderAhead(world, leader.name)
            }
        }
        let found = [world.divergence(of: sample), divergence(of: sample, fromReportOf: leader, world)]
        if let divergence = found.compactMap(\.self).first(where: isCertain) { return stop(divergence, leader, facts) }
        if isStuck, let hidden = hiddenTimeline(of: sample, leader, world) {
            return stop(.laterTimeline(hidden), leader, facts)
        }
        return world.later(world.server.receiving.notStreamingSince.map { $0 + divergencePatience })
    }

    /// After a restart, a standby that does not stream may report an earlier timeline than it has replayed. Returns the one that it
    /// has streamed from another member, if the leader's own server says that it has not reached that.
    private static func hiddenTimeline(of sample: PostgresSample, _ leader: ClusterView.Leader, _ world: World)
        -> Timeline?
    {
        guard !world.isStandbyCluster, let marker = world.lineage.marker, sample.timeline < marker.timeline,
            world.isStreamed(marker),
            case .some(let upstream?) = world.server.receiving.upstream, upstream.name == leader.name,
            case .facts(let theirs)? = world.server.receiving.check.answer(of: upstream),
            theirs.isInRecovery == false, theirs.timeline < marker.timeline
        else { return nil }
        return marker.timeline
    }

    /// A standby never has more WAL than the primary that it follows had a moment later. So it is compared with what the leader's
    /// agent has reported after the sample and after streaming has ended. A report has no history, and counts only on the same timeline.
    private static func divergence(
        of sample: PostgresSample, fromReportOf leader: ClusterView.Leader, _ world: World
    ) -> Divergence? {
        guard isLeaderAhead(world, leader.name), let since = world.server.receiving.notStreamingSince,
            let peer = world.peers.answer(of: leader.name, since: max(since, sample.takenAt)),
            // A leader that has rebooted runs as a standby until its key has expired, and may still be catching up.
            world.isStandbyCluster || peer.isInRecovery != true,
            peer.timeline == sample.timeline, let position = peer.position, let replayed = sample.replayLSN
        else { return nil }
        return Divergence(
            of: WALPath(timeline: sample.timeline, position: replayed),
            from: WALPath(timeline: sample.timeline, position: position))
    }

    private static func stop(_ divergence: Divergence, _ leader: ClusterView.Leader, _ facts: [Fact]) -> Verdict {
        Verdict(
            "follow.diverged", .warning, "\(divergence.text): stopping to rejoin", facts + divergence.facts,
            .stopDiverged(leader.fence))
    }

    /// A standby that was started to stay on its timeline needs a restart to go on with the leader's.
    private static func leaveFixedTimeline(_ world: World, _ sample: PostgresSample, _ facts: [Fact]) -> Verdict? {
        guard sample.hasFixedTimeline, !world.isPaused, let theirs = world.leaderServer,
            sample.timeline < theirs.timeline, world.divergence(of: sample) == nil
        else { return nil }
        return JobRules.backoff(world)
            ?? Verdict(
                "follow.fixedTimeline", .action,
                "restarting this standby, which was started to stay on timeline \(sample.timeline), to follow the leader's",
                facts, .startJob(.restart(.standby(world.wantedUpstream))))
    }

    /// How long a standby may get no WAL before it is taken to have chosen an abandoned timeline. PostgreSQL tries every 5 s.
    static let abandonedPatience: Duration = .seconds(12)

    /// A standby chooses a timeline as soon as it has the history file, and no query shows that. If the leader's history leaves that
    /// timeline out, PostgreSQL refuses the leader's until its next start. So one restart for each leader is enough.
    private static func leaveAbandonedTimeline(_ world: World, _ sample: PostgresSample, _ facts: [Fact]) -> Verdict? {
        let receiving = world.server.receiving
        // The receiver may stay connected at the end of the old timeline, which can end within a record.
        let isIdle = sample.receiver != nil && sample.replayWait == nil && sample.replayBacklog < 64 << 10
        guard case .leaders = world.timelineChoice, !world.isPaused, !world.settings.tags.isNoStream,
            let since = receiving.notStreamingSince, sample.isWaitingForWAL || isIdle, !sample.isReplayPaused,
            world.server.servesSince ?? world.now <= world.memory.leaderSince, world.divergence(of: sample) == nil,
            case .some(let upstream?) = receiving.upstream,
            case .facts(let theirs)? = receiving.check.answer(of: upstream),
            theirs.timeline == world.leaderTimeline, theirs.hasWAL != false
        else { return nil }
        return world.later(max(since, receiving.standsSince) + abandonedPatience)
            ?? JobRules.backoff(world)
            ?? Verdict(
                "follow.abandonedTimeline", .warning,
                "restarting this standby, which receives no WAL and may have chosen a timeline that the leader's history leaves out",
                facts, .startJob(.restart(.standby(upstream))))
    }

    /// While the leader's PostgreSQL does not answer, its agent reports the position of an old sample. So the server itself
    /// must confirm that it has less.
    private static func isContradictedByUpstream(_ leader: ClusterView.Leader, _ world: World) -> Bool {
        guard case .some(.some(let upstream)) = world.server.receiving.upstream, upstream.name == leader.name else {
            return false
        }
        let check = world.server.receiving.check
        guard case .facts(let theirs)? = check.answer(of: upstream), let asked = check.asked else { return true }
        return theirs.position >= asked.position
    }

    /// What this standby should stream from, and does not.
    private static func upstream(_ world: World, _ sample: PostgresSample, _ facts: [Fact]) -> Verdict? {
        if world.settings.tags.isNoStream, !world.isPaused,
            case .some(.some(let upstream)) = world.server.receiving.upstream
        {
            if let verdict = JobRules.backoff(world) { return verdict }
            return Verdict(
                "follow.noStream", .action, "no longer streaming from \(upstream.name), because of the tag nostream",
                facts,
                .startJob(.follow(nil)))
        }
        // A standby that was started during the pause, when there was no leader, follows the new leader.
        if !world.isPaused || world.server.receiving.upstream == .some(nil) {
            let wanted = world.wantedUpstream
            if let wanted, !isSame(world.server.receiving.upstream, wanted) {
                if let verdict = JobRules.backoff(world) { return verdict }
                return Verdict(
                    "follow.upstream", .action, "following \(wanted.name)",
                    facts + [Fact("upstream", wanted.name)], .startJob(.follow(wanted)))
            }
        }
        if !world.isPaused, let wanted = world.wantedUpstream, let change = foreignChange(world, sample, wanted) {
            if let verdict = JobRules.backoff(world) { return verdict }
            return Verdict(
                "follow.overridden", .warning,
                "following \(wanted.name): another program \(change)",
                facts + [Fact("upstream", wanted.name)], .startJob(.follow(wanted)))
        }
        guard !world.isPaused, let wanted = world.wantedUpstream else { return nil }
        return stranded(world, sample, wanted, facts)
    }

    /// Whether the leader has everything that the cluster has. That of a standby cluster may be behind its followers for as
    /// long as it does not stream from the remote cluster itself.
    private static func isLeaderAhead(_ world: World, _ leader: String) -> Bool {
        guard world.isStandbyCluster else { return true }
        guard let since = world.server.receiving.notStreamingSince, world.now - since >= divergencePatience,
            let peer = world.peers[leader]
        else { return false }
        return peer.isStreaming && peer.askedAt >= since
    }

    /// How long a standby may get nothing before a warning is logged.
    static let silentPatience: Duration = .seconds(30)

    private static func notStreaming(
        _ world: World, _ sample: PostgresSample, _ leader: String, _ prefix: String
    ) -> Verdict {
        let facts = [Fact("leader", leader)]
        let receiving = world.server.receiving
        var staleAt = receiving.notStreamingSince.map { max($0, receiving.movedAt) + silentPatience }
        if world.isPaused || world.settings.tags.isNoStream { staleAt = nil }
        let withheld = world.whyNoUpstream
        guard let staleAt, world.now >= staleAt else {
            let why = withheld.map { ": \($0)" } ?? ""
            return .wait(
                "follow.notStreaming", "\(prefix)a secondary, not yet streaming from \(leader)\(why)", facts,
                until: staleAt)
        }
        let stale = "a secondary that has received no WAL for over \(silentPatience.milliseconds / 1000) s"
        if let withheld { return Verdict("follow.stale", .warning, "\(stale): \(withheld)", facts) }
        if receiving.catchUp.blockedFor > .zero {
            return Verdict("follow.stale", .warning, "\(stale): queries have blocked its replay", facts)
        }
        var why = "; see PostgreSQL's log for the cause"
        switch receiving.upstream?.flatMap(receiving.check.answer) {
        case .facts(let theirs)?:
            why = theirs.receiverError.map { ": its WAL receiver's last error is \"\($0)\"" } ?? why
        case .silent(let trouble, _)?, .refuses(let trouble)?: why = ": \(trouble)" + why
        case nil: break
        }
        return Verdict("follow.stale", .warning, stale + why, facts)
    }

    /// How long a standby that gets no WAL waits for its archive. Without an archive, nothing can bring it.
    static let archivePatience: Duration = .seconds(30)
    static let noArchivePatience: Duration = .seconds(5)

    /// The last resort: the upstream no longer has the WAL that this standby needs, and no archive brings it.
    static func stranded(
        _ world: World, _ sample: PostgresSample, _ upstream: UpstreamTarget, _ facts: [Fact]
    ) -> Verdict? {
        guard case .facts(let theirs)? = world.server.receiving.check.answer(of: upstream), theirs.hasWAL == false,
            // An archive may have brought the WAL that the question was about.
            world.server.receiving.check.asked?.position == sample.replayLSN,
            theirs.systemIdentifier == sample.systemIdentifier, theirs.position > sample.position,
            sample.receiver?.status != "streaming", sample.isWaitingForWAL, !sample.isReplayPaused,
            !RecoveryRules.mayStillRestore(world)
        else { return nil }
        let patience = sample.hasRestoreCommand ? archivePatience : noArchivePatience
        if let later = world.later(world.server.receiving.standsSince + patience) { return later }
        let why = "\(upstream.name) no longer has the WAL that this standby needs"
        if upstream.remote == nil, let leader = world.view?.leader, leader.name != upstream.name {
            return Verdict(
                "follow.walGone", .warning, "\(why): trying \(leader.name)", facts, .avoidUpstream(upstream.name))
        }
        return Verdict(
            "follow.walGone", .warning, "\(why): reinitializing this member",
            facts + [Fact("upstream_position", theirs.position)], .copyAgain(why, isBehind: upstream.remote == nil))
    }

    /// How long a running server has to apply a new upstream.
    static let reloadPatience: Duration = .seconds(1)

    /// What `ALTER SYSTEM` or a backup tool has done to the upstream that the agent has configured; nil if nothing.
    static func foreignChange(_ world: World, _ sample: PostgresSample, _ wanted: UpstreamTarget) -> String? {
        // A standby leader may have only an archive.
        guard sample.takenAt >= world.server.receiving.upstreamSince + reloadPatience,
            wanted.remote?.servers.isEmpty != true
        else { return nil }
        if sample.isConnInfoEmpty { return "emptied primary_conninfo" }
        guard let running = sample.upstream else { return nil }
        let change = "changed primary_conninfo to \(running.host):\(running.port)"
        if let remote = wanted.remote {
            guard let server = remote.servers.first, remote.servers.count == 1 else { return nil }
            return running.host == server.host && running.port == server.port ? nil : change
        }
        guard let address = ServiceURL(wanted.connURL)?.address else { return nil }
        return running.host == address.host && running.port == address.port ?? 5432 ? nil : change
    }

    /// Whether both are the same server, in whatever term it was chosen.
    static func isSame(_ current: UpstreamTarget??, _ wanted: UpstreamTarget) -> Bool {
        guard case .some(.some(let current)) = current else { return false }
        return current.name == wanted.name && current.connURL == wanted.connURL && current.slot == wanted.slot
            && current.remote == wanted.remote && current.login == wanted.login
    }
}
