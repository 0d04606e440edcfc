import ClusterModel

/// A planned change of leader: check, checkpoint, wait for the candidate, hooks, checkpoint again, stop, confirm, release.
///
/// ``Candidacy`` is the candidate's side.
enum HandoverRules {
    /// How long candidates have to answer the check.
    static let choosingLimit: Duration = .seconds(2)
    /// How long to wait for candidates that are behind. Under load, their last known positions are too.
    static let catchUpLimit: Duration = .seconds(5)
    /// How long the checkpoint before the stop may take. A longer one is not waited for.
    static let checkpointLimit: Duration = .seconds(60)
    /// How long a candidate has to answer the notice.
    static let noticeLimit: Duration = .milliseconds(250)
    /// How long it has to get ready, unless its replay catches up. A follower of ZooKeeper confirms a session only after more
    /// than a tick.
    static let preparingLimit: Duration = .seconds(8)
    /// How long a leader that has to give way in any case waits for a candidate's replay.
    static let replayLimit: Duration = .seconds(60)
    /// How long the other candidates wait for the one that has prepared.
    static let preferenceLimit: Duration = .milliseconds(100)
    /// The same for a candidate that would first have to catch up with its replay.
    static let longPreferenceLimit: Duration = .seconds(1)
    /// When a switchover is taken back whose candidate has not confirmed, and receives no more WAL.
    static let takingBackLimit: Duration = .milliseconds(1500)
    /// How long to wait for the candidate's confirmation if this member cannot stay the leader.
    static let confirmingLimit: Duration = .seconds(3)
    static let askInterval: Duration = .milliseconds(20)
    /// The interval after the first moments, so that a candidate that does not answer is not flooded.
    static let laterAskInterval: Duration = .milliseconds(200)

    static func steps(_ world: World) -> Verdict? {
        guard let handover = world.handover else { return nil }
        let facts = [Fact("to", handover.candidate), Fact("leaving", .bool(handover.isLeaving))]
        if isOvertaken(world, handover) {
            return Verdict(
                "switchover.stopAgain", .warning,
                "another program has started PostgreSQL during the switchover: stopping it again", facts, .stopAgain)
        }
        switch handover.phase {
        case .choosing(let since): return choose(world, handover, since, facts)
        case .checkpointing(_, let since):
            let limit = min(since + checkpointLimit, world.stopping.preparationEnd)
            if world.now >= limit {
                return Verdict(
                    "switchover.stop", .action,
                    "switchover: stopping PostgreSQL without waiting longer for the checkpoint",
                    facts, .stopForHandover)
            }
            return .wait(
                "switchover.checkpoint", "waiting for the checkpoint before the stop", facts,
                until: limit)
        case .asking(_, let since):
            let limit = (world.settings.hookTimeout ?? .zero) + .seconds(10)
            if !world.isServerUp || world.now - since >= limit {
                let why =
                    world.isServerUp
                    ? "pre_switchover has not finished in time" : "PostgreSQL exited before it could be stopped"
                return Verdict(
                    "switchover.interrupted", .warning, "switchover cancelled: \(why)", facts, .cancelHandover(why))
            }
            return .wait(
                "switchover.hooks", "waiting for pre_switchover, hold_clients and before_stop", facts,
                until: since + limit)
        case .preparing(let since): return preparing(world, handover, since, facts)
        case .stopping: return stopping(world, handover, facts)
        case .confirming(let final, let since, let askedAt):
            return confirming(world, handover, final, since, askedAt, facts)
        case .releasing:
            return .wait("switchover.releasing", "releasing the leader key", facts)
        }
    }

    /// Whether PostgreSQL has run again since its stop. The candidate needs what that server has written, too.
    private static func isOvertaken(_ world: World, _ handover: Handover) -> Bool {
        switch (handover.phase, world.server.phase) {
        case (.stopping(let since), .up(_, let started)): world.job == nil && started > since
        case (.confirming(let final, _, _), _):
            world.finalControl.map { $0.checkpoint != final || $0.state != .shutDown } ?? world.isServerUp
        default: false
        }
    }

