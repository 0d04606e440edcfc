import ClusterModel

/// Carries out the steps of ``SynchronousPlan``, and sees to the setting on standbys.
extension HAMachine {
    /// The leader's steps, apart from the writes to the store (`LeaderRecord.sync`).
    mutating func keepSynchronous(_ leading: LeaderRecord.Leading) -> Instant? {
        guard !world.store.isCommitting(.record(.sync)), world.rollback.loss == nil else { return nil }
        adoptNames(leading.sample)
        world.synchrony.settle(leading.view.sync)
        guard world.settings.synchronous.isOn else {
            if leading.view.sync.isEmpty, world.synchrony.written != nil || !world.synchrony.isWritten {
                return name(nil, .primary(leading.term.fence))
            }
            return nil
        }
        if let since = world.synchrony.blockedSince, world.store.reads.membersAt == nil {
            // The store does not notify about the members' keys.
            let expiry = SynchronyRules.keysExpire(after: since, world)
            if world.store.reads.sentAt < expiry { world.store.reads.wantMembers(at: expiry) }
        }
        noteOverride(leading.sample)
        keepNamesakes(leading)
        askStandingStandbys(leading.view)
        // Time alone changes the next step when the first standby does not come, or when a heartbeat stays late.
        var deadlines = [world.firstStandbyUntil]
        if world.mayTakeOver {
            deadlines += leading.view.members.map { world.peers.lateSince($0.name).map { $0 + world.takeoverTimeout } }
        }
        switch world.synchronousStep(leading) {
        case .settled, .elect: break
        case .name(let names): deadlines.append(name(names, .primary(leading.term.fence)))
        case .prove:
            reportSlowProof()
            let synchrony = world.synchrony
            guard synchrony.proof == .needed, let written = synchrony.written, world.now >= synchrony.nextAt else {
                return world.earliest(deadlines + [synchrony.nextAt])
            }
            let id = newID()
            world.synchrony.prove(id, at: world.now)
            emit(.proveSynchronous(id, written.text, isFirst: synchrony.acknowledgement.number == 0))
        }
        hurrySamples()
        return world.earliest(deadlines)
    }

    /// Commits wait for a standby until its agent is unreachable too. Without a question, only the timeout of an idle connection
    /// would show that.
    private mutating func askStandingStandbys(_ view: ClusterView) {
        let standing = world.synchrony.takeStandingMembers(every: Synchrony.patience, at: world.now)
        if standing.isEmpty { return }
        askPeers(
            view.members.map(\.name).filter {
                standing.contains(SynchronousNames.fold($0)) && !world.peers.isUnreachable($0)
            })
    }

    private mutating func reportSlowProof() {
        if world.synchrony.tellsOfSlowProof(at: world.now) {
            record(
                "sync.slowCheckpoint", .warning,
                "no standby is eligible for a failover, because a checkpoint has been running for over a minute: check this member's disks"
            )
        }
    }

    /// Commits may be waiting for the next step, and only a sample shows that it is possible.
    private mutating func hurrySamples() {
        if world.firstStandbyUntil != nil { world.server.samples.hurry(at: world.now + .milliseconds(20)) }
        if world.synchrony.isMissing { world.server.samples.hurry(at: world.now + .milliseconds(300)) }
        if let since = world.synchrony.settlingSince {
            let pause = min(.seconds(1), max(.milliseconds(20), (world.now - since) / 4))
            world.server.samples.hurry(at: world.now + pause)
        }
    }

    /// A standby may be promoted at any time, with the setting that it has then.
    mutating func keepStandbyNames() -> Instant? {
        world.synchrony.leaves(world.isLeavingSynchrony, at: world.now)
        let nextCheckpointAt = keepBlocked()
        guard world.lease.isNone, !world.election.isUnderWay, world.isRunningStandby, let sample = world.sample,
            world.server.receiving.upstream != nil, world.promotion.phase == .none, world.handover == nil,
            !world.stopping.isAsked, world.needsStandbyNames(sample) || world.needsStandbySlots(sample),
            world.job == nil
        else { return nextCheckpointAt }
        let next = max(world.jobs.nextAt, world.synchrony.nextAt)
        if world.now >= next { start(.nameStandbys(.standby(world.server.receiving.upstream.flatMap { $0 }))) }
        return world.earliest(next, nextCheckpointAt)
    }

