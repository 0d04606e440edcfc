import ClusterModel

/// The steps of an election.
extension HAMachine {
    mutating func carryOut(_ step: Intention.ElectionStep) -> Bool {
        switch step {
        case .begin:
            world.election.compare(at: world.now)
            world.lease.resetPauses()
            world.store.renewals.due(at: world.now)
            askForPositions()
            return true
        case .askPeers: askForPositions()
        case .checkDirectStart(let control): checkDirectStart(control)
        case .yield:
            let now = world.now
            world.election.editVacancy { $0.yieldingSince = now }
        case .canvass(let peers): canvass(peers)
        case .depose(let leader):
            depose(leader)
            return false
        case .acquire(let authorization):
            acquire(authorization)
            return false
        }
        return false
    }

    private mutating func askForPositions() {
        let now = world.now
        let members = world.membersToAsk
        if let vacancy = world.election.vacancy {
            // The store does not notify about the members' keys.
            if vacancy.isOutdated(at: now) { world.store.reads.wantMembers(at: now) }
            for member in vacancy.unasked(among: members) { world.peers.forgetIfUnreachable(member.name) }
        }
        world.election.editVacancy { $0.ask(members, at: now) }
        world.server.samples.due(at: now)
        askPeers()
    }

    /// Something suggests that the leader has failed.
    mutating func suspectLeader(_ cause: String) {
        guard let leader = world.view?.leader, leader.name != world.me, world.term == nil, !world.election.isUnderWay
        else { return }
        world.election.prepare(at: world.now)
        world.store.renewals.due(at: world.now)
        world.store.reads.want()
        record("leader.suspected", .action, cause, [Fact("leader", leader.name)])
        askForPositions()
    }

    /// The store shows no leader. A suspected one may have gone on for a while, so the positions are asked for again.
    mutating func noteVacancy() {
        guard case .preparing = world.election.phase else { return }
        world.election.compare(at: world.now)
        askForPositions()
    }

    /// Logs that a new leader has a higher priority than this standby. The last leader may have chosen it, or it may have
    /// taken the leader key before this member had compared the positions.
    mutating func notePriority(ofNewLeader name: String, _ view: ClusterView, before: ClusterView?) {
        guard let last = world.memory.lastHolder?.name, last != name, last != world.me, world.isRunningStandby,
            world.election.vacancy?.yieldingSince == nil, before?.failover?.candidate == nil,
            let priority = view.member(name)?.tags.failoverPriority
        else { return }
        let own = world.settings.tags.failoverPriority
        guard own > 0, priority > own else { return }
        record(
            "race.behind", .action, ElectionRules.priorityText(name, priority, own: own),
            [Fact("ahead", name), Fact("its_priority", .integer(priority))])
    }

    /// Ends the preparation after a false alarm.
    mutating func keepElection() -> Instant? {
        guard world.election.isUnderWay, world.lease.isNone else { return nil }
        let file = world.server.timelineFile
        var readAt: Instant?
        if world.isOnUnknownTimeline, file.history?.currentTimeline != world.sample?.timeline, file.inFlight == nil {
            if world.now >= file.nextAt { readTimelineFile() } else { readAt = file.nextAt }
        }
        guard case .preparing(let since) = world.election.phase else { return readAt }
        let limit = since + world.settings.ttl + .milliseconds(1)
        if world.now < limit { return world.earliest(limit, readAt) }
        guard world.view?.leader != nil else { return readAt }
        // The leader has renewed its lease all the time.
        world.election.end()
        record("leader.notSuspected", .routine, "the leader still holds the leader key", [])
        return nil
    }

    /// Sends the transaction that takes the leader key.
    private mutating func acquire(_ authorization: Authorization) {
        let id = newID()
        noteEra(in: authorization.change)
        switch authorization.grounds {
        case .retaken: world.failsafe.retake(.committing(id))
        case .bootstrapped: world.lease.acquire(id)
        // It goes to the next store, as a step of the migration.
        case .migrating: return
        case .elected, .named, .handedOver, .ordered, .primary, .standbyCluster, .inherited:
            // No warning of a second primary is due, even if an operator has ended the wait.
            if world.isUnfencedServerAccountedFor, let name = world.unfencedName {
                world.memory.heardUnfenced(name, isHarmless: true)
            }
            world.callbacks.leads(because: reason)
            if authorization.isPrepared { return acquireAsCandidate(id, authorization) }
            world.lease.acquire(id)
        }
        send(.commit(id, authorization.change))
    }
}