    /// The candidates were asked. Can one of them take over?
    private static func choose(_ world: World, _ handover: Handover, _ since: Instant, _ known: [Fact]) -> Verdict {
        var facts = known
        guard world.term != nil else {
            return Verdict(
                "switchover.leaseLost", .warning, "the lease was lost before the switchover", facts,
                .cancelHandover("the lease was lost"))
        }
        if let verdict = awaitPositions(world, handover, since, facts) { return verdict }
        let (fit, reasons) = CandidateChoice.candidates(world, handover, since)
        facts.append(Fact("candidates", fit))
        let told = reasons.map { name, objection in
            let failure = objection == .unreachable ? world.peers.failures[name] : nil
            return (name: name, text: objection.text + (failure.map { " (\($0))" } ?? ""))
        }
        if !reasons.isEmpty {
            facts.append(Fact("refused", .object(JSONObject(told.map { ($0.name, .string($0.text)) }))))
        }
        let mayCatchUp = reasons.contains(where: \.objection.mayPass)
        if fit.isEmpty, mayCatchUp, world.now - since < catchUpLimit {
            let verdict = Verdict.wait(
                "switchover.catchingUp", "waiting until a candidate has caught up", facts, until: since + catchUpLimit)
            return askingAgain(verdict, world, handover, since)
        }
        if fit.isEmpty {
            if handover.isLeaving {
                return Verdict(
                    "stop.noSuccessor", .action, "no member can take over: stopping PostgreSQL", facts,
                    .handOver([]))
            }
            return Verdict(
                "switchover.noCandidate", .warning, "switchover refused: no candidate can take over", facts,
                .cancelHandover(
                    "no candidate can take over" + (reasons.isEmpty ? "" : ": ")
                        + told.map { "\($0.name): \($0.text)" }.joined(separator: "; ")))
        }
        if world.isRunningStandby {
            return Verdict(
                "switchover.handOverKey", .action, "switchover: releasing the leader key of this standby cluster",
                facts, .handOverKey(fit))
        }
        return Verdict(
            "switchover.handOver", .action, "switchover: running a checkpoint first", facts, .handOver(fit))
    }

    /// Nil once the candidates and this member have reported their positions, or have had the time for it.
    private static func awaitPositions(_ world: World, _ handover: Handover, _ since: Instant, _ facts: [Fact])
        -> Verdict?
    {
        guard world.now - since < choosingLimit else { return nil }
        let wanted = world.otherMembers.filter { handover.candidate == nil || $0.name == handover.candidate }
        let unheard = wanted.filter { member in
            member.apiURL != nil && world.peers.answer(of: member.name, since: since) == nil
                && (world.peers.unreachableSince(member.name) ?? .distantPast) < since
        }
        if !unheard.isEmpty {
            return .wait(
                "switchover.asking", "waiting for the candidates to respond", facts, until: since + choosingLimit)
        }
        // The candidates are compared with what this primary has written by now.
        if world.isRunningPrimary, let sample = world.sample, sample.takenAt < since {
            return .wait(
                "switchover.measuring", "waiting for this member's current WAL position", facts,
                until: since + choosingLimit)
        }
        return nil
    }

    /// PostgreSQL still accepts writes, so a candidate that does not become ready causes no downtime.
    private static func preparing(_ world: World, _ handover: Handover, _ since: Instant, _ facts: [Fact]) -> Verdict {
        var end = min(handover.lastAdvance(since: since) + preparingLimit, world.stopping.preparationEnd)
        if !isOptional(handover, world) { end = min(end, since + replayLimit) }
        // Whoever has not received the WAL could lose it, whereas replay only makes the promotion take longer.
        let isWALUnderWay = world.succession.notice.map { lacksWAL($0.candidate, world) } ?? false
        if !isWALUnderWay, world.lagOfSlotlessClients == 0 { end = min(end, world.endOfWaitsBeforeStop) }
        let isOver = world.now >= end
        if let name = world.succession.notice?.candidate, world.isServerUp {
            let what = awaited(by: name, world)
            if let why = refusal(of: name, overdue: isOver ? what : nil, world, handover) {
                return Verdict(
                    "switchover.notReady", .warning, "switchover refused: \(why)", facts, .cancelHandover(why))
            }
            let isPreparing = what != nil && !isOver
            let mayStillRespond = world.reportOfCandidate == nil && world.now - handover.chosenAt < noticeLimit
            if isPreparing || mayStillRespond {
                let verdict = Verdict.wait(
                    "switchover.preparing", "waiting until \(name) is ready", facts + [Fact("waits_for", what)],
                    until: world.earliest(end, handover.chosenAt + noticeLimit))
                return askingAgain(verdict, world, handover, since)
            }
        }
        if world.lagOfSlotlessClients > 0, world.isServerUp, !isOver {
            let verdict = Verdict(
                "switchover.drain", .action, "waiting for logical clients whose slots the next leader does not have",
                facts)
            return askingAgain(verdict.until(end), world, handover, since)
        }
        return Verdict(
            "switchover.prepared", .routine, "switchover: running a second checkpoint before the stop", facts,
            .lastSteps)
    }

