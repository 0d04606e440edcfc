import ClusterModel

/// No member leads. Does this one claim the leader key, or does another go first?
///
/// These rules choose among the members, and keep the choice quick. Whether the chosen one may lead is decided by ``Claim``.
enum ElectionRules {
    /// How long a member that is ahead has to take the leader key itself.
    static let yieldLimit: Duration = .seconds(5)
    /// How long to wait for members that do not answer, if the last leader was stopped by its guard.
    static let guardedWait: Duration = .milliseconds(100)
    /// How long to wait for a member that was there a moment ago: it may be busy, and have the last commits.
    static let answerWait: Duration = .seconds(1)
    /// How long to wait for members that do not respond, if the last leader may be running without a guard.
    static let unfencedWait: Duration = .seconds(2)

    static let noSession = Verdict.wait("store.noSession", "waiting for a session with the store")
    static let staleView = Verdict.wait("store.stale", "waiting for a fresh view of the store")
    static let begin = Verdict(
        "race.begin", .action,
        "the cluster has no leader: starting an election and asking the other members for their WAL positions", [],
        .elect(.begin))

    /// A switchover, a takeover and the expiry of a lease differ in how the leader key becomes free. Then the same rules apply.
    static func elect(_ world: World) -> Verdict? {
        if let verdict = handedOver(world) { return verdict }
        guard let view = world.view else { return nil }
        if let leader = view.leader {
            return PredecessorRules.inherit(leader, world) ?? ReturnedLeaderRules.standBy(leader, world)
                ?? TakeoverRules.depose(leader, world, view)
        }
        guard world.lease.isNone else { return nil }
        return vacant(world, view)?.until(
            world.earliest(VotingRules.letsGoAt(world), StandbyClusterRules.turnToCopy(world)))
    }

    /// The leader reports that it has released its key, which is faster than the store. Whatever is not as expected leads to
    /// the ordinary election.
    private static func handedOver(_ world: World) -> Verdict? {
        guard let candidacy = world.election.candidacy, let release = candidacy.release(at: world.now),
            world.lease.isNone,
            world.now >= world.lease.nextTryAt, !world.lacksSettings
        else { return nil }
        let verdict = Claim(.handedOver(release), settling: world.dueRequest).authorize(
            Verdict(
                "race.handedOver", .action,
                "taking the leader key, which \(candidacy.leader) has released for this member",
                [Fact("candidate", world.me), Fact("position", world.position)]), world)
        if case .elect(.acquire) = verdict.intention { return verdict }
        return nil
    }

    private static func vacant(_ world: World, _ view: ClusterView) -> Verdict? {
        guard world.store.facts != nil else { return noSession }
        guard world.isViewFresh else { return staleView }
        guard world.now >= world.lease.nextTryAt else {
            return .wait(
                "lease.backoff", "waiting before trying to take the leader key again", until: world.lease.nextTryAt)
        }
        if world.isPaused {
            if view.failover?.candidate != nil, let verdict = VotingRules.letGo(world) { return verdict }
            return PauseRules.noLeader(world, view)
        }
        if let verdict = RegistrationRules.unregistered(world, view) { return verdict }
        // A server that is down is started in any case, because it can serve reads.
        if world.isServerUp, let obstacle = world.strictObstacle {
            return Objection.obstacle(obstacle.text).verdict(world)
        }
        guard let vacancy = world.election.vacancy else { return begin }
        if let verdict = VotingRules.letGo(world) { return verdict }
        if let facts = world.dataDirectory { return whileDown(world, facts) }
        guard world.isServerUp, let sample = world.sample, !world.isSampleOld else {
            return .wait("race.noAnswer", "not taking part in the election: PostgreSQL does not respond")
        }
        // PostgreSQL would end at its promotion.
        if let verdict = RestartRules.raised(world) ?? StandbyClusterRules.stopToCopy(world, sample) { return verdict }
        if let request = world.dueRequest, request.candidate == world.me, world.needsNoComparison {
            return Claim(.named, settling: request).authorize(
                Verdict(
                    "race.candidate", .action, "taking the leader key as the requested candidate",
                    [Fact("candidate", world.me), Fact("position", sample.position)]), world)
        }
        // A member that cannot win does not wait for the others' answers.
        let objections = world.ownObjections
        if let objection = objections.first(where: { !$0.concernsPosition }) { return objection.verdict(world) }
        return HeadStart.verdict(world) ?? objections.first?.verdict(world) ?? compete(world, vacancy, sample, view)
    }

