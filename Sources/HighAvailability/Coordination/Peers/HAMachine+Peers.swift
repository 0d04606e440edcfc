import ClusterModel

/// What the other members report, and when they are asked.
extension HAMachine {
    mutating func handle(_ status: PeerStatus) {
        if let why = world.mismatch(in: status) { return noteOccupant(status, why) }
        if let known = world.peers[status.name] {
            if known.askedAt > status.askedAt { return world.peers.heardLate(status) }
            if known.state != status.state || known.role != status.role || known.tags != status.tags {
                // Its key in the store will say so in a moment, and the store does not notify about that.
                world.store.reads.wantMembers(at: world.now + .seconds(1))
                lookAtStandbys()
            }
            // Nor about the key `failsafe`, which a candidate has to know even if the store loses it.
            if let list = status.failsafeList, list != known.failsafeList,
                list != world.view?.failsafeVersion?.description
            {
                world.store.reads.want()
            }
            // Nor about the roster, from which a member was removed whose slot is no longer needed.
            if status.removals > known.removals { world.store.reads.want() }
        }
        if status.isStalled || world.peers[status.name]?.isStalled == true {
            world.health.noteStalled(status.name, at: world.now)
        }
        world.peers.heard(status)
        noteHandover(status)
        noteAdvance(of: status)
        noteUnfenced(status)
        judgeNumbers(of: status)
        noteTimeline(of: status)
        noteGrant(of: status)
        settleUnlisted()
        guard let leader = world.view?.leader, leader.name == status.name else { return }
        leaderAnswered(leader)
        // Of a server that is down, the guard has nothing to stop. What counts is how it was while it ran.
        if !status.acceptsNoWrites { world.memory.noteGuard(of: status.guardCoverage) }
        if world.hasResumed(status) { world.memory.noteResumed() }
        if world.isPausedUnseen(status) { world.memory.notePaused() }
        if status.role == .primary, let current = world.view?.currentTimeline,
            let timeline = world.timeline(of: status), current < timeline
        {
            world.store.reads.want()
        }
    }

    /// Another agent answers at a member's address. Its status is no vote of that member, and its heartbeats are no sign of life.
    private mutating func noteOccupant(_ status: PeerStatus, _ why: String) {
        // The member has answered since, from another address.
        if let known = world.peers[status.name], known.askedAt > status.askedAt { return }
        connectionEnded(status.name)
        notePeerSilent(status.name, why)
        world.peers.noteOccupant(status)
    }

    mutating func notePeerSilent(_ name: String, _ why: String) {
        let isNews = world.peers.missed(name, why, at: world.now)
        lookAtStandbys()
        world.grants.fellSilent(name, at: world.now)
        if isNews, world.view?.leader?.name == name { leaderStoppedAnswering("\(name) does not respond: \(why)") }
    }

    /// Asks these members for their status; without names, all.
    mutating func askPeers(_ names: [String]? = nil) {
        let peers = world.peerAddresses.filter { names?.contains($0.name) ?? true }
        if !peers.isEmpty { emit(.queryPeers(peers, within: .seconds(2))) }
    }

    /// Keeps one connection to each member of the view.
    mutating func keepPeers() -> Instant? {
        guard let view = world.view else { return nil }
        // The members change with the view only, unless an unfenced leader is waited for.
        if world.peers.isNews(viewedAt: view.requestedAt) || world.isUnfencedAddressTaken { watch(world.peerAddresses) }
        let deadlines = [keepLeaderAsked(), keepMissedPeersAsked()]
        return world.earliest(deadlines)
    }

    /// A member that has missed one question would count as unreachable until it has news, although its heartbeats arrive.
    /// And a Patroni does not report that it is back at its address.
    private mutating func keepMissedPeersAsked() -> Instant? {
        let missed = world.peers.worthAskingAgain
        guard let since = missed.values.min() else { return nil }
        let due = max(since, world.peers.askedAgainAt) + .seconds(5)
        guard world.now >= due else { return due }
        world.peers.askedAgain(at: world.now)
        askPeers(Array(missed.keys))
        return nil
    }

    private mutating func watch(_ wanted: [PeerAddress]) {
        guard world.peers.watch(wanted) else { return }
        emit(.watchPeers(wanted))
        for name in world.grants.heard.keys where !world.peers.isWatched(name) {
            world.grants.fellSilent(name, at: world.now)
        }
    }

    /// Asks a leader from which this member should stream, and does not yet. It may never report by itself.
    private mutating func keepLeaderAsked() -> Instant? {
        let isWaiting = !world.isServerUp && world.job == nil && !world.isPaused
        guard world.isLagging || isWaiting || world.rollback.unlisted != nil || world.needsReportAfterPause,
            let leader = world.view?.leader,
            // A leader that hands over reports each step.
            world.peers[leader.name]?.handover == nil,
            let peer = world.peerAddresses.first(where: { $0.name == leader.name })
        else { return nil }
        let nextFileAt = readOwnHistory()
        if world.now >= nextLeaderQuestion {
            world.peers.askedLeader(at: world.now)
            emit(.queryPeers([peer], within: .seconds(2)))
        }
        return world.earliest(nextLeaderQuestion, nextFileAt)
    }

    private var nextLeaderQuestion: Instant {
        let askedAt = world.peers.leaderAskedAt
        return askedAt + world.degraded.pause(after: askedAt, least: .seconds(2), most: .seconds(10))
    }

    /// A standby that does not stream may have another history than the cluster.
    private mutating func readOwnHistory() -> Instant? {
        let file = world.server.timelineFile
        guard let sample = world.sample, sample.timeline.number > 1,
            let since = world.server.receiving.notStreamingSince, file.inFlight == nil,
            file.history?.currentTimeline != sample.timeline
        else { return nil }
        let due = max(since + FollowRules.divergencePatience, file.nextAt)
        if world.now >= due { readTimelineFile() }
        return due
    }

    mutating func readTimelineFile() {
        let id = newID()
        world.server.timelineFile.read(id)
        emit(.readHistory(id))
    }
}