    /// What the candidate still waits for; nil if it is ready.
    private static func awaited(by name: String, _ world: World) -> String? {
        if let what = world.reportOfCandidate?.waitsFor { return what }
        return lacksWAL(name, world) ? "\(FreeSpace.size(world.lag(of: name))) of WAL from \(world.me)" : nil
    }

    /// Whether the candidate has more left to receive than it can be expected to during the shutdown.
    private static func lacksWAL(_ name: String, _ world: World) -> Bool {
        world.lag(of: name) > max(ReplayRules.tolerableBacklog, world.settings.maximumLagOnFailover)
    }

    /// Why the chosen candidate cannot take over after all.
    ///
    /// - Parameter overdue: what it has waited for in vain.
    private static func refusal(of name: String, overdue: String?, _ world: World, _ handover: Handover) -> String? {
        // Such a member is no longer asked, so it would seem to wait for nothing.
        if let view = world.view, view.member(name) == nil, isOptional(handover, world) {
            return "\(name) has lost its session with the store"
        }
        let peer = world.peers[name]
        if peer?.tags.isNoFailover == true, isOptional(handover, world) {
            return "\(name) cannot be promoted: \(peer?.keptFromLeadingBy.first ?? "its tags forbid a promotion")"
        }
        // A client may have created a slot during the checkpoint.
        if CandidateChoice.keepsSlots(handover, world),
            let objection = peer.flatMap(Eligibility(toSucceed: world).slotObjection)
        {
            return "\(name): \(objection.text)"
        }
        guard let overdue, isOptional(handover, world) else { return nil }
        return "\(name) did not become ready: it is waiting for \(overdue)"
    }

    /// The candidates are asked from time to time, because a report may have been lost with its connection.
    private static func askingAgain(_ verdict: Verdict, _ world: World, _ handover: Handover, _ since: Instant)
        -> Verdict
    {
        let due = (handover.askedAgainAt ?? since) + laterAskInterval
        if world.now < due { return verdict.until(due) }
        return Verdict(verdict.rule, verdict.weight, verdict.text, verdict.facts, .askLagging)
    }

    /// Whether another checkpoint would shorten the one of the shutdown, which writes what has changed during the last one.
    static func isAnotherCheckpointUseful(after times: [Duration]) -> Bool {
        guard let last = times.last, last > .milliseconds(100), times.count < 4 else { return false }
        return times.dropLast().last.map { last < $0 * 3 / 4 } ?? true
    }

    /// Whether this member can go on leading if the handover fails.
    static func isOptional(_ handover: Handover, _ world: World) -> Bool {
        handover.request?.isSwitchover == true && !handover.isLeaving && world.obstacles.isEmpty && !world.isPaused
    }

