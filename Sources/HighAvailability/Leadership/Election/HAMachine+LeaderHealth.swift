import ClusterModel

/// Watches the leader: its heartbeats, its connection and its PostgreSQL.
extension HAMachine {
    /// How long the store's server has to answer: it may have been on the host that is lost.
    private static let storePatience: Duration = .milliseconds(200)

    mutating func keepLeaderHealth() -> Instant? {
        let answerTime = world.view?.sync.ended == nil ? .zero : world.isolatedAnswerTime(of: world.view?.sync.leader)
        world.leaderHealth.note(deposed: world.view?.sync.ended, answerTime: answerTime, at: world.now)
        let leader = world.watchedLeader
        world.leaderHealth.watch(leader?.fence)
        guard let leader else { return nil }
        // It was late before this term, or before it had standbys.
        if let since = world.peers.lateSince(leader.name) {
            world.leaderHealth.noteLate(leader.fence, since: max(since, world.now - .seconds(1)))
        }
        if case .late(let since, let probe) = world.leaderHealth.state, let next = look(at: leader, since, probe) {
            return next
        }
        guard case .unreachable(let since, _) = world.leaderHealth.state else { return nil }
        noteObstacle(leader)
        return world.earliest(
            since + world.takeoverTimeout * TakeoverRules.withoutMajority, world.leaderHealth.nextTryAt)
    }

    /// Asks the PostgreSQL of a leader whose agent is late. Returns when to look again.
    private mutating func look(at leader: ClusterView.Leader, _ since: Instant, _ probe: LeaderHealth.Probe) -> Instant?
    {
        let timeout = world.takeoverTimeout
        let wasHeldUp = probe.expectedAt.map { world.now - $0 > timeout / 3 } ?? false
        var (since, probe) = wasHeldUp ? (world.now, LeaderHealth.Probe(answers: probe.answers)) : (since, probe)
        switch probe.step {
        case .due:
            let due = since + timeout / 2 * (1 << min(probe.answers, 3))
            probe.expectedAt = world.now < due ? due : nil
            guard world.now >= due, let target = world.leaderTarget else { break }
            let id = newID()
            probe.step = .asked(id)
            probe.expectedAt = world.now + timeout / 2
            // The last sample may be older than the positions that the leader has published.
            world.server.samples.hurry(at: world.now)
            emit(.askServer(id, target, within: timeout / 2))
            if world.store.facts != nil { send(.checkServer(within: Self.storePatience)) }
        case .asked: probe.expectedAt = world.now + timeout / 2
        case .unanswered where world.now < since + timeout: probe.expectedAt = since + timeout
        case .unanswered:
            noteUnreachable(leader, since: since)
            return nil
        }
        world.leaderHealth.probe(probe, since: since)
        return probe.expectedAt
    }

    private mutating func noteUnreachable(_ leader: ClusterView.Leader, since: Instant) {
        world.leaderHealth.noteUnreachable(since: since, at: world.wall)
        record(
            "leader.silent", .action,
            "\(leader.name) is unreachable: neither its agent nor its PostgreSQL has responded for "
                + "\((world.now - since).milliseconds) ms", leader.facts)
        // A confirmed session is needed in a moment.
        world.store.renewals.due(at: world.now)
    }

    /// Logs what is in the way of a takeover, or that one would happen if it were allowed.
    private mutating func noteObstacle(_ leader: ClusterView.Leader) {
        let obstacle = TakeoverRules.obstacle(world, leader)
        guard world.leaderHealth.note(obstacle: obstacle) else { return }
        if let obstacle {
            record(
                "takeover.waits", .routine, "not ending the term of \(leader.name) with a takeover: \(obstacle)",
                leader.facts)
        } else if !world.mayTakeOver {
            record(
                "takeover.would", .action,
                "if takeover_after were set, the standbys would delete the leader key of \(leader.name) now",
                leader.facts)
        }
    }

    // MARK: - Signs of life

