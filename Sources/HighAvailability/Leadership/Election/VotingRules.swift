import ClusterModel

/// Who may lead after a synchronous primary: any standby that `sync` names, and with a quorum only one that enough of the
/// others vote for.
///
/// An acknowledged commit is on some of the standbys. A candidate that is not behind so many voters has it.
enum VotingRules {
    /// How long a candidate that an operator has named waits for votes before it leads without them.
    private static let orderedPatience: Duration = .seconds(10)

    /// A voter first disconnects from the last primary. If that primary was only frozen and resumes, this standby then
    /// acknowledges none of its commits.
    static func letGo(_ world: World) -> Verdict? {
        guard let due = letsGoAt(world), world.now >= due else { return nil }
        return Verdict(
            "race.letGo", .action,
            "disconnecting from the last primary, so that this member's vote counts in the election", [],
            .startJob(.follow(nil)))
    }

    /// When this member leaves the stream; nil if it need not, or not as things stand.
    static func letsGoAt(_ world: World) -> Instant? {
        // A candidate that has started since the store went back goes by what the store shows now.
        let states = [world.rememberedSync, world.isSynchronous ? world.view?.sync ?? SyncState() : SyncState()]
        // A deposed leader may be alive, so even a candidate that needs no votes leaves it first.
        // A standby that loses the store just as failsafe mode ends, and misses the leader's message about that, leaves
        // a healthy leader until it reaches the store again. If that leader has really failed, another standby needs
        // this vote.
        guard states.contains(where: { $0.needsVote(of: world.me) }),
            world.isRunningStandby, !world.hasLetGo, world.job == nil, world.server.receiving.upstream != .some(nil)
        else { return nil }
        // A leader that lost its key during a pause is not replaced while it answers as the primary. Its commits need the
        // voters.
        guard let name = world.unfencedName, world.view?.failover?.candidate == nil, !world.peers.isUnreachable(name),
            let began = world.election.began
        else { return world.jobs.nextAt }
        guard let peer = world.peers[name] else { return max(world.jobs.nextAt, began + ElectionRules.answerWait) }
        return ElectionRules.isLivePrimary(peer, world) ? nil : world.jobs.nextAt
    }

    /// Why the synchronous standbys have not elected this member yet; nil if they have, or need not. Adds the votes to `facts`.
    static func missingVotes(_ world: World, _ request: FailoverRequest?, _ facts: inout [Fact]) -> Verdict? {
        let sync = world.syncInForce
        if let verdict = afterTakeover(world, isElected: sync.hasVoter(world.me) && !world.rejoin.isIncomplete) {
            return verdict
        }
        // The last leader has everything that it has acknowledged. A leader that has just given way may not have found a
        // candidate with everything. Another running primary may have been replaced while its host was frozen.
        let isPromotedByHand = world.isPaused && world.isRunningPrimary
        guard sync.quorum > 0, sync.leader != world.me, !isPromotedByHand else { return nil }
        guard let free = world.election.vacancy?.since else { return ElectionRules.begin }
        let withoutVotesAt = request?.orders(world.me) == true ? free + orderedPatience : nil
        if let withoutVotesAt, world.now >= withoutVotesAt { return afterTakeover(world, isElected: false) }
        let mine = (world.sample?.timeline ?? Timeline(0), world.position ?? .zero)
        let votes = world.peers.all.filter { peer in
            guard sync.hasVoter(peer.name), counts(peer, world, since: free), let timeline = world.timeline(of: peer),
                let position = peer.position
            else { return false }
            // A voter must still have what it had confirmed. One that only lags behind the others does.
            let isIntact = world.acknowledged.map { peer.reaches($0.toVote(peer.name), on: $0.timeline) } ?? true
            return isIntact && (timeline, position) <= mine
        }
        let tally = [
            Fact("votes", votes.map(\.name).sorted()), Fact("needed", .integer(Int64(sync.quorum))),
            Fact("sync_standby", sync.standbys),
        ]
        facts += tally
        if votes.count >= sync.quorum { return nil }
        let confirmed = (votes.map(\.name) + [world.me]).map(SynchronousNames.fold)
        let awaited = sync.standbys.filter { !confirmed.contains(SynchronousNames.fold($0)) }
        return .wait(
            "race.votes",
            "not taking the leader key until \(sync.quorum) of the other synchronous standbys can confirm that this member is not behind"
                + (awaited.isEmpty ? "" : " (waiting for \(awaited.joined(separator: ", ")))"),
            tally, until: withoutVotesAt
        ).askingAgain(world)
    }