    /// PostgreSQL is being stopped, or has stopped.
    private static func stopping(_ world: World, _ handover: Handover, _ known: [Fact]) -> Verdict {
        var facts = known
        if let control = world.finalControl, world.job == nil || world.isServerUp, !world.server.mayAcknowledge {
            facts += [Fact("state", control.state.rawValue), Fact("final", control.checkpoint)]
            if control.state != .shutDown {
                if world.withholdsKey { return LastWALRules.leave(world, handover, facts) }
                return Verdict(
                    "switchover.notClean", .warning, "PostgreSQL did not stop cleanly: releasing the leader key",
                    facts, .releaseToCandidate(control.checkpoint))
            }
            return Verdict(
                "switchover.confirm", .action,
                "PostgreSQL has stopped: waiting until the candidate has received all WAL", facts,
                .confirmHandover(control.checkpoint))
        }
        if world.job == nil, world.isServerUp {
            // The stop failed. The guard's deadline still holds, and until then the stop is repeated.
            return Verdict(
                "switchover.stopHarder", .warning, "PostgreSQL did not stop: stopping it immediately", facts,
                .stopServer(.immediate))
        }
        if world.job == nil, world.dataDirectory != nil, !world.server.mayAcknowledge {
            return Verdict(
                "switchover.noData", .warning,
                "PostgreSQL is down and its data is unreadable: releasing the leader key", facts,
                .release)
        }
        return .wait("switchover.stopping", "waiting until PostgreSQL has stopped", facts)
    }

    /// A candidate must have all WAL before it gets the leader key.
    private static func confirming(
        _ world: World, _ handover: Handover, _ final: LSN, _ since: Instant, _ askedAt: Instant, _ known: [Fact]
    ) -> Verdict {
        var facts = known
        facts.append(Fact("final", final))
        let having = handover.candidates.filter { world.hasAllWAL($0, final) }
        let prepared = world.succession.notice?.candidate
        func turn(of name: String) -> Instant {
            if prepared == nil || name == prepared { return since }
            let isWorthWaiting = world.peers[name]?.isReplayBehind == true && !handover.isCandidateStuck
            return since + (isWorthWaiting ? longPreferenceLimit : preferenceLimit)
        }
        let next = having.min { turn(of: $0) < turn(of: $1) }
        if let ready = next, world.now >= turn(of: ready) {
            return Verdict(
                "switchover.release", .action, "\(ready) has received all WAL: releasing the leader key",
                facts + [Fact("confirmed", ready), Fact("its_position", world.peers[ready]?.position)],
                .releaseToCandidate(final))
        }
        var end = handover.lastAdvance(since: since) + (isOptional(handover, world) ? takingBackLimit : confirmingLimit)
        if isOptional(handover, world), world.now >= end || handover.isCandidateStuck {
            let why = "\(handover.candidate ?? "the candidate") did not confirm that it has received all WAL"
            return Verdict(
                "switchover.takeBack", .warning, "\(why): cancelling the switchover, so this member stays the leader",
                facts,
                .takeBack(final, "\(why), so \(world.me) stays the leader"))
        }
        if world.withholdsKey {
            end = LastWALRules.end(world, handover, since: since)
            if world.now >= end { return LastWALRules.leave(world, handover, facts) }
        } else if handover.candidates.isEmpty || world.now >= end {
            return Verdict(
                "switchover.releaseUnconfirmed", .warning,
                "no candidate confirmed that it has received all WAL: releasing the leader key anyway", facts,
                .releaseToCandidate(final))
        }
        let due = askedAt + (askedAt - since < .milliseconds(300) ? askInterval : laterAskInterval)
        return Verdict(
            "switchover.confirming", .routine, "waiting until the candidate has received all WAL", facts,
            world.now >= due ? .askCandidate : .nothing
        ).until(world.earliest(due, end, next.map(turn)))
    }

    /// This member has just released the leader key to take it again: its guard never resumes a term that it has stopped.
    /// PostgreSQL then starts as the primary that it was.
    static func takenBack(_ world: World, _ control: ControlData) -> Verdict? {
        guard let view = world.view, let request = view.failover, request.leader == world.me,
            request.candidate == world.me, world.now - world.succession.tookBackAt < HeadStart.ofNamed,
            control.state == .shutDown, control.timeline >= view.currentTimeline ?? control.timeline,
            world.syncInForce.leader ?? world.me == world.me
        else { return nil }
        return Claim(.primary, settling: request).authorize(
            Verdict("switchover.takenBack", .action, "taking the leader key again after the failed switchover"), world)
    }
}
