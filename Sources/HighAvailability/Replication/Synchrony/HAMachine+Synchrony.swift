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
        // Time alone changes the next step when the first standby does not come, or when a heartbeat stays late.
        var deadlines = [world.firstStandbyUntil]
        if world.mayTakeOver {
            deadlines += leading.view.members.map { world.peers.lateSince($0.name).map { $0 + world.takeoverTimeout } }
        }
        switch world.synchronousStep(leading) {
        case .settled, .elect: break
        case .name(let names): deadlines.append(name(names, .primary(leading.term.fence)))
        case .prove:
            if world.synchrony.tellsOfSlowProof(at: world.now) {
                record(
                    "sync.slowCheckpoint", .warning,
                    "no standby is eligible for a failover, because a checkpoint has been running for over a minute: check this member's disks"
                )
            }
            let synchrony = world.synchrony
            guard synchrony.proof == .needed, let written = synchrony.written, world.now >= synchrony.nextAt else {
                return world.earliest(deadlines + [synchrony.nextAt])
            }
            let id = newID()
            world.synchrony.prove(id, at: world.now)
            emit(.proveSynchronous(id, written.text, isFirst: synchrony.acknowledgement.number == 0))
        }
        if world.firstStandbyUntil != nil { world.server.samples.hurry(at: world.now + .milliseconds(20)) }
        if world.synchrony.isMissing { world.server.samples.hurry(at: world.now + .milliseconds(300)) }
        if let since = world.synchrony.settlingSince {
            let pause = min(.seconds(1), max(.milliseconds(20), (world.now - since) / 4))
            world.server.samples.hurry(at: world.now + pause)
        }
        return world.earliest(deadlines)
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
    private mutating func keepBlocked() -> Instant? {
        guard world.mayTakeOver, world.term == nil, world.isRunningStandby, !world.election.isUnderWay,
            world.sample?.synchronousNames == SynchronousNames.blocking.text,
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
                case nil: "synchronous_mode is off: commits wait for the standbys that postgresql.parameters specifies"
                case .some(.noStandby):
                    "no synchronous standby is available: commits are acknowledged by the primary alone"
                case .some(.blocking): "no synchronous standby is available: commits wait until one is streaming"
                case .some(let names):
                    "commits wait for \(names.isQuorum ? "any " : "")\(names.number) of "
                        + names.names.map(StandbyLogin.memberName).joined(separator: ", ")
                }
            record("sync.names", names?.number == 0 ? .warning : .action, text, [Fact("value", names?.text ?? "")])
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

extension World {
    /// Whether commits or logical replication clients wait for the standbys of this leader.
    var watchesStandbys: Bool { term != nil && (settings.synchronous.isOn || managesStandbySlots) }

    /// A stalled primary could not apply another value, and would be left as the only member that may lead.
    var keepsStandbys: Bool {
        isSampleOld || stall.map { !$0.isOwnCheck && !$0.isOfTablespace && !$0.isUnconfirmed } == true
    }

    /// What the leader has to do next.
    func synchronousStep(_ now: LeaderRecord.Leading) -> SynchronousPlan.Step {
        var plan = SynchronousPlan(
            me: me, settings: settings.synchronous, standbys: withoutRestarting(synchronousStandbys(now)),
            written: synchrony.written ?? .noStandby, acknowledgement: synchrony.acknowledgement,
            isProven: synchrony.isProven,
            caughtUp: synchrony.caughtUp.filter { isAwaitedByClients(StandbyLogin.memberName($0)) },
            sync: now.view.sync)
        plan.isWritten = synchrony.isWritten
        plan.awaitsFirst = firstStandbyUntil != nil
        plan.keepsStandbys = keepsStandbys
        plan.delayingClients = Set(plan.standbys.map(\.name).filter { delaysClients($0, now.sample) })
        plan.hasZone = settings.tags.zone != nil
        plan.position = now.sample.position
        return plan.next
    }

