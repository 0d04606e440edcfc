import ClusterModel

/// How the leader advances a rolling restart.
///
/// A step is over when its member runs another server and all members are healthy. Only then does the next one begin.
enum RollingRestartRules {
    /// How often the leader reads the members' keys and asks the members, while a rolling restart runs.
    static let pollInterval: Duration = .milliseconds(500)
    /// How long after its time a rolling restart may still begin or continue, for example after a period without a leader.
    static let longestDelay: Duration = .seconds(300)
    /// The replication lag up to which a standby counts as caught up.
    static let tolerableLag: UInt64 = 16 << 20

    static func next(_ world: World, _ now: LeaderRecord.Leading) -> LeaderRecord.Plan {
        guard let record = now.view.rollingRestart, record.isActive, world.handover == nil else { return .upToDate }
        if record.state == .waiting, world.wall < record.since { return .later(world.instant(of: record.since)) }
        // The store does not notify about the members' keys.
        guard world.now - now.view.requestedAt < pollInterval * 4 else { return .upToDate }
        let own = world.describedMember
        let plan = RollingRestartPlan(
            record, members: now.view.members.map { $0.name == world.me ? own : $0 },
            missing: now.view.missingMembers.map(\.name), leader: own,
            configuration: now.view.configuration ?? JSONObject())
        guard let (next, why) = change(of: plan, world, now) else { return .upToDate }
        var change = ClusterChange(
            if: world.leaderIsOurs(now.term.fence) + [.rollingRestartVersion(now.view.rollingRestartVersion)],
            [.putRollingRestart(next)])
        if next.state == .running, next.current?.kind == .switchover {
            // In the same transaction, so that no leader asks for it twice.
            let request = FailoverRequest(leader: world.me, candidate: candidate(world))
            change.add(.putFailover(request), if: .failoverVersion(now.view.failoverVersion))
        }
        return .write(change, because: why)
    }

    private typealias Change = (record: RollingRestartRecord, why: Verdict)

    /// The next state of the record; nil while it has to wait.
    private static func change(of plan: RollingRestartPlan, _ world: World, _ now: LeaderRecord.Leading) -> Change? {
        let record = plan.record
        func stop(_ why: String) -> Change {
            (
                record.stopped(why, at: world.wall),
                Verdict("rolling.stopped", .warning, "the rolling restart has stopped: \(why)")
            )
        }
        func wait(_ member: String, _ text: String) -> Change? {
            guard world.wall >= record.deadline else { return nil }
            return stop("after \(record.request.timeout.milliseconds / 1000) s, \(member) \(text); \(remedy(member))")
        }
        if world.wall - record.deadline > longestDelay {
            return stop("no leader could carry it out in time; check `matriarch list`, and run the command again")
        }
        if let why = RollingRestartPlan.refusal(of: plan.members, now.view.configuration ?? JSONObject()) {
            return stop(why)
        }
        if let why = ClusterOperation.rollingRestart.obstacle(among: world.operations) {
            return stop("\(why); run the command again when that has ended")
        }
        guard let step = record.current else {
            if let (member, text) = trouble(plan, world, now) { return wait(member, text) }
            if let why = plan.refusal { return stop(why) }
            if plan.steps.first?.kind == .switchover, let why = lackOfCandidate(world) {
                return wait(world.me, "has no standby that can take over (\(why))")
            }
            return begin(plan, world, now, stop: stop)
        }
        let member = step.member == world.me ? world.describedMember : now.view.member(step.member)
        if let failure = member?.startFailure { return stop("\(step.member) \(failure); \(remedy(step.member))") }
        // If the leader has changed meanwhile, the step no longer fits, and the plan decides again.
        if member?.serverStart == step.server, (step.member == world.me) == (step.kind != .standby) {
            if step.kind == .switchover, now.view.failover == nil {
                let why = world.requests.refusal ?? "the request was removed"
                return stop("the switchover failed: \(why); correct that, and run the command again")
            }
            if record.isDue { return wait(step.member, "has not restarted") }
            if let (member, text) = trouble(plan, world, now) { return wait(member, text) }
            if world.commitsMayWait(for: step.member, now) {
                return wait(step.member, "is still a synchronous standby")
            }
            var due = record
            due.isDue = true
            return (due, Verdict("rolling.due", .routine, "rolling restart: commits do not wait for \(step.member)"))
        }
        if let (member, text) = trouble(plan, world, now) { return wait(member, text) }
        var finished = record
        // A standby that was promoted before its turn has not restarted.
        if step.kind != .standby || member?.serverStart != step.server { finished.finished.append(step) }
        finished.current = nil
        finished.isDue = false
        finished.changedAt = world.wall
        return (finished, Verdict("rolling.healthy", .action, "rolling restart: \(step.member) is healthy"))
    }

    /// The cluster is healthy, so the next step begins.
    private static func begin(
        _ plan: RollingRestartPlan, _ world: World, _ now: LeaderRecord.Leading, stop: (String) -> Change
    ) -> Change {
        let steps = plan.steps
        if now.view.failover != nil, steps.contains(where: { $0.kind == .switchover }) {
            return stop("another switchover is requested; run `matriarch flush switchover`, and then the command again")
        }
        var record = plan.record
        record.changedAt = world.wall
        guard let step = steps.first else {
            record.state = .done
            return (record, Verdict("rolling.done", .action, "the rolling restart is complete"))
        }
        record.state = .running
        record.current = step
        record.isDue = step.kind != .standby || !world.isSynchronous
        let what = step.kind == .switchover ? "switching over from" : "restarting"
        return (
            record,
            Verdict(
                "rolling.step", .action, "rolling restart: \(what) \(step.member)",
                [Fact("left", steps.dropFirst().map(\.member))])
        )
    }