    /// PostgreSQL is down. It starts as a standby first, because an election needs its position.
    static func whileDown(_ world: World, _ facts: DataDirectoryFacts) -> Verdict? {
        guard case .initialized(let control) = facts else { return nil }
        if let verdict = JobRules.backoff(world) { return verdict }
        let isTwinOfRemote = world.rejoin.twin != nil && world.isStandbyCluster
        if world.rejoin.needsClone != nil || isTwinOfRemote || world.isTwin(on: world.timeline(of: control)) {
            guard let turn = StandbyClusterRules.turnToCopy(world), world.now >= turn else {
                let why = world.rejoin.needsClone.map { " (\($0))" } ?? ""
                return .wait(
                    "race.needsClone",
                    "this member must be reinitialized: waiting for a leader\(why)\(world.remedyForRequestedCopy)")
            }
            return Claim(.standbyCluster, settling: world.view?.failover).authorize(
                Verdict("race.copier", .action, "taking the leader key, to copy the remote cluster's data"), world)
        }
        guard world.guardian.isReady else { return .wait("guard.waiting", "waiting for the guard") }
        if let verdict = HandoverRules.takenBack(world, control) ?? ResumeRules.claim(world, control) { return verdict }
        if let verdict = HeadStart.verdict(world) { return verdict }
        return Verdict(
            "race.startFirst", .action, "the cluster has no leader: starting as a standby to take part in the election",
            [Fact("timeline", control.timeline), Fact("state", control.state.rawValue)],
            .startJob(.start(.standby(StandbyClusterRules.upstreamAtStart(world, control)))))
    }

    private static func compete(
        _ world: World, _ vacancy: Vacancy, _ sample: PostgresSample, _ view: ClusterView
    ) -> Verdict {
        let peers = world.otherMembers.filter { $0.apiURL != nil }
        let heard = peers.compactMap { lastAnswer(of: $0.name, world, vacancy) }
        let unasked = vacancy.unasked(among: world.membersToAsk).map(\.name)
        let unheard = peers.map(\.name).filter { name in
            !heard.contains { $0.name == name } && !hasGivenWay(name, world) && !unasked.contains(name)
        }
        // The last leader may have sent WAL until its end.
        if sample.takenAt < vacancy.askedAt, world.now < vacancy.askedAt + unfencedWait {
            return .wait(
                "race.measuring", "waiting for this member's current WAL position", [Fact("position", sample.position)],
                until: vacancy.askedAt + unfencedWait)
        }
        if let verdict = stillReceiving(world, vacancy, sample) { return verdict }
        var facts = [
            Fact("position", sample.position), Fact("timeline", sample.timeline), Fact("heard", heard.map(\.name)),
            Fact("silent", unheard), Fact("last_holder", world.memory.lastHolder?.name),
            Fact("last_holder_fence", world.memory.lastHolder.map { $0.guardCoverage?.rawValue ?? "unknown" }),
        ]
        if !unasked.isEmpty { facts.append(Fact("joined", unasked)) }
        if let verdict = wait(for: unheard, world, vacancy, facts) { return verdict }
        if let primary = heard.first(where: { isRival($0, world, vacancy) }) {
            return .wait(
                "race.livePrimary",
                "not taking part in the election: \(primary.name) reports that it is a running primary",
                facts + [Fact("primary", primary.name)], until: world.earliest(vacancy.since + answerWait)
            ).askingAgain(world)
        }
        if let verdict = giveWay(among: heard, world, vacancy, sample, &facts) { return verdict }
        return Claim(.elected, settling: view.failover).authorize(
            Verdict("race.acquire", .action, "taking the leader key: no eligible member is ahead", facts), world
        ).afterAskingEveryone(world)
    }