    /// The standbys for which commits may wait.
    private func synchronousStandbys(_ leading: LeaderRecord.Leading) -> [SynchronousPlan.Standby] {
        let logins = StandbyLogins(leading.sample.senders, named: synchrony.written?.folded ?? [])
        let returning = memory.returning.members.filter { member in
            guard let login = logins.name(of: member, mayLogInAnew: false).map(SynchronousNames.fold) else {
                return false
            }
            return logins.named.contains(login) && logins.senders[login]?.first?.state == "streaming"
        }
        let streaming: [SynchronousPlan.Standby] = (leading.view.members + returning).compactMap { member in
            // A Patroni answers only when it is asked, so its key in the store is newer.
            let peer = member.isMatriarch ? peers[member.name] : nil
            let tags = peer?.tags ?? member.tags
            guard member.name != me, SynchronousNames.canName(member.name), !tags.isNoSync else { return nil }
            // PostgreSQL believes whatever position is reported. A former primary that was not rewound reports one that
            // belongs to another history.
            guard peer?.timeline ?? member.timeline == leading.sample.timeline else { return nil }
            guard let login = logins.name(of: member, mayLogInAnew: !isPaused) else { return nil }
            let name = SynchronousNames.fold(login)
            let found = logins.senders[name] ?? []
            let isNamed = logins.named.contains(name)
            // A name that is connected twice would count twice.
            if found.count > 1 || isForeign(found, member, peer, leading.sample) { return nil }
            if isMissed(member.name) { return nil }
            // A Patroni member reports nothing by itself, so its replication connection is the only sign of its health.
            let hasAnswered = synchrony.hasAnswered(name, within: peer == nil ? .seconds(5) : Synchrony.patience)
            let isUnreachable = peer == nil || peers.isUnreachable(member.name)
            if found.first?.state == "streaming" {
                // A connection that the standby's host has lost still looks alive here.
                let isStreaming = peer?.isStreaming ?? true
                if !isStreaming, !isNamed { return nil }
                if !isStreaming || isUnreachable, isNamed || peer != nil, !hasAnswered { return nil }
            } else {
                // It may be back in a moment, unless it says that it is not.
                guard isNamed, hasAnswered, peer?.state ?? .running == .running else { return nil }
            }
            let sender = found.first
            let position = leading.sample.synchronousCommit == "remote_apply" ? sender?.replayLSN : sender?.flushLSN
            return SynchronousPlan.Standby(
                member.name, login: login, priority: tags.syncPriority, isNoFailover: tags.isNoFailover,
                position: position ?? .zero, isElsewhere: isElsewhere(tags))
        }
        // One that stands still gives its place to one that is ahead as soon as commits wait for it. The number in
        // the value is lowered before its name is removed, and must not be raised again in between.
        let isLowered = synchrony.written?.number ?? 0 < min(settings.synchronous.count, streaming.count)
        return streaming.filter { standby in
            let isNamed = logins.named.contains(SynchronousNames.fold(standby.login))
            return !synchrony.standsStill(standby.login) || isNamed && synchrony.blockedSince == nil && !isLowered
                || !streaming.contains { $0.position > standby.position }
        }
    }

    /// The setting with which a standby runs, and is promoted.
    ///
    /// One that acknowledges nothing until the first standby is there leaves the others their chance to lead, should this
    /// member be lost at once. It is used where terms may be ended early: an operator who promotes a standby without its agent
    /// would find that commits wait.
    var standbyNames: SynchronousNames? {
        guard settings.synchronous.isOn else { return nil }
        guard settings.synchronous.isStrict || mayTakeOver else { return .noStandby }
        if isCandidate, !settings.synchronous.isStrict, areStandbysBehind { return .noStandby }
        return election.vacancy == nil && !isCandidate ? .blocking : firstStandbys ?? .blocking
    }

