import ClusterModel

/// Another member leads, and PostgreSQL is down on this one: it is started as a standby, or its data is rewound or copied first.
enum RewindOrCopy {
    static func rejoin(_ world: World) -> Verdict? {
        let verdict = comeBack(world).map { UnverifiedTimeline.gate($0, world) }
        guard world.isPaused, RestartRules.wantsStart(world), case .startJob(let job)? = verdict?.intention,
            job.isDataCopy
        else { return verdict }
        // A restart starts the data that is there. During a pause it is no reason to replace it.
        let text = "this member's data has diverged from the leader's: resume the cluster, or reinitialize this member"
        return Verdict("restart.refused", .warning, text, verdict?.facts ?? [], .refuseRestart(text))
    }

    private static func comeBack(_ world: World) -> Verdict? {
        guard let view = world.view, let leader = view.leader, leader.name != world.me, let control = world.control
        else {
            return nil
        }
        if let verdict = PauseRules.staysDown(world) { return verdict }
        if let verdict = JobRules.backoff(world) { return verdict }
        guard world.guardian.isReady else { return .wait("guard.waiting", "waiting for the guard") }
        let timeline = world.timeline(of: control)
        let facts = [
            Fact("leader", leader.name), Fact("leader_timeline", world.leaderTimeline),
            Fact("timeline", timeline), Fact("state", control.state.rawValue),
            Fact("checkpoint", control.checkpoint), Fact("timeline_end", world.end(of: timeline)),
        ]
        if let why = world.rejoin.needsClone {
            return clone(world, why, facts)
        }
        if world.isTwin(on: timeline) {
            return clone(world, "another promotion used the same number as this member's timeline \(timeline)", facts)
        }
        if let verdict = waitForRecord(world, leader, facts) { return verdict }
        let wasPrimary = !control.isStandby
        guard let theirs = world.leaderTimeline else {
            if !wasPrimary { return start(world, "rejoin.start", facts) }
            return .wait("rejoin.wait", "waiting for the timeline of \(leader.name) before rejoining", facts)
        }
        if world.rejoin.divergedFrom == leader.fence {
            return diverged(world, "this member's data has diverged from the leader's", facts)
        }
        let server = world.leaderServer
        if timeline > theirs {
            // A member key, or an earlier answer, may be from before the leader's last promotion.
            let isTold = server != nil || world.isLeaderTimelineTold(since: world.server.downSince ?? world.now)
            // In a standby cluster both follow the remote cluster, and the leader only has not got so far.
            if !isTold || world.isStandbyCluster, !wasPrimary { return start(world, "rejoin.start", facts) }
            guard isTold else {
                return .wait(
                    "rejoin.wait", "waiting for the timeline of \(leader.name) before rejoining", facts,
                    until: world.earliest(world.historyDueAt))
            }
            return diverged(
                world, "the leader's timeline does not descend from this member's timeline \(timeline)", facts)
        }
        if timeline == theirs { return start(world, "rejoin.start", facts) }
        let isRewound = world.rejoin.rewoundTo == leader.fence
        if world.isOrphan(timeline), !isRewound {
            return diverged(world, "this member's timeline \(timeline) is not in the leader's history", facts)
        }
        // `max_timelines_history` may have removed the end from the store.
        guard
            let end = world.end(of: timeline) ?? server.flatMap({ _ in world.server.receiving.check.end(of: timeline) })
        else {
            if !wasPrimary && world.missedRestore == nil || isRewound { return start(world, "rejoin.start", facts) }
            // A standby would serve reads from WAL that may be abandoned, and an archive can hide that from the agent.
            let trouble = world.leaderTarget.flatMap(world.server.receiving.check.answer(of:))?.trouble
            return .wait(
                "rejoin.waitHistory", "waiting until \(leader.name) has recorded where this member's timeline ended",
                facts + (trouble.map { [Fact("trouble", $0)] } ?? []), until: world.earliest(world.historyDueAt))
        }
        if wasPrimary {
            if isRewound { return start(world, "rejoin.start", facts) }
            // The shutdown checkpoint is the last record of a clean stop. A successor that went on behind it has
            // received all of it.
            if control.state == .shutDown, control.checkpoint < end { return start(world, "rejoin.clean", facts) }
            return diverged(
                world,
                control.state == .shutDown
                    ? "the leader does not have this member's last WAL record"
                    : "this member crashed as the primary of timeline \(timeline)",
                facts)
        }
        if control.minimumRecoveryEnd > end {
            return diverged(world, "this member has replayed WAL beyond the end of timeline \(timeline)", facts)
        }
        return start(world, "rejoin.start", facts)
    }