    /// A member's answer to the last question, unless it has become unreachable since.
    private static func lastAnswer(of name: String, _ world: World, _ vacancy: Vacancy) -> PeerStatus? {
        guard let peer = world.peers.answer(of: name, since: vacancy.askedAt) else { return nil }
        return (world.peers.unreachableSince(name) ?? .distantPast) < peer.askedAt ? peer : nil
    }

    /// Nil once these members have had their time to respond.
    private static func wait(for unheard: [String], _ world: World, _ vacancy: Vacancy, _ facts: [Fact]) -> Verdict? {
        let patience = world.wasHolderGuarded ? guardedWait : unfencedWait
        let deadlines = unheard.map { name in
            // A member that was unreachable before is waited for only as long as the last leader's guard requires. It may
            // have returned by the time that the answers are outdated.
            if let since = world.peers.unreachableSince(name) {
                return max(min(vacancy.askedAt, since), vacancy.refreshedAt) + patience
            }
            return vacancy.askedAt + (name == world.memory.lastHolder?.name ? patience : max(patience, answerWait))
        }
        guard let last = deadlines.max(), world.now < last else { return nil }
        return .wait(
            "race.asking", "waiting for the other members' WAL positions",
            facts + [Fact("patience_ms", milliseconds: patience)], until: last)
    }

    /// Leaves the leader key to a better member, but not for ever: that member may be unable to take it.
    private static func giveWay(
        among heard: [PeerStatus], _ world: World, _ vacancy: Vacancy, _ sample: PostgresSample, _ facts: inout [Fact]
    ) -> Verdict? {
        guard let (ahead, text) = better(among: heard, world, sample) else { return nil }
        facts += [
            Fact("ahead", ahead.name), Fact("its_position", ahead.position), Fact("its_timeline", ahead.timeline),
            Fact("its_priority", .integer(ahead.tags.failoverPriority)),
        ]
        guard let since = vacancy.yieldingSince else {
            return Verdict("race.behind", .action, text, facts, .elect(.yield))
        }
        if world.now < since + yieldLimit {
            return Verdict("race.behind", .action, text, facts).until(since + yieldLimit).askingAgain(world)
        }
        facts.append(Fact("yielded_ms", milliseconds: world.now - since))
        return nil
    }

    /// Whether a member says that it is a running primary, and may take the leader key as such.
    static func isLivePrimary(_ peer: PeerStatus, _ world: World) -> Bool {
        peer.mayBeRunningPrimary && peer.name != world.deposedLeader
            && !peer.watchdogFailed && world.otherMembers.first { $0.name == peer.name }?.tags.isNoFailover != true
    }

    /// Whether such a primary keeps this member from leading.
    private static func isRival(_ peer: PeerStatus, _ world: World, _ vacancy: Vacancy) -> Bool {
        guard isLivePrimary(peer, world) else { return false }
        // Once enough voters have left the primary of a pause to elect this member, it completes no commit.
        if peer.name == world.unfencedName, world.syncInForce.quorum > 0, world.hasLetGo,
            world.syncInForce.hasVoter(world.me)
        {
            return false
        }
        // A leader with a guard has stopped before its lease can pass to another member, and an earlier answer of it may be
        // out of date. If it still answers as the primary afterwards, it leads by grants in a store that went back.
        return peer.guardCoverage != .guarded || peer.askedAt >= vacancy.since || world.now < vacancy.since + answerWait
    }

    /// A member that goes first, and why: by its data, then by its host, its copies of logical slots, its zone and its priority.
    /// Only data goes before the candidate of a request.
    static func better(among heard: [PeerStatus], _ world: World, _ sample: PostgresSample) -> (
        PeerStatus, String
    )? {
        let mine = (sample.timeline, sample.position)
        for peer in heard where world.isEligible(peer) {
            let theirs = world.progress(of: peer)
            if theirs > mine {
                return (
                    peer,
                    "Wal position of \(peer.name) is ahead of my wal position [\(sample.position)]: leaving the leader key to that member"
                )
            }
            let isTie = theirs == mine && peer.name != world.memory.lastHolder?.name
            if isTie, world.dueRequest?.candidate != world.me, let why = preference(for: peer, world) {
                return (peer, why)
            }
        }
        return nil
    }

