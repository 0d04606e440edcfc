package import ClusterModel

/// For which standbys commits may wait, and with which `synchronous_standby_names` a server starts or is promoted.
extension World {
    /// The `/sync` that decides who may lead: without the synchronous mode none, and after a loss the one before it.
    package var syncInForce: SyncState {
        guard let view, isSynchronous else { return SyncState() }
        if let loss = rollback.loss, loss.before.syncVersion != nil, view.syncVersion == loss.found.syncVersion {
            return loss.before.sync
        }
        return view.sync
    }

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
            synchronousStandby(member, logins, leading.sample)
        }
        // One that stands still gives its place to one that is ahead as soon as commits wait for it. The number in
        // the value is lowered before its name is removed, and must not be raised again in between.
        let isLowered = synchrony.written?.number ?? 0 < min(settings.synchronous.count, streaming.count)
        return streaming.filter { standby in
            let isNamed = logins.named.contains(SynchronousNames.fold(standby.login))
            let keepsItsPlace = isNamed && synchrony.blockedSince == nil && !isLowered
            let hasSubstitute = streaming.contains { $0.position > standby.position }
            return !synchrony.standsStill(standby.login) || keepsItsPlace || !hasSubstitute
        }
    }

    /// Nil if commits must not wait for this member.
    private func synchronousStandby(_ member: Member, _ logins: StandbyLogins, _ sample: PostgresSample)
        -> SynchronousPlan.Standby?
    {
        // A Patroni answers only when it is asked, so its key in the store is newer.
        let peer = member.isMatriarch ? peers[member.name] : nil
        let tags = peer?.tags ?? member.tags
        guard member.name != me, SynchronousNames.canName(member.name), !tags.isNoSync else { return nil }
        // PostgreSQL believes whatever position is reported. A former primary that was not rewound reports one that
        // belongs to another history.
        guard peer?.timeline ?? member.timeline == sample.timeline else { return nil }
        guard let login = logins.name(of: member, mayLogInAnew: !isPaused) else { return nil }
        let name = SynchronousNames.fold(login)
        let found = logins.senders[name] ?? []
        // A name that is connected twice would count twice.
        if found.count > 1 || isForeign(found, member, peer, sample) { return nil }
        if isMissed(member.name) { return nil }
        let sender = found.first
        guard isReceiving(name, sender, peer, isNamed: logins.named.contains(name)) else { return nil }
        let position = sample.synchronousCommit == "remote_apply" ? sender?.replayLSN : sender?.flushLSN
        return SynchronousPlan.Standby(
            member.name, login: login, priority: tags.syncPriority, isNoFailover: tags.isNoFailover,
            position: position ?? .zero, otherZone: otherZone(of: tags))
    }

    /// Whether a standby receives WAL, or will again in a moment.
    ///
    /// - Parameter isNamed: whether `synchronous_standby_names` has it already.
    private func isReceiving(_ name: String, _ sender: PostgresSample.Sender?, _ peer: PeerStatus?, isNamed: Bool)
        -> Bool
    {
        let hasAnswered = synchrony.hasAnswered(name, within: peer == nil ? .seconds(5) : Synchrony.patience)
        guard sender?.state == "streaming" else {
            // It may be back in a moment, unless it says that it is not.
            return isNamed && hasAnswered && (peer?.state ?? .running) == .running
        }
        // A Patroni member reports nothing by itself, so its replication connection is the only sign of its health.
        guard let peer else { return hasAnswered || !isNamed }
        // A connection that the standby's host has lost still looks alive here.
        guard peer.isStreaming else { return isNamed && hasAnswered }
        return hasAnswered || !peers.isUnreachable(peer.name)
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
        return (election.vacancy == nil && !isCandidate ? nil : firstStandbys) ?? settings.synchronous.blocking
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
                isNoFailover: member.tags.isNoFailover, otherZone: otherZone(of: member.tags))
        }.sorted { $0.login < $1.login }
        let others = (settings.tags.zone == nil ? following : ZoneRules.choose(following, settings.synchronous)).map(
            \.login)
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
        return SynchronousNames.isBlocking(sample.synchronousNames)
    }

    /// The setting for a primary that starts again: it acknowledges nothing that a later leader would lack.
    var namesToStartWith: SynchronousNames? {
        guard settings.synchronous.isOn else {
            // The mode may be turned on again before this leader can empty `sync`, and then the others trust that key.
            guard let sync = view?.sync, sync.leader == me, !sync.standbys.isEmpty else { return nil }
            return SynchronousNames(satisfying: sync, login: knownLogin(of:))
        }
        // A leader that has started without the store does not know who may lead next. What it found running was right.
        if view == nil { return synchrony.written ?? settings.synchronous.blocking }
        var names = SynchronousNames(satisfying: syncInForce, login: knownLogin(of:))
        if let election = synchrony.election, election != syncInForce {
            // Either of the two may be in the store. A member that may lead by either has everything.
            let voters = Set(election.standbys + syncInForce.standbys)
            names = SynchronousNames(voters.count, of: voters.map(knownLogin(of:)))
        }
        let breaksStrictMode = names.number == 0 && settings.synchronous.isStrict
        return breaksStrictMode || breaksZoneRule(names) ? settings.synchronous.blocking : names
    }

    /// Whether commits on the leader may wait for this standby.
    var isSynchronousStandby: Bool {
        guard isSynchronous, isRunningStandby, let sync = view?.sync, view?.leader?.name != me else { return false }
        return sync.hasVoter(me)
    }
}