    /// Makes sure that a standby acknowledges nothing when it is promoted: its checkpointer has taken up the setting once a
    /// checkpoint has ended that was asked for later.
    ///
    /// The sample alone does not decide: it still shows that setting while a candidate writes another one.
    private mutating func keepBlocked() -> Instant? {
        guard world.mayTakeOver, world.term == nil, world.isRunningStandby, !world.election.isUnderWay,
            let names = world.standbyNames, names.isBlocking, world.sample?.synchronousNames == names.text,
            !world.synchrony.acknowledgement.isBlocked,
            world.synchrony.blocking == nil
        else { return nil }
        if world.now < world.synchrony.nextBlockingAt { return world.synchrony.nextBlockingAt }
        let id = newID()
        world.synchrony.beginBlocking(id)
        emit(.checkpoint(id))
        return nil
    }

    private mutating func name(_ names: SynchronousNames?, _ role: StartRole) -> Instant? {
        guard world.job == nil else { return nil }
        let next = max(world.jobs.nextAt, world.synchrony.nextAt)
        if world.now < next { return next }
        if names != world.synchrony.written {
            let text =
                switch names {
                case nil:
                    "synchronous_mode is off: commits wait for standbys only if you have set synchronous_standby_names"
                case .some(.noStandby):
                    "no synchronous standby is available: commits are acknowledged by the primary alone"
                case .some(let names) where names.isBlocking: SynchronyRules.strictText
                case .some(let names):
                    "commits wait for \(names.isQuorum ? "any " : "")\(names.number) of "
                        + names.names.map(StandbyLogin.memberName).joined(separator: ", ")
                }
            let isAlone = names.map { $0.number == 0 || $0.isBlocking } ?? false
            record("sync.names", isAlone ? .warning : .action, text, [Fact("value", names?.text ?? "")])
            if let names { noteZoneAlone(names) }
        }
        world.synchrony.write(names, isStart: false, at: world.now)
        start(.nameStandbys(role))
        return nil
    }

    /// The setting that the job writes, noted here and told to the runtime before the job begins.
    mutating func noteNames(for job: Job) {
        switch job {
        case .start(.primary): world.synchrony.write(world.namesToStartWith, isStart: true, at: world.now)
        case .start(.standby): world.synchrony.write(world.standbyNames, isStart: true, at: world.now)
        case .restart(.standby), .reload(.standby), .nameStandbys(.standby), .switchArchive(.standby), .follow:
            // No session of a standby waits. Once any value is in effect, the next one is before the first commit.
            let names = world.standbyNames
            if let sample = world.sample, sample.synchronousNames.isEmpty, world.synchrony.isEffective,
                sample.takenAt >= world.synchrony.appliedAt
            {
                world.synchrony.override("", at: world.now)
            }
            let isInEffect = world.synchrony.isEffective && (names?.number ?? 0) > 0
            world.synchrony.write(names, isStart: isInEffect, at: world.now)
        case .restart(.primary), .reload(.primary), .nameStandbys(.primary), .switchArchive(.primary):
            if let sample = world.sample { adoptNames(sample) }
        case .bootstrap, .postBootstrap, .discardBootstrap, .checkRestore, .installRestore, .clone, .stop, .demote,
            .prePromote, .promote, .rewind:
            return
        }
        switch job {
        case .start(let role), .restart(let role), .reload(let role), .nameStandbys(let role), .switchArchive(let role):
            noteStandbySlots(for: role)
        default: noteStandbySlots(for: .standby(nil))
        }
        if case .nameStandbys = job { world.synchrony.tries(world.moment) }
        if case .some(let text) = world.synchrony.tell() { emit(.useStandbyNames(text)) }
    }

    /// An agent that finds a primary running takes over its setting.
    mutating func adoptNames(_ sample: PostgresSample) {
        let isOn = world.settings.synchronous.isOn
        world.synchrony.adopt(sample.synchronousNames, world.view?.sync ?? SyncState(), isOn: isOn)
    }

    mutating func synchronousProved(_ id: EffectID, _ position: LSN?) {
        guard world.synchrony.proved(id, position, world.moment) else { return }
        world.server.samples.due(at: world.now)
    }

    /// Somebody has changed the setting, with `ALTER SYSTEM` for example.
    private mutating func noteOverride(_ sample: PostgresSample) {
        guard world.synchrony.isOverridden(in: sample), world.job == nil else { return }
        record(
            "sync.overridden", .warning,
            "synchronous_standby_names was changed manually: restoring it, and until then no standby is eligible for a failover",
            [Fact("value", sample.synchronousNames), Fact("ours", world.synchrony.written?.text)])
        world.synchrony.override(sample.synchronousNames, at: world.now)
    }

    /// A standby of this primary may have come, gone or changed: PostgreSQL knows.
    mutating func lookAtStandbys() {
        guard world.watchesStandbys, world.isRunningPrimary else { return }
        world.server.samples.hurry(at: world.now + .milliseconds(5))
    }
}