    /// Why a member with the same data goes first; nil if it does not.
    private static func preference(for peer: PeerStatus, _ world: World) -> String? {
        let own = world.ownRank
        let other = world.rank(of: peer)
        guard other > own else { return nil }
        if other.host > own.host, let why = world.obstacles.first?.text ?? world.databases.mismatches.first {
            return "\(why): leaving the leader key to \(peer.name)"
        }
        if other.slotCopies > own.slotCopies {
            return
                "\(peer.name) has the same data and more usable copies of logical slots: leaving the leader key to that member"
        }
        if other.zone > own.zone {
            let why = world.dueRequest?.zone == nil ? "like the last leader" : "as the switchover specifies"
            let zone = world.isPreferred(peer.tags) ? "the preferred zone" : "zone \(peer.tags.zone ?? ""), \(why)"
            return "\(peer.name) has the same data and is in \(zone): leaving the leader key to that member"
        }
        return priorityText(peer.name, other.priority, own: own.priority)
    }

    /// Patroni's sentence, for which operators search their logs.
    static func priorityText(_ name: String, _ priority: Int64, own: Int64) -> String {
        "\(name) has equally tolerable WAL position and priority \(priority), while this node has priority \(own)"
    }

    /// The last leader, if it reported during its term that its PostgreSQL is down, or if the standbys have deposed it. Its
    /// position does not matter.
    private static func hasGivenWay(_ name: String, _ world: World) -> Bool {
        if name == world.deposedLeader { return true }
        guard name == world.memory.lastHolder?.name, let peer = world.peers[name] else { return false }
        return peer.acceptsNoWrites && peer.askedAt >= world.memory.leaderSince
    }
}

extension Verdict {
    /// The same while this member waits for something that other members report only when they are asked.
    func askingAgain(_ world: World) -> Verdict {
        guard let due = world.election.vacancy?.askAgainAt else { return self }
        if world.now < due { return until(due) }
        return Verdict(rule, weight, text, facts, .elect(.askPeers))
    }

    /// Puts off taking the leader key until every member in the store has been asked, and recently. Members that keep joining
    /// cause at most ``Vacancy/mostRepeats`` more questions.
    func afterAskingEveryone(_ world: World) -> Verdict {
        guard case .elect(.acquire) = intention, let vacancy = world.election.vacancy, let view = world.view else {
            return self
        }
        let unasked = vacancy.unasked(among: world.membersToAsk).map(\.name)
        let mayRepeat = !unasked.isEmpty && vacancy.repeats < Vacancy.mostRepeats
        if mayRepeat || vacancy.isOutdated(at: world.now) {
            return Verdict(
                "race.asking", .routine, "asking the other members for their WAL positions again",
                [Fact("joined", unasked)], .elect(.askPeers))
        }
        let readBy = vacancy.refreshedAt + ElectionRules.answerWait
        guard view.requestedAt < vacancy.refreshedAt, world.now < readBy else { return self }
        return .wait("race.asking", "reading the members' keys again", until: readBy)
    }
}

extension World {
    /// The other members that have a key in the store.
    var membersToAsk: [Vacancy.Addressee] {
        (view?.members ?? []).filter { $0.name != me }.compactMap { member in
            member.apiURL.map { Vacancy.Addressee(name: member.name, apiURL: $0, session: member.session) }
        }
    }

    /// Whether this member, as the candidate of the request, leads whatever WAL the others have: an operator accepts the loss, the
    /// leader has said that it has all WAL, or a remote cluster has it.
    var needsNoComparison: Bool { isOrderedToLead || hasAllWALOfLeader || isStandbyCluster }

    /// The switchover or failover in the store, unless it is scheduled for later.
    var dueRequest: FailoverRequest? { view?.failover.flatMap { $0.scheduledAt ?? wall > wall ? nil : $0 } }
}