    /// The best candidate. The request specifies it, because another standby that confirms the last WAL sooner would otherwise
    /// be promoted without having prepared, while clients wait.
    private static func candidate(_ world: World) -> String? {
        CandidateChoice.notice(world, among: CandidateChoice.candidatesNow(world).fit)?.candidate
    }

    /// Why a switchover would be refused now. After a restart, a standby may first have to complete its copies of logical slots.
    private static func lackOfCandidate(_ world: World) -> String? {
        let (fit, refused) = CandidateChoice.candidatesNow(world)
        return fit.isEmpty ? refused.map { "\($0.name): \($0.objection.text)" }.joined(separator: "; ") : nil
    }

    /// The first member that is not healthy, by its key or by what only the leader knows.
    private static func trouble(_ plan: RollingRestartPlan, _ world: World, _ now: LeaderRecord.Leading)
        -> (member: String, text: String)?
    {
        if let trouble = plan.trouble { return trouble }
        for member in plan.members where member.name != world.me {
            guard let peer = world.peers[member.name], !world.peers.isUnreachable(member.name) else {
                return (member.name, "does not respond")
            }
            if peer.isStalled { return (member.name, "is stalled") }
            if member.tags.isNoStream || plan.needsRestartToStream(member) { continue }
            if !peer.isStreaming { return (member.name, "does not stream WAL") }
            // A standby that is never promoted may replay with a delay on purpose.
            let backlog = member.tags.isNoFailover ? 0 : peer.replayBacklog
            if max(world.lag(of: member.name), backlog) > tolerableLag { return (member.name, "has not caught up") }
            // It has to be able to take the place of the next synchronous standby.
            if world.isSynchronous, member.canBeSynchronous, !now.sample.streams(to: member.name) {
                return (member.name, "does not stream WAL from the primary")
            }
        }
        return world.isSynchronySettled(now) ? nil : (world.me, "is still changing its synchronous standbys")
    }

    private static func remedy(_ member: String) -> String {
        "see `matriarch explain \(member)` and the logs on its host, correct the cause, and run the command again"
    }
}

extension RollingRestartRecord {
    /// When the present state or step began, or will begin.
    var since: WallTime { state == .waiting ? request.scheduledAt ?? changedAt : changedAt }
    var deadline: WallTime { since + request.timeout }

    func stopped(_ why: String, at time: WallTime) -> RollingRestartRecord {
        var record = self
        record.state = .stopped
        record.reason = why
        record.changedAt = time
        return record
    }
}

extension PostgresSample {
    fileprivate func streams(to member: String) -> Bool {
        senders.contains { $0.state == "streaming" && isLogin($0.applicationName, of: member) }
    }
}

private func isLogin(_ login: String, of member: String) -> Bool {
    StandbyLogin.memberName(SynchronousNames.fold(login)) == SynchronousNames.fold(member)
}

extension World {
    fileprivate func isSynchronySettled(_ now: LeaderRecord.Leading) -> Bool {
        !isSynchronous || synchronousStep(now) == .settled
    }

    fileprivate func commitsMayWait(for member: String, _ now: LeaderRecord.Leading) -> Bool {
        // If it does not stream, its restart changes nothing for commits.
        guard isSynchronous, now.sample.streams(to: member) else { return false }
        let names = (synchrony.written?.names ?? []) + (SynchronousNames(now.sample.synchronousNames)?.names ?? [])
        return names.contains { isLogin($0, of: member) }
    }

    /// The step of the rolling restart that is running.
    private var rollingStep: RollingRestartRecord.Step? {
        guard let record = view?.rollingRestart, record.state == .running else { return nil }
        return record.current
    }

    /// Whether the rolling restart wants this member to restart its PostgreSQL now.
    var hasRollingTurn: Bool {
        guard let step = rollingStep, step.member == me, step.server == sample?.postmasterStartTime, !isPaused,
            let record = view?.rollingRestart, record.isDue, wall < record.deadline, now >= jobs.nextAt
        else { return false }
        switch step.kind {
        case .standby: return term == nil && isLedByOther
        case .primary: return term != nil
        case .switchover: return false
        }
    }

    /// The standbys without the one that is about to restart, unless commits would then wait for lack of another.
    func withoutRestarting(_ standbys: [SynchronousPlan.Standby]) -> [SynchronousPlan.Standby] {
        guard let step = rollingStep, step.kind == .standby,
            view?.member(step.member)?.serverStart ?? step.server == step.server
        else { return standbys }
        let others = standbys.filter { $0.name != step.member }
        let hasSubstitute = others.contains {
            settings.tags.zone == nil || settings.synchronous.suffices(isElsewhere: $0.isElsewhere)
        }
        let suffice = !settings.synchronous.isStrict || hasSubstitute
        return suffice ? others : standbys
    }
}