    /// The last leader was deposed, and may be alive until its lease expires. It can complete nothing without the standbys that
    /// `sync` names.
    private static func afterTakeover(_ world: World, isElected: Bool) -> Verdict? {
        // Once the lease has expired, the old leader has stopped.
        guard let sync = world.view?.sync, let ended = sync.ended, sync.leader != world.me,
            let until = world.deposedLeaseUntil
        else { return nil }
        let facts = [Fact("leader", sync.leader), Fact("fence", ended.fence)]
        if isElected {
            guard world.hasLetGo || !world.isRunningStandby else {
                return .wait(
                    "race.letGo", "disconnecting from the last primary before taking the leader key", facts,
                    until: until)
            }
            // Its clients would read stale rows.
            guard let stoppedAt = world.leaderHealth.deposed?.stoppedAt, world.now < stoppedAt else { return nil }
            return .wait(
                "race.endedTerm",
                "waiting until \(sync.leader ?? "the last leader") has stopped PostgreSQL, in case it is only cut off",
                facts + [Fact("for_ms", milliseconds: stoppedAt - world.now)], until: min(stoppedAt, until))
        }
        return .wait(
            "race.endedTerm",
            "waiting until the lease of \(sync.leader ?? "the last leader") has expired, because the synchronous standbys have not elected this member",
            facts + [Fact("for_ms", milliseconds: until - world.now)], until: until)
    }

    /// Whether a voter has left the last leader's stream, and will not acknowledge anything before this election is over.
    private static func counts(_ peer: PeerStatus, _ world: World, since free: Instant) -> Bool {
        // Whoever takes the leader key changes the version of `/sync`, and our own transaction compares it. So no leader
        // came in between, however old the answer is.
        if let ballot = peer.ballot { return peer.hasLetGo && ballot == world.view?.syncVersion }
        // A voter names no ballot if it has not read the store, or if the store has lost `/sync`. A Patroni does not say whether
        // it has left the stream.
        return world.peers.answer(of: peer.name, since: free) != nil && (peer.hasLetGo || peer.guardCoverage == nil)
    }
}

extension SyncState {
    /// Whether a member is one of the synchronous standbys, which vote.
    func hasVoter(_ name: String) -> Bool {
        let name = SynchronousNames.fold(name)
        return standbys.contains { SynchronousNames.fold($0) == name }
    }

    func needsVote(of name: String) -> Bool { (quorum > 0 || ended != nil) && hasVoter(name) }
}

extension World {
    /// Whether an election counts this standby's vote.
    var isVoteNeeded: Bool { rememberedSync.needsVote(of: me) }

    /// Whether this standby has disconnected from the last primary. Only then is its WAL position final, so that it can vote.
    var hasLetGo: Bool {
        guard isRunningStandby, view?.leader == nil, let sample, sample.receiver == nil, sample.hasReadOwnWAL,
            server.receiving.upstream == .some(nil), !rejoin.isIncomplete, !hasLostConfirmedWAL,
            unprovenTimelineEnd == nil, !hidesReceivedTimeline(sample)
        else { return false }
        return sample.takenAt >= server.receiving.upstreamSince
    }

    /// Whether replay stands before WAL of a later timeline, which only an earlier instance of the agent has seen arrive. The
    /// sample's timeline would make that WAL pass for less than any on the later one.
    private func hidesReceivedTimeline(_ sample: PostgresSample) -> Bool {
        guard let marker = lineage.marker, marker.timeline > sample.timeline, isStreamed(marker) else { return false }
        return sample.replayBacklog > 0 && sample.replayLSN ?? .zero <= end(of: sample.timeline) ?? .last
    }
}
