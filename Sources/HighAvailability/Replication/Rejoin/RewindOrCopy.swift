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
            Fact("checkpoint", control.checkpoint),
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
        if world.rejoin.hasDiverged(from: leader.fence, on: theirs) {
            return diverged(world, "this member's data has diverged from the leader's", facts)
        }
        // In a standby cluster both follow the remote cluster, and the leader only has not got so far.
        let isLeaderBehind = timeline > theirs && world.isStandbyCluster && !wasPrimary
        if timeline == theirs || isLeaderBehind {
            return start(world, "rejoin.start", facts)
        }
        return compare(world, control, with: leader, isBehind: timeline < theirs, facts)
    }

    /// The data is on another timeline than the leader's.
    private static func compare(
        _ world: World, _ control: ControlData, with leader: ClusterView.Leader, isBehind: Bool, _ facts: [Fact]
    ) -> Verdict {
        // pg_rewind leaves the control file as it is if it finds nothing to do.
        let isRewound = world.rejoin.rewoundTo == leader.fence && isBehind
        guard world.leaderServer != nil else {
            let trouble = world.leaderServerTrouble
            // A standby is judged again while it runs. Other data would serve reads from WAL that may be abandoned.
            let isOrdinaryStandby = control.isStandby && world.missedRestore == nil
            if trouble != nil, isOrdinaryStandby || isRewound {
                return start(world, "rejoin.start", facts)
            }
            if let trouble, world.leaderHistory.keepsFailing {
                return Verdict(
                    "rejoin.noHistory", .warning,
                    "cannot rejoin without the timeline history of \(leader.name): \(trouble)", facts)
            }
            return .wait(
                "rejoin.waitHistory", "waiting for the timeline history of \(leader.name) before rejoining",
                facts + (trouble.map { [Fact("trouble", $0)] } ?? []))
        }
        guard let divergence = world.divergence(of: control) else {
            return start(world, control.isStandby ? "rejoin.start" : "rejoin.clean", facts)
        }
        var why = divergence.text
        switch divergence {
        case .beyond where control.isStandby: break
        case _ where isRewound: return start(world, "rejoin.start", facts)
        case .beyond where control.state == .shutDown: why = "the leader does not have this member's last WAL record"
        case .beyond(let timeline, _): why = "this member crashed as the primary of timeline \(timeline)"
        case .laterTimeline, .otherTimeline, .otherSwitchpoint, .otherAncestors, .ahead: break
        }
        return diverged(world, why, facts + divergence.facts)
    }

    static func waitForRecord(_ world: World, _ leader: ClusterView.Leader, _ facts: [Fact]) -> Verdict? {
        guard world.mayBeTwin else { return nil }
        return .wait(
            "rejoin.wait",
            "waiting for the timeline of \(leader.name), because another program has promoted this member to a new timeline",
            facts, until: world.earliest(world.historyDueAt))
    }

    private static func start(_ world: World, _ rule: RuleCode, _ facts: [Fact]) -> Verdict {
        // After a crash, `pg_control` may not show a timeline from a promotion by hand that this standby has just
        // followed. In a standby cluster it can then connect to the remote timeline with that number, and is copied a
        // few seconds later. Starting every crashed standby without its upstream would delay them all.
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
        // On PostgreSQL 15, pg_rewind finds nothing to do until a rewound standby leader has made a restartpoint on its
        // new timeline. The agent neither requests nor awaits that, so such a leader's diverged standbys often end up
        // here.
        if world.rejoin.rewoundTo == leader.fence {
            return clone(world, "rewinding did not help: \(why)", facts)
        }
        // pg_rewind would leave hint bits of the abandoned transactions in place.
        if world.settings.usesRewind, world.missedRestore == nil {
            if let verdict = RewindTurn.wait(world, told) { return verdict }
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
