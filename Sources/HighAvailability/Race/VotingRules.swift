import ClusterModel

/// Who may lead after a synchronous primary: any standby that `sync` names, and with a quorum only one that enough of the
/// others vote for.
///
/// An acknowledged commit is on some of the standbys. A candidate that is not behind so many voters has it.
enum VotingRules {
    /// A voter first leaves the last leader's stream. A leader that was frozen and returns for a moment can then have
    /// nothing acknowledged by it.
    static func letGo(_ world: World) -> Verdict? {
        // A candidate that has started since the store went back goes by what the store shows now.
        let states = [world.syncInForce, world.isSynchronous ? world.view?.sync ?? SyncState() : SyncState()]
        // After the end of a term the old leader may be alive, so even a candidate that needs no votes leaves it first.
        guard states.contains(where: { ($0.quorum > 0 || $0.ended != nil) && isVoter(world.me, $0) }),
            world.isRunningStandby,
            !world.hasLetGo,
            world.job == nil, world.now >= world.jobs.nextAt, world.server.receiving.upstream != .some(nil),
            !staysWithPrimaryOfPause(world)
        else { return nil }
        return Verdict(
            "race.letGo", .action, "leaving the last leader's stream, so that our vote counts", [],
            .startJob(.follow(nil)))
    }

    /// A leader that lost its key during a pause is not replaced while it answers as the primary. Its commits need the voters.
    private static func staysWithPrimaryOfPause(_ world: World) -> Bool {
        guard let name = world.unfencedName, world.view?.failover?.candidate == nil, !world.peers.isUnreachable(name),
            let race = world.race
        else { return false }
        guard let peer = world.peers[name] else { return world.now - race.began < RaceRules.answerWait }
        return RaceRules.isLivePrimary(peer, world)
    }

    /// Replaces a verdict that would take the leader key without enough votes.
    static func gate(_ verdict: Verdict?, _ world: World) -> Verdict? {
        // A primary registers the cluster while its standbys wait for that.
        guard case .acquire(let request, let registered)? = verdict?.intention,
            registered == nil || !world.isRunningPrimary
        else { return verdict }
        let sync = world.syncInForce
        if let verdict = afterEndedTerm(world, isElected: isVoter(world.me, sync) && !world.rejoin.isIncomplete) {
            return verdict
        }
        // The last leader has everything that it has acknowledged. A leader that has just given way may not have found a
        // candidate with everything. Another running primary may have been replaced while its host was frozen.
        let isPromotedByHand = world.isPaused && world.isRunningPrimary
        guard sync.quorum > 0, sync.leader != world.me, !isPromotedByHand else { return verdict }
        guard let free = world.race?.freeSince else {
            return Verdict(
                "race.begin", .action, "the cluster has no leader: asking the other members for their positions", [],
                .beginRace(cause: "no leader"))
        }
        if isOrdered(world, request), world.now - free > orderedPatience {
            return afterEndedTerm(world, isElected: false) ?? verdict
        }
        let mine = (world.sample?.timeline ?? Timeline(0), world.position ?? .zero)
        let votes = world.peers.all.filter { peer in
            guard isVoter(peer.name, sync), counts(peer, world, since: free), AcknowledgedRules.mayVote(peer, world)
            else { return false }
            guard let timeline = world.timeline(of: peer), let position = peer.position else { return false }
            return (timeline, position) <= mine
        }
        let facts = [
            Fact("votes", .array(votes.map(\.name).sorted().map(JSONValue.string))),
            Fact("needed", .integer(Int64(sync.quorum))),
            Fact("sync_standby", .array(sync.standbys.map(JSONValue.string))),
        ]
        if votes.count >= sync.quorum {
            var verdict = verdict
            verdict?.facts += facts
            return verdict
        }
        let again = world.race.map { RaceRules.again(world, $0) } ?? .nothing
        return Verdict(
            "race.votes", .routine,
            "not taking the leader key yet: \(sync.quorum) other synchronous standbys have to confirm that they have no more",
            facts, again)
    }

    /// The term of the last leader was ended, and it may be alive until its lease is over. It can complete nothing without the
    /// standbys that `sync` names.
    private static func afterEndedTerm(_ world: World, isElected: Bool) -> Verdict? {
        guard let sync = world.view?.sync, let ended = sync.ended, sync.leader != world.me else { return nil }
        let facts = [Fact("leader", sync.leader), Fact("fence", ended.fence)]
        if isElected {
            // PostgreSQL may not take up its settings. Once the lease is over, the old leader has stopped.
            if world.hasLetGo || !world.isRunningStandby || world.endedLeaseUntil == nil { return nil }
            return .wait("race.letGo", "leaving the last leader's stream before this member leads", facts)
        }
        guard let until = world.endedLeaseUntil else { return nil }
        return .wait(
            "race.endedTerm",
            "waiting until the lease of \(sync.leader ?? "the last leader") is over, because `sync` has not elected this member",
            facts + [Fact("for_ms", milliseconds: until - world.now)])
    }