    /// The members that will follow this one if it wins the election. As a primary it completes commits as soon as one of them
    /// streams, without another step of its agent.
    private var firstStandbys: SynchronousNames? {
        guard mayTakeOver, !settings.synchronous.isStrict, synchrony.isEffective, let view else { return nil }
        let following = view.members.filter { member in
            member.name != me && member.name != deposedLeader && member.name != election.candidacy?.leader
                && member.state == .running && !member.tags.isNoSync
                && !member.tags.isNoStream && member.tags.replicateFrom == nil
                && SynchronousNames.canName(member.name) && peers.lateSince(member.name) == nil
        }.map { member in
            SynchronousPlan.Standby(
                member.name, login: marksLogins ? StandbyLogin.member(member.name) : member.name,
                isNoFailover: member.tags.isNoFailover, isElsewhere: isElsewhere(member.tags))
        }.sorted { $0.login < $1.login }
        let others = (ZoneRules.spread(following, settings.synchronous) ?? following).map(\.login)
        let number = min(settings.synchronous.count, others.count)
        guard number > 0 else { return nil }
        let isQuorum = settings.synchronous.mode == .quorum
        return SynchronousNames(number, of: isQuorum ? others : Array(others.prefix(number)), isQuorum: isQuorum)
    }

    /// Until when a new primary waits for its first standby before it goes on alone; nil: it does not.
    var firstStandbyUntil: Instant? {
        guard mayTakeOver, synchrony.isEffective else { return nil }
        let until = synchrony.promotedAt + Synchrony.firstPatience
        return now < until && !areStandbysBehind ? until : nil
    }

    /// Whether no other standby will stream from a new primary soon: each first has to replay what it has.
    private var areStandbysBehind: Bool {
        let others = peers.all.filter { $0.isInRecovery == true && !peers.isUnreachable($0.name) }
        return !others.isEmpty && others.allSatisfy(\.isReplayBehind)
    }

    /// Whether the running standby has another setting than it should be promoted with.
    func needsStandbyNames(_ sample: PostgresSample) -> Bool {
        guard sample.isInRecovery, sample.takenAt >= synchrony.appliedAt else { return false }
        if lacksStandbySlots(sample) { return true }
        if let wanted = standbyNames {
            if sample.synchronousNames == wanted.text { return false }
            // Who follows may have changed since the election began.
            let isRacing = mayTakeOver && (election.isUnderWay || !lease.isNone) && synchrony.isEffective
            return !(isRacing && sample.synchronousNames == synchrony.written?.text)
        }
        return sample.synchronousNames == SynchronousNames.blocking.text
    }

    /// The setting for a primary that starts again: it acknowledges nothing that a later leader would lack.
    var namesToStartWith: SynchronousNames? {
        guard settings.synchronous.isOn else {
            // The mode may be turned on again before this leader can empty `sync`, and then the others trust that key.
            guard let sync = view?.sync, sync.leader == me, !sync.standbys.isEmpty else { return nil }
            return SynchronousNames(satisfying: sync, login: knownLogin(of:))
        }
        // A leader that has started without the store does not know who may lead next. What it found running was right.
        if view == nil { return synchrony.written ?? .blocking }
        var names = SynchronousNames(satisfying: syncInForce, login: knownLogin(of:))
        if let election = synchrony.election, election != syncInForce {
            // Either of the two may be in the store. A member that may lead by either has everything.
            let voters = Set(election.standbys + syncInForce.standbys)
            names = SynchronousNames(voters.count, of: voters.map(knownLogin(of:)))
        }
        return names.number == 0 && settings.synchronous.isStrict || breaksZoneRule(names) ? .blocking : names
    }

    /// Whether commits on the leader may wait for this standby.
    var isSynchronousStandby: Bool {
        guard isSynchronous, isRunningStandby, let sync = view?.sync, view?.leader?.name != me else { return false }
        let name = SynchronousNames.fold(me)
        return sync.standbys.contains { SynchronousNames.fold($0) == name }
    }
}