    static func waitForRecord(_ world: World, _ leader: ClusterView.Leader, _ facts: [Fact]) -> Verdict? {
        guard world.mayBeTwin else { return nil }
        return .wait(
            "rejoin.wait",
            "waiting for the timeline of \(leader.name), because another program has promoted this member to a new timeline",
            facts, until: world.earliest(world.historyDueAt))
    }

    private static func start(_ world: World, _ rule: RuleCode, _ facts: [Fact]) -> Verdict {
        let upstream = world.wantedUpstream
        return Verdict(
            rule, .action, upstream.map { "starting as a standby of \($0.name)" } ?? "starting as a standby", facts,
            .startJob(.start(.standby(upstream))))
    }

    private static func diverged(_ world: World, _ why: String, _ facts: [Fact]) -> Verdict {
        let told = facts + [Fact("why", why)]
        guard let target = world.leaderTarget, let leader = world.view?.leader else {
            return .wait("rejoin.wait", "diverged: waiting until the leader can be reached", told)
        }
        guard let theirs = world.leaderTimeline else {
            return .wait("rejoin.wait", "diverged: waiting for the timeline of \(leader.name)", told)
        }
        if world.view?.member(leader.name)?.checkpointAfterPromote == false {
            return .wait(
                "rejoin.waitCheckpoint", "diverged: waiting for the checkpoint of \(leader.name) after its promotion",
                told + [Fact("leader_timeline", theirs)])
        }
        if world.rejoin.rewoundTo == leader.fence {
            return clone(world, "rewinding did not help: \(why)", facts)
        }
        // pg_rewind would leave hint bits of the abandoned transactions in place.
        if world.settings.usesRewind, world.missedRestore == nil {
            return Verdict(
                "rejoin.rewind", .action, "rewinding to \(leader.name): \(why)", told, .startJob(.rewind(target)))
        }
        return clone(world, why, facts)
    }

    private static func clone(_ world: World, _ why: String, _ facts: [Fact]) -> Verdict {
        let told = facts + [Fact("why", why)]
        guard let target = BootstrapRules.cloneSource(world) else {
            return .wait("rejoin.wait", "waiting until the leader's data can be copied", told)
        }
        if let verdict = BootstrapRules.copyHindrance(world, target) { return verdict }
        // An operator who orders a new copy does not need the old data. Diverged data may have writes that exist
        // nowhere else.
        let removesOld =
            world.rejoin.isOldDataUseless || world.settings.removesOldData || world.abandoningRestore != nil
        return Verdict(
            "rejoin.clone", .warning,
            "reinitializing this member from \(target.name), next to the old data directory: \(why)", told,
            .startJob(.clone(target, removesOld: removesOld)))
    }
}

extension World {
    /// The leader, if its server must be asked for its history before this member's stopped data can be judged.
    var leaderToExamine: UpstreamTarget? {
        guard !isServerUp, job == nil, !stopping.isAsked, now >= historyDueAt, let control,
            !control.isStandby || missedRestore != nil, let theirs = leaderTimeline
        else { return nil }
        let own = timeline(of: control)
        return own > theirs || own < theirs && end(of: own) == nil ? leaderTarget : nil
    }

    /// What that server has answered, if it is on the leader's timeline.
    fileprivate var leaderServer: UpstreamFacts? {
        guard case .facts(let facts)? = leaderToExamine.flatMap(server.receiving.check.answer(of:)),
            facts.systemIdentifier == systemIdentifier, facts.timeline == leaderTimeline
        else { return nil }
        return facts
    }
}
