import ClusterModel

/// Requests that wait for their end, and their answers.
extension HAMachine {
    /// The outcome of the commit that belongs to a request.
    mutating func settleRequests(commit id: EffectID, _ outcome: ChangeOutcome) {
        guard let pending = world.requests.written(by: id, isCommitted: outcome.isCommitted, at: world.now) else {
            return
        }
        switch outcome {
        case .committed:
            switch pending.request {
            case .patchConfiguration, .replaceConfiguration, .restore:
                var done = OperatorAnswer(.done, "", document: pending.document)
                done.changes = pending.changes
                answer(pending.id, done)
            case .cancelSwitchover: answer(pending.id, OperatorAnswer(.done, "scheduled switchover deleted"))
            case .rollingRestart: answer(pending.id, OperatorAnswer(.accepted, "", document: pending.document))
            case .cancelRollingRestart: answer(pending.id, OperatorAnswer(.done, "rolling restart cancelled"))
            case .dismissSlotWarning: answer(pending.id, OperatorAnswer(.done, "warning dismissed"))
            case .switchover(_, _, .some): answer(pending.id, OperatorAnswer(.accepted, "Switchover scheduled"))
            default: break
            }
        case .refused:
            switch pending.request {
            case .patchConfiguration, .replaceConfiguration, .cancelSwitchover, .dismissSlotWarning, .restore,
                .rollingRestart, .cancelRollingRestart:
                answer(
                    pending.id,
                    OperatorAnswer(.conflict, "it was changed by another client at the same time: try again"))
            default: answer(pending.id, OperatorAnswer(.unavailable, "failed to write failover key into DCS"))
            }
        case .notSent(let why), .unknown(let why):
            let code: OperatorAnswer.Code =
                if case .replaceConfiguration = pending.request { .storeFailed } else { .unavailable }
            var text = "the store did not accept the change: \(why)"
            if case .unknown = outcome { text = "it is unknown whether the store accepted the change: \(why)" }
            answer(pending.id, OperatorAnswer(code, text))
        }
    }

    mutating func keepRequests() -> Instant? {
        for pending in world.requests.deferred where world.now >= pending.deadline {
            world.requests.dropDeferred(pending.id)
            let refusal = refusalByView(of: pending.request).map { "; according to its last state, \($0.text)" } ?? ""
            answer(
                pending.id,
                OperatorAnswer(.unavailable, "\(pending.request.name): the store does not respond\(refusal)"))
        }
        var deadlines: [Instant?] = []
        for pending in world.requests.pending { deadlines.append(keepSwitchover(pending)) }
        for pending in world.requests.pending where world.now >= pending.deadline {
            if isCarriedOut(pending) {
                world.requests.extend(pending.id, to: world.now + .seconds(5))
                continue
            }
            let text =
                pending.isWaitingForRestart
                ? "restart failed: it could not begin (\(lastVerdict?.text ?? "no reason is known"))"
                : "\(pending.request.name) status unknown: it was not done in time\(hindrance(of: pending))"
            answer(pending.id, OperatorAnswer(.unavailable, text))
        }
        attachRestart()
        for pending in world.requests.deferred + world.requests.pending { deadlines.append(pending.deadline) }
        return world.earliest(deadlines)
    }

    /// Whether this restart makes progress, or the leader still prepares this switchover or failover, as while its candidate
    /// replays WAL.
    private func isCarriedOut(_ pending: PendingRequest) -> Bool {
        switch pending.request {
        case .restart:
            guard let job = world.job, job.id == pending.job, let progressedAt = job.progressedAt else { return false }
            return world.now - progressedAt < Standstill.limit(world)
        case .switchover(_, _, nil), .failover: break
        default: return false
        }
        guard let writtenAt = pending.writtenAt, world.now - writtenAt < OperatorRequest.longestHandover,
            let leader = world.view?.leader?.name, leader == pending.leader
        else { return false }
        return leader == world.me
            ? world.handover != nil : world.peers[leader]?.handover != nil && !world.peers.isUnreachable(leader)
    }

    /// What the candidate of a failover still waits for, if it is this member.
    private func hindrance(of pending: PendingRequest) -> String {
        guard pending.request == .failover(candidate: world.me), world.view?.leader == nil, let lastVerdict else {
            return ""
        }
        return " (\(lastVerdict.text))"
    }

