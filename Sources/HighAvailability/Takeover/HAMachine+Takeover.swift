import ClusterModel

/// Watches the leader, and ends its term if the rules say so.
extension HAMachine {
    /// How long the store's server has to answer: it may have been on the host that is lost.
    private static let storePatience: Duration = .milliseconds(200)

    mutating func keepSilence() {
        world.silence.note(ended: world.view?.sync.ended, at: world.now)
        if world.view?.leader == nil, let until = world.endedLeaseUntil { wake(at: until) }
        let leader = world.watchedLeader
        world.silence.watch(leader?.fence)
        guard let leader else { return }
        // It was missed before this term, or before it had standbys.
        if let since = world.peers.lateSince(leader.name) {
            world.silence.miss(since: max(since, world.now - .seconds(1)))
        }
        guard world.silence.lastWordAt != nil else { return }
        if world.now < world.silence.nextTryAt { wake(at: world.silence.nextTryAt) }
        let patience = world.takeoverPatience
        if world.silence.wasHeldUp(at: world.now, limit: patience / 3) { world.silence.countAnew(at: world.now) }
        let next = look(at: leader, patience)
        world.silence.expect(next)
        if let next { wake(at: next) }
        if world.silence.since != nil { noteObstacle(leader) }
    }

    /// The next step of a silence. Returns when to look again.
    private mutating func look(at leader: ClusterView.Leader, _ patience: Duration) -> Instant? {
        guard let last = world.silence.lastWordAt else { return nil }
        if world.silence.since != nil {
            let longer = last + patience * TakeoverRules.withoutMajority
            return world.now < longer ? longer : nil
        }
        switch world.silence.question {
        case .none:
            let asking = last + world.silence.pause(before: patience / 2)
            if world.now < asking { return asking }
            guard let target = world.leaderTarget else { return nil }
            let id = newID()
            world.silence.ask(id)
            // The last sample may be older than the positions that the leader has published.
            world.server.samples.hurry(at: world.now)
            emit(.askServer(id, target, within: patience / 2))
            if world.store.facts != nil { send(.checkServer(within: Self.storePatience)) }
            return world.now + patience / 2
        case .asked: return world.now + patience / 2
        case .unanswered:
            let end = last + patience
            if world.now < end { return end }
            fellSilent(leader, last, patience)
            return last + patience * TakeoverRules.withoutMajority
        }
    }

    private mutating func fellSilent(_ leader: ClusterView.Leader, _ last: Instant, _ patience: Duration) {
        world.silence.begin(at: world.now, world.wall)
        world.store.expiry.suspect()
        record(
            "leader.silent", .action,
            "\(leader.name) is silent: neither its agent nor its PostgreSQL has answered for "
                + "\((world.now - last).milliseconds) ms",
            [Fact("leader", leader.name), Fact("fence", leader.fence)])
        // A confirmed session is needed in a moment.
        world.store.renewals.due(at: world.now)
    }

    /// Says what is in the way, or what would be done if it were allowed.
    private mutating func noteObstacle(_ leader: ClusterView.Leader) {
        let obstacle = TakeoverRules.obstacle(world, leader)
        let facts = [Fact("leader", leader.name), Fact("fence", leader.fence)]
        if let obstacle {
            if world.silence.tell(obstacle) {
                record("takeover.waits", .routine, "not ending the term of \(leader.name): \(obstacle)", facts)
            }
        } else if world.silence.noteReady(), !world.mayTakeOver {
            record(
                "takeover.would", .action,
                "with takeover_after set, the standbys would end the term of \(leader.name) now", facts)
        }
    }

    // MARK: - What the leader says

    /// A heartbeat is late by half of what counts as silence.
    mutating func heartbeatLate(_ name: String) {
        world.peers.noteLate(name, at: world.now)
        lookAtStandbys()
        guard let leader = world.view?.leader, leader.name == name else { return }
        guard world.watchedLeader != nil else { return world.store.expiry.suspect() }
        world.silence.watch(leader.fence)
        world.silence.miss(since: world.now - (world.settings.takeoverAfter ?? TakeoverRules.observed) / 2)
    }

    mutating func heartbeatPunctual(_ name: String) {
        world.peers.notePunctual(name)
        if world.view?.leader?.name == name { leaderSpoke() }
    }

    /// The connection to a member has ended.
    mutating func connectionEnded(_ name: String) {
        world.peers.noteLate(name, at: world.now)
        guard let leader = world.watchedLeader, leader.name == name else { return }
        world.silence.watch(leader.fence)
        world.silence.miss(since: world.now)
    }

    mutating func leaderSpoke() {
        guard world.silence.lastWordAt != nil, let since = world.silence.heard(), let leader = world.view?.leader else {
            return
        }
        record(
            "leader.heardAgain", .action,
            "\(leader.name) answers again, so its silence of \((world.now - since).milliseconds) ms was a false alarm",
            [Fact("leader", leader.name), Fact("fence", leader.fence)])
    }

    mutating func serverAsked(_ id: EffectID, isThere: Bool) {
        _ = world.silence.answered(id, isThere: isThere, at: world.now)
    }

    // MARK: - The end of its term

    /// Frees the leader key, provided that nothing has changed. `sync` says that the old leader may still be alive.
    mutating func carryOutTakeover(_ intention: Intention) -> Bool {
        guard case .endSilentTerm(let leader) = intention, let view = world.view else { return false }
        var sync = view.sync
        sync.ended = EndedTerm(
            leader.fence, lease: max(view.member(leader.name)?.lease ?? .zero, world.settings.ttl))
        commit(
            ClusterChange(
                if: [
                    .leaderVersion(leader.version), .syncVersion(view.syncVersion),
                    .configurationVersion(view.configurationVersion), .migrationVersion(view.migrationVersion),
                ], [.putSync(sync), .releaseLeader, .removeMember(leader.name)]), .takeover)
        return false
    }

    mutating func endedSilentTerm(_ outcome: ChangeOutcome) {
        world.store.reads.distrust(before: world.now)
        world.store.reads.want(at: world.now)
        switch outcome {
        case .committed: record("takeover.ended", .action, "the silent leader's term has ended")
        case .refused(let why):
            world.silence.wait(until: world.now + .milliseconds(50))
            record("takeover.refused", .routine, "the silent leader's term was not ended: \(why)")
        case .notSent(let why), .unknown(let why):
            world.silence.wait(until: world.now + .milliseconds(200))
            trouble(why)
        }
    }
}
