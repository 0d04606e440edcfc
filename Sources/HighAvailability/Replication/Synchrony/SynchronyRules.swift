import ClusterModel

/// Keeps commits from waiting for standbys that are unreachable, or about to stop.
enum SynchronyRules {
    /// How long a primary waits for its standbys before it gives way.
    static let blockedPatience: Duration = .seconds(5)
    /// Patroni's sentence, for which operators search their logs.
    static let strictText =
        "No active replication connections from Patroni members and synchronous_mode_strict is requested. Commits will be delayed."

    /// In strict mode a primary without standbys takes no writes. If it is only cut off from members that reach the store,
    /// one of them can do better.
    static func blocked(_ world: World, _ term: Term) -> Verdict? {
        guard let since = world.synchrony.blockedSince, world.settings.synchronous.isStrict
        else { return nil }
        if let later = world.later(max(since + blockedPatience, world.synchrony.nextGivingWayAt)) { return later }
        // Commits wait for a certain zone, and this member is not the one that is cut off.
        if world.settings.synchronous.zones.isExclusive || world.settings.synchronous.isZoneStrict,
            world.sample?.senders.isEmpty == false
        {
            return nil
        }
        return StepDown(.blockedCommits(since: since)).decide(
            "sync.giveWay", "no standby can be reached, so no commit can be acknowledged", [Fact("fence", term.fence)],
            world)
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
        let end = min(since + limit, world.endOfWaitsBeforeStop)
        guard world.now < end else { return nil }
        return .wait(
            "sync.leaving", "waiting until the leader no longer waits for this synchronous standby", until: end)
    }
}

extension World {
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
        if stopping.isAsked || rejoin.stopsForClone || RestartRules.isWanted(self) || LogicalSlotRules.isDue(self) {
            return true
        }
        switch job?.job {
        case .restart?, .stop?: return true
        default: return false
        }
    }
}