    /// Answers a switchover or failover that has ended: there is a new leader, or the request is gone from the store.
    private mutating func keepSwitchover(_ pending: PendingRequest) -> Instant? {
        let candidate: String?
        let verb: String
        switch pending.request {
        case .switchover(_, let named, nil):
            candidate = named
            verb = "switched over"
        case .failover(let named):
            candidate = named
            verb = "failed over"
        default: return nil
        }
        guard let writtenAt = pending.writtenAt, let view = world.view, let leader = view.leader?.name else {
            return nil
        }
        if leader == pending.leader {
            guard view.requestedAt >= writtenAt, view.failover == nil, world.handover == nil else { return nil }
            // The leader has refused it, and knows why.
            let asked = pending.reasonAskedAt
            if let asked, let why = world.peers.answer(of: leader, since: asked)?.refusedSwitchover {
                answer(pending.id, Self.refusal(why))
            } else if let asked, world.now - asked >= Self.reasonLimit {
                answer(pending.id, OperatorAnswer(.unavailable, "Switchover failed"))
            } else {
                if asked == nil {
                    world.requests.askedReason(of: pending.id, at: world.now)
                    askPeers([leader])
                }
                return (asked ?? world.now) + Self.reasonLimit
            }
            return nil
        }
        let isWritable =
            world.peers[leader]?.isInRecovery == false || view.member(leader)?.role == .primary
            || leader == world.me && world.isRunningPrimary || world.isStandbyCluster
        guard isWritable || pending.deadline <= world.now else {
            // The store does not notify about the new leader's member key.
            let nextRead = world.store.lastSeenAt + .milliseconds(200)
            if world.now >= nextRead { world.store.reads.want() }
            return nextRead
        }
        var text =
            candidate == nil || candidate == leader
            ? "Successfully \(verb) to \"\(leader)\""
            : "Switched over to \"\(leader)\" instead of \"\(candidate ?? "")\""
        if let zone = pending.zone, view.member(leader).map(world.tags)?.zone != zone {
            text = "Switched over to \"\(leader)\" instead of a member in site \(zone)"
        }
        if !isWritable { text += ", but its promotion has not ended: `matriarch list` shows what it waits for" }
        answer(pending.id, OperatorAnswer(.done, text))
        return nil
    }

    /// The job that restarts PostgreSQL, or starts it if it was down, answers the requests for a restart.
    private mutating func attachRestart() {
        guard let job = world.job else { return }
        switch job.job {
        case .restart, .start: break
        default: return
        }
        let least = max(world.settings.primaryStartTimeout, .seconds(60))
        let now = world.now
        world.requests.attach(job.id) { now + max($0.timeout ?? .zero, least) }
        // The schedule was made for the server that is being restarted now.
        if case .restart = job.job { world.requests.dropRestart() }
    }

    /// Drops a scheduled restart that has become pointless. Returns when it is due, or will have been missed.
    mutating func keepScheduledRestart() -> Instant? {
        guard let scheduled = world.requests.restart, let at = scheduled.scheduledAt else { return nil }
        guard RestartRules.isStale(scheduled, world) else {
            return world.earliest(world.instant(of: at), world.instant(of: at) + RestartRules.longestDelay(world))
        }
        let conditions = at <= world.wall ? RestartRules.conditions(scheduled, world) : nil
        record(
            "restart.dropped", conditions == nil ? .warning : .action,
            "dropping a scheduled restart: \(conditions ?? "its time has passed, or the server restarted")",
            [Fact("scheduled_at", at.iso8601()), Fact("conditions", conditions)])
        world.requests.schedule(nil, of: nil)
        world.publication.outdate()
        return nil
    }

    // MARK: - Failed handovers

    /// How long a leader has to say why it has refused a request.
    private static let reasonLimit: Duration = .seconds(1)

    private static func refusal(_ why: String) -> OperatorAnswer {
        OperatorAnswer(.conditionsNotMet, "Switchover failed: \(why)")
    }

    /// This leader refuses a switchover. The member that was asked for it learns the reason from our status.
    mutating func refuseSwitchover(_ why: String) {
        world.requests.refuse(why)
        settleSwitchover(Self.refusal(why))
    }

    /// A handover did not happen. The answer says so to the operator who asked for it.
    mutating func settle(_ handover: Handover, _ answer: OperatorAnswer) {
        if handover.request != nil { settleSwitchover(answer) }
    }

    mutating func settleSwitchover(_ answer: OperatorAnswer) {
        for pending in world.requests.pending where pending.writtenAt != nil {
            switch pending.request {
            case .switchover(_, _, nil), .failover: self.answer(pending.id, answer)
            default: break
            }
        }
    }
}