    mutating func heartbeatLate(_ name: String, lastWordAt: Instant) {
        world.peers.noteLate(name, lastWordAt: lastWordAt, at: world.now)
        lookAtStandbys()
        guard let leader = world.view?.leader, leader.name == name else { return }
        guard world.watchedLeader != nil else { return world.leaderHealth.expiry.isWanted = true }
        world.leaderHealth.noteLate(leader.fence, since: world.silenceBegan(lastWordAt: lastWordAt))
    }

    mutating func heartbeatPunctual(_ name: String) {
        guard world.peers.occupants[name] == nil else { return }
        world.peers.notePunctual(name)
        if let leader = world.view?.leader, leader.name == name { heard(leader) }
    }

    /// The connection to a member has ended.
    mutating func connectionEnded(_ name: String) {
        world.peers.noteDisconnected(name, at: world.now)
        guard let leader = world.watchedLeader, leader.name == name else { return }
        world.leaderHealth.noteLate(leader.fence, since: world.now)
    }

    /// The leader has answered until now, and a request to it has failed.
    mutating func leaderStoppedAnswering(_ why: String) {
        world.leaderHealth.expiry.resetBackoff()
        suspectLeader(why)
    }

    /// The leader has sent its status, so any suspicion was a false alarm.
    mutating func leaderAnswered(_ leader: ClusterView.Leader) {
        world.leaderHealth.expiry.resetBackoff()
        heard(leader)
        if case .preparing = world.election.phase { world.election.end() }
    }

    private mutating func heard(_ leader: ClusterView.Leader) {
        guard let since = world.leaderHealth.heard() else { return }
        record(
            "leader.heardAgain", .action,
            "\(leader.name) responds again after \((world.now - since).milliseconds) ms without contact: it was a false alarm",
            leader.facts)
    }

    // MARK: - Stores that free the key late

    mutating func keepExpiry() -> Instant? {
        if world.leaderHealth.expiry.link != world.store.id {
            world.leaderHealth.expiry = ExpiryRequest()
            world.leaderHealth.expiry.link = world.store.id
        }
        let request = world.leaderHealth.expiry
        guard request.inFlight == nil, let leader = world.leaderToExpire else { return nil }
        if world.now < request.nextAt { return request.nextAt }
        let id = newID()
        let why = request.isWanted ? "a heartbeat of \(leader.name) is late" : "\(leader.name) does not respond"
        world.leaderHealth.expiry.begin(id)
        record(
            "leader.expire", .action, "\(why): asking the store to delete the leader key unless the lease is renewed",
            leader.facts
        )
        send(.expireLeader(id, leader))
        return nil
    }

    mutating func expiredLeader(_ id: EffectID, _ outcome: ChangeOutcome) {
        guard world.leaderHealth.expiry.end(id, world.moment) else { return }
        switch outcome {
        case .committed:
            record("leader.expired", .action, "the leader's lease has expired: the store has deleted the leader key")
        case .refused:
            record(
                "leader.renews", .routine,
                "the leader is still renewing its lease, or another member has become the leader")
        case .notSent(let why), .unknown(let why):
            record("leader.expire", .routine, "it is unknown whether the leader renews its lease: \(why)")
        }
        world.store.reads.want()
    }
}

extension World {
    /// The leader that a store with late sessions should examine.
    fileprivate var leaderToExpire: ClusterView.Leader? {
        guard store.facts?.endsLate == true, store.trouble == nil, let leader = view?.leader, leader.name != me,
            leader.session != nil, leader.session != store.facts?.id, lease.isNone, liveGrant == nil,
            rollback.loss == nil, !isChangingStores, !isPaused, !stopping.isAsked
        else { return nil }
        // A leader that has lost its lease cannot reach the store to say so.
        let hasLostLease = peers[leader.name].map { $0.role == .demoted && $0.handover == nil } ?? false
        return leaderHealth.expiry.isWanted || peers.isUnreachable(leader.name) || hasLostLease ? leader : nil
    }
}

extension ClusterView.Leader {
    var facts: [Fact] { [Fact("leader", name), Fact("fence", fence)] }
}