    /// Whether a voter has left the last leader's stream, and will not acknowledge anything before this race is over.
    private static func counts(_ peer: PeerStatus, _ world: World, since free: Instant) -> Bool {
        // Whoever takes the leader key changes the version of `/sync`, and our own transaction compares it. So no leader
        // came in between, however old the answer is.
        if let ballot = peer.ballot { return peer.hasLetGo && ballot == world.view?.syncVersion }
        // An older release names no ballot, and a Patroni does not say whether it has left the stream.
        return world.peers.answer(of: peer.name, since: free) != nil && (peer.hasLetGo || peer.fenceState == nil)
    }

    /// How long a candidate that an operator has named waits for votes before it leads without them.
    static let orderedPatience: Duration = .seconds(10)

    /// Whether an operator has ordered a failover to this member, whatever is lost by it.
    static func isOrdered(_ world: World, _ request: FailoverRequest?) -> Bool {
        guard let request else { return false }
        return !request.isSwitchover && request.candidate == world.me && request.scheduledAt == nil
    }

    static func isVoter(_ name: String, _ sync: SyncState) -> Bool {
        let name = SynchronousNames.fold(name)
        return sync.standbys.contains { SynchronousNames.fold($0) == name }
    }

    /// How long a primary waits for its standbys before it gives way.
    static let blockedPatience: Duration = .seconds(5)

    /// In strict mode a primary without standbys takes no writes. If it is only cut off from members that reach the store,
    /// one of them can do better.
    static func blocked(_ world: World, _ term: Term) -> Verdict? {
        guard let since = world.synchrony.blockedSince, world.now - since > blockedPatience, let view = world.view,
            world.now > world.synchrony.nextGivingWayAt,
            world.settings.synchronous.isStrict
        else { return nil }
        // Commits wait for another zone, and this member is not the one that is cut off.
        if world.settings.synchronous.isZoneStrict, world.sample?.senders.isEmpty == false { return nil }
        // The network may fail in one direction only. A member may be down because it cannot rewind to this one.
        // A host that is lost is unreachable too, and only the expiry of its key tells the difference.
        let areAlive = view.requestedAt >= keysExpire(after: since, world)
        let others = view.members.filter { member in
            member.name != world.me && (areAlive || member.state == .running)
                && (world.peers.isUnreachable(member.name) || world.peers[member.name]?.silentTerm == term.fence)
        }
        // One of them leads, and it needs a standby of its own. One is enough, whatever `synchronous_node_count` is.
        guard others.count > (areAlive ? 1 : max(1, world.settings.synchronous.count)),
            others.contains(where: { !$0.tags.isNoFailover && world.syncInForce.admits($0.name) })
        else { return nil }
        return Verdict(
            "sync.giveWay", .warning,
            "no standby can be reached, so no commit can be acknowledged: giving way to a member that can lead",
            [Fact("others", .array(others.map { .string($0.name) })), Fact("fence", term.fence)], .giveWay)
    }

    /// When the store has removed the keys of members that were lost at this time.
    static func keysExpire(after lost: Instant, _ world: World) -> Instant { lost + world.settings.ttl + .seconds(3) }

    /// A synchronous standby that is about to stop asks the leader not to wait for it any more. Otherwise commits would
    /// wait until it is back.
    static func leaving(_ world: World) -> Verdict? {
        // Only a leader that runs can let it go.
        guard world.isSynchronousStandby, let leader = world.view?.leader, !world.peers.isUnreachable(leader.name),
            world.peers[leader.name]?.state ?? .running == .running
        else { return nil }
        let since = world.synchrony.leavingSince ?? world.now
        // In strict mode there may be no other to take its place.
        let limit = world.settings.synchronous.isStrict ? .seconds(2) : world.settings.loopWait * 2
        guard world.now - since < limit else { return nil }
        return .wait("sync.leaving", "waiting until the leader no longer waits for this synchronous standby")
    }
}

extension World {
    /// Whether this standby has left the last leader's stream. Only then its position is what it votes with.
    var hasLetGo: Bool {
        guard isRunningStandby, view?.leader == nil, let sample, sample.receiver == nil, sample.hasReadOwnWAL,
            server.receiving.upstream == .some(nil), !rejoin.isIncomplete, !hasLostConfirmedWAL
        else { return false }
        return sample.takenAt >= server.receiving.upstreamSince
    }

    /// How much the leader had when it last sent something to this standby.
    func endOfLeader(_ sample: PostgresSample) -> LSN? {
        guard let leader = view?.leader, case .some(let upstream?) = server.receiving.upstream,
            upstream.name == leader.name, let end = sample.receiver?.latestEndLSN, end > .zero,
            // Of an earlier timeline the upstream names its end, not its own.
            sample.receiver?.receivedTimeline == leaderTimeline
        else { return nil }
        return end
    }

    /// Whether commits must not wait for this member, because its PostgreSQL stops soon.
    var isLeavingSynchrony: Bool {
        guard isSynchronous, term == nil, view?.leader?.name != me else { return false }
        if stopping.isAsked || rejoin.stopsForClone || RestartRules.due(self) != nil || LogicalSlotRules.isDue(self)
            || lacksSettings
        {
            return true
        }
        switch job?.job {
        case .restart?, .stop?: return true
        default: return false
        }
    }
}
