import ClusterModel

/// No member leads. May this one take the leader key?
enum RaceRules {
    /// How long a member that is ahead has to take the leader key itself.
    static let yieldLimit: Duration = .seconds(5)
    /// How long to wait for members that do not answer, if the last leader was stopped by its guard.
    static let guardedWait: Duration = .milliseconds(100)
    /// How long to wait for a member that was there a moment ago: it may be busy, and have the last commits.
    static let answerWait: Duration = .seconds(1)
    /// The same if the last leader may be alive without a guard.
    static let unfencedWait: Duration = .seconds(2)
    /// How soon the other members are asked again during a race. The interval grows.
    static let askInterval: Duration = .milliseconds(500)
    /// How long the last leader waits for another member to take the leader key.
    static let holderWait: Duration = .seconds(1)
    /// How long the others wait for a candidate that was named.
    static let candidateWait: Duration = .seconds(2)

    static func race(_ world: World) -> Verdict? {
        let voted = VotingRules.gate(AcknowledgedRules.gate(judge(world), world), world)
        return MajorityRules.gate(HostRules.gate(voted, world), world)
    }

    private static func judge(_ world: World) -> Verdict? {
        guard let view = world.view, view.leader == nil, world.lease.isNone else { return nil }
        guard world.store.facts != nil else { return .wait("store.noSession", "waiting for a session with the store") }
        guard world.isViewFresh else { return .wait("store.stale", "waiting for a fresh view of the store") }
        guard world.now >= world.lease.nextTryAt else {
            return .wait("lease.backoff", "waiting before trying to take the leader key again")
        }
        if world.isPaused {
            if view.failover?.candidate != nil, let verdict = VotingRules.letGo(world) { return verdict }
            return PauseRules.noLeader(world, view)
        }
        if let verdict = RegistrationRules.unregistered(world, view) { return verdict }
        // A server that is down is started in any case, because it can serve reads.
        if world.isServerUp, let refusal = HostRules.refusal(world) { return refusal }
        guard let race = world.race, let free = race.freeSince else {
            return Verdict(
                "race.begin", .action, "the cluster has no leader: asking the other members for their positions", [],
                .beginRace(cause: "no leader"))
        }
        if let verdict = VotingRules.letGo(world) { return verdict }
        if case .down(let facts) = world.server.phase { return whileDown(world, facts) }
        guard world.isServerUp, let sample = world.sample, !world.isSampleOld else {
            return .wait("race.noAnswer", "not competing to be the leader: PostgreSQL does not answer")
        }
        // PostgreSQL would end at its promotion.
        if let verdict = RestartRules.raised(world) { return verdict }
        if let why = StandbyClusterRules.stopToCopy(world, sample) ?? unfit(world, sample, view) { return why }

        if let request = view.failover, let verdict = requested(world, request, sample, free) { return verdict }
        if let verdict = behindPublished(world, sample, view) { return verdict }
        return CandidacyRules.headStart(world, free) ?? compete(world, race, free, sample, view)
    }

    /// What keeps this member out of every race.
    static func unfit(_ world: World, _ sample: PostgresSample, _ view: ClusterView) -> Verdict? {
        if world.now < world.lease.sitOutUntil {
            return .wait(
                "race.sitOut", "not competing for a while, because this member has just failed to lead",
                [Fact("for_ms", milliseconds: world.lease.sitOutUntil - world.now)])
        }
        if world.settings.tags.isNoFailover {
            return Verdict(
                "race.noFailover", .action, "following a different leader because I am not allowed to promote")
        }
        if world.settings.requiresGuard, !world.guardian.isReady {
            return .wait("race.noGuard", "not competing to be the leader: the guard is not ready")
        }
        if world.isTwin(on: sample.timeline) {
            return .wait("race.twin", "not competing to be the leader: another promotion also created our timeline")
        }
        if world.rejoin.needsClone != nil {
            return .wait("race.needsClone", "not competing to be the leader: our data must be copied again")
        }
        if world.rejoin.isIncomplete, !world.syncInForce.standbys.isEmpty, world.syncInForce.admits(world.me),
            !VotingRules.isOrdered(world, view.failover)
        {
            return .wait(
                "race.incomplete",
                "not competing to be the leader: our data was replaced, or promoted beside the leader, and may lack commits; if "
                    + "no member has them, run `matriarch failover --candidate \(world.me)`")
        }
        if let verdict = FailsafeRules.unlisted(world, view) { return verdict }
        if !world.syncInForce.admits(world.me), !VotingRules.isOrdered(world, view.failover) {
            return .wait(
                "race.notInSync", "not competing to be the leader: this member is not a synchronous standby",
                [
                    Fact("sync_leader", view.sync.leader),
                    Fact("sync_standby", .array(view.sync.standbys.map(JSONValue.string))),
                ])
        }
        if let verdict = AcknowledgedRules.refusal(world) { return verdict }
        if let holder = world.awaitedUnfencedHolder, view.failover?.candidate != world.me {
            return Verdict(
                "race.unfencedHolder", .warning,
                world.memory.unfenced?.isOnlyUpstream == true
                    ? "this standby was streaming from \(holder), which may still accept writes: waiting until it does not "
                        + "answer as a primary, or an operator orders a failover"
                    : "\(holder) lost the leader key during a pause and may still accept writes: waiting until it reports that it does not, "
                        + "or neither it nor its PostgreSQL has answered for \(world.settings.ttl.milliseconds / 1000) s, or an operator "
                        + "orders a failover",
                [Fact("holder", holder)])
        }
        return nil
    }

    /// Whether the server or the data here is a primary's.
    static func wasPrimary(_ world: World) -> Bool {
        guard let control = world.control else { return world.isRunningPrimary }
        return control.state != .shutDownInRecovery && control.state != .inArchiveRecovery
    }

    /// PostgreSQL is down. It starts as a standby first, because a race needs its position.
    static func whileDown(_ world: World, _ facts: DataDirectoryFacts) -> Verdict? {
        guard case .initialized(let control) = facts else { return nil }
        if world.now < world.jobs.nextAt {
            return .wait("job.backoff", "waiting before the next attempt", [Fact("failure", world.jobs.lastFailure)])
        }
        let timeline = world.timeline(of: control)
        if world.rejoin.needsClone != nil || world.rejoin.twin != nil && world.isStandbyCluster
            || world.isTwin(on: timeline)
        {
            if StandbyClusterRules.mayLeadToCopy(world) {
                return Verdict(
                    "race.copier", .action, "taking the leader key, to copy the remote cluster's data", [],
                    .acquire(settling: world.view?.failover, systemIdentifier: nil))
            }
            return .wait("race.needsClone", "our data must be copied again: waiting for a leader")
        }
        guard world.guardian.isReady else { return .wait("guard.waiting", "waiting for the guard") }
        if let verdict = HandoverRules.takenBack(world, control) { return verdict }
        // During a handover the candidate takes the leader key in a moment. A start now would only delay our return.
        if let request = world.view?.failover, let candidate = request.candidate, candidate != world.me,
            let free = world.race?.freeSince, world.now - free < candidateWait, !world.peers.isUnreachable(candidate)
        {
            return .wait("race.holdBack", "leaving the leader key to \(candidate)", [Fact("candidate", candidate)])
        }
        // Right after a leader was lost, another member takes the leader key within moments. Then we can start as its
        // standby.
        if let free = world.race?.freeSince, world.memory.lastHolder?.name == world.me, world.now - free < holderWait,
            world.otherMembers.contains(where: { !$0.tags.isNoFailover && !world.peers.isUnreachable($0.name) })
        {
            return .wait("race.holdBack", "waiting a moment for another member to take over")
        }
        return Verdict(
            "race.startFirst", .action, "the cluster has no leader: starting as a standby to compete",
            [Fact("timeline", control.timeline), Fact("state", control.state.rawValue)],
            .startJob(.start(.standby(StandbyClusterRules.upstreamAtStart(world, control)))))
    }

    /// How long a standby cluster waits for a member with usable data before another one leads and copies the remote
    /// cluster's.
    static let copierWait: Duration = .seconds(10)

    /// A switchover or failover waits for its candidate.
    private static func requested(
        _ world: World, _ request: FailoverRequest, _ sample: PostgresSample, _ free: Instant
    ) -> Verdict? {
        if let scheduled = request.scheduledAt, scheduled > world.wall { return nil }
        guard let candidate = request.candidate else {
            // A switchover to any member but the leader that gave way.
            guard request.leader == world.me else { return nil }
            if world.now - free < candidateWait, likelySuccessor(world) != nil {
                return .wait("race.gaveWay", "this member gave up the leadership: the others go first")
            }
            return nil
        }
        let facts = [Fact("candidate", candidate), Fact("position", sample.position)]
        if candidate == world.me {
            guard sample.isInRecovery || world.isRunningPrimary else { return nil }
            return Verdict(
                "race.candidate", .action, "taking the leader key as the requested candidate", facts,
                .acquire(settling: request, systemIdentifier: nil))
        }
        let waited = world.now - free
        if waited < patience(for: candidate, world, sample), !world.peers.isUnreachable(candidate) {
            return .wait("race.holdBack", "leaving the leader key to \(candidate)", facts)
        }
        return nil
    }

    /// How long the others wait for a named candidate. After the standbys have ended a term, only a member that they elect can
    /// lead at once, and a request for another one must not delay that.
    private static func patience(for candidate: String, _ world: World, _ sample: PostgresSample) -> Duration {
        guard world.endedLeader != nil else { return candidateWait }
        guard let peer = world.peers[candidate], isEligible(peer, world), world.peers.lateSince(candidate) == nil,
            VotingRules.isVoter(candidate, world.syncInForce),
            !peer.hasLetGo || !world.hasLetGo || peer.position ?? .zero >= sample.position
        else { return .zero }
        return CandidacyRules.headStart
    }

    private static func behindPublished(_ world: World, _ sample: PostgresSample, _ view: ClusterView) -> Verdict? {
        if let current = view.currentTimeline, current > sample.timeline,
            world.settings.checkTimeline || !sample.isInRecovery
        {
            return .wait(
                "race.timeline", "not competing to be the leader: our timeline is behind the cluster's",
                [Fact("timeline", sample.timeline), Fact("cluster_timeline", current)])
        }
        guard let published = view.status?.optime else { return nil }
        // WAL beyond the end of our timeline is not the cluster's, and makes up for nothing.
        let shared = min(sample.position, world.end(of: world.reachedTimeline(sample)) ?? sample.position)
        let lag = published.bytes(aheadOf: shared)
        // A member that `sync` names, and that has what was acknowledged, may lead however much was written besides.
        if lag > world.settings.maximumLagOnFailover, world.acknowledged == nil {
            return .wait(
                "race.lag", "not competing to be the leader: too far behind the leader's last known position",
                [
                    Fact("position", sample.position), Fact("published", published),
                    Fact("lag", .integer(Int64(clamping: lag))),
                    Fact("maximum_lag_on_failover", .integer(Int64(clamping: world.settings.maximumLagOnFailover))),
                ])
        }
        return nil
    }

    private static func compete(
        _ world: World, _ race: Race, _ free: Instant, _ sample: PostgresSample, _ view: ClusterView
    ) -> Verdict? {
        let peers = world.otherMembers.filter { $0.apiURL != nil }
        // Only answers since the leader was suspected count. A member that is known not to answer is waited for only as
        // long as the last leader's guard requires.
        let heard = peers.compactMap { member -> PeerStatus? in
            guard let peer = world.peers.answer(of: member.name, since: race.since),
                (world.peers.unreachableSince(member.name) ?? .distantPast) < peer.askedAt
            else { return nil }
            return peer
        }
        let unheard = peers.filter { member in
            !heard.contains { $0.name == member.name } && !hasGivenWay(member.name, world)
        }
        let patience = world.wasHolderGuarded ? guardedWait : unfencedWait
        let waited = world.now - race.since
        // The last leader may have sent WAL until its end.
        if sample.takenAt < race.since, waited < unfencedWait {
            return .wait("race.measuring", "waiting for our own position", [Fact("position", sample.position)])
        }
        if let verdict = stillReceiving(world, race, sample) { return verdict }
        var facts = [
            Fact("position", sample.position), Fact("timeline", sample.timeline),
            Fact("heard", .array(heard.map { .string($0.name) })),
            Fact("silent", .array(unheard.map { .string($0.name) })),
            Fact("last_holder", world.memory.lastHolder?.name),
            Fact("last_holder_fence", world.memory.lastHolder.map { $0.fenceState?.rawValue ?? "unknown" }),
        ]
        let isAwaited = unheard.contains { member in
            // A member that did not answer before is not waited for again.
            if let since = world.peers.unreachableSince(member.name) {
                return waited < patience && world.now - since < patience
            }
            return waited < (member.name == world.memory.lastHolder?.name ? patience : max(patience, answerWait))
        }
        if isAwaited {
            return .wait(
                "race.asking", "waiting for the other members' positions",
                facts + [Fact("patience_ms", milliseconds: patience)])
        }
        for peer in heard where isLivePrimary(peer, world) {
            // Once enough voters have left the primary of a pause to elect this member, it completes no commit.
            if peer.name == world.unfencedName, world.syncInForce.quorum > 0, world.hasLetGo,
                VotingRules.isVoter(world.me, world.syncInForce)
            {
                continue
            }
            // A leader with a guard has stopped before its lease can pass to another member, and an earlier answer of
            // it may be out of date. If it still answers as the primary afterwards, it leads by grants in a store that
            // went back.
            if peer.fenceState == .guarded, peer.askedAt < free, world.now - free > .seconds(1) { continue }
            return Verdict(
                "race.livePrimary", .routine,
                "not competing to be the leader: \(peer.name) says that it is a running primary",
                facts + [Fact("primary", peer.name)], again(world, race))
        }
        if let (ahead, text) = better(among: heard, world, sample, view) {
            let yielded = race.yieldingSince.map { world.now - $0 } ?? .zero
            facts += [
                Fact("ahead", ahead.name), Fact("its_position", ahead.position), Fact("its_timeline", ahead.timeline),
                Fact("its_priority", .integer(ahead.tags.failoverPriority)),
            ]
            if yielded < yieldLimit {
                return Verdict(
                    "race.behind", .action, text, facts, race.yieldingSince == nil ? .yield : again(world, race))
            }
            facts.append(Fact("yielded_ms", milliseconds: yielded))
        }
        return Verdict(
            "race.acquire", .action, "taking the leader key: no eligible member is ahead", facts,
            .acquire(settling: view.failover, systemIdentifier: nil))
    }

    /// Whether a member says that it is a running primary, and may take the leader key as such.
    static func isLivePrimary(_ peer: PeerStatus, _ world: World) -> Bool {
        peer.mayBeRunningPrimary && peer.name != world.endedLeader
            && !peer.watchdogFailed && world.otherMembers.first { $0.name == peer.name }?.tags.isNoFailover != true
    }

    /// Orders members that have the same data.
    static func rank(hasRoom: Bool, _ tags: Tags, _ world: World) -> (Int, Int, Int64) {
        (hasRoom ? 1 : 0, world.isPreferred(tags) ? 1 : 0, tags.failoverPriority)
    }

    /// A member that goes first, and why: by its data, then by its host, its zone and its priority.
    private static func better(
        among heard: [PeerStatus], _ world: World, _ sample: PostgresSample, _ view: ClusterView
    ) -> (PeerStatus, String)? {
        let mine = (sample.timeline, sample.position)
        let own = rank(hasRoom: world.obstacles.isEmpty, world.settings.tags, world)
        for peer in heard where isEligible(peer, world) {
            let theirs = (world.timeline(of: peer) ?? Timeline(0), peer.position ?? .zero)
            if theirs > mine {
                return (
                    peer, "Wal position of \(peer.name) is ahead of my wal position [\(sample.position)]: it goes first"
                )
            }
            let other = rank(hasRoom: HostRules.reason(view.member(peer.name)) == nil, peer.tags, world)
            guard theirs == mine, peer.name != world.memory.lastHolder?.name, other > own else { continue }
            if other.0 > own.0, let obstacle = world.obstacles.first {
                return (peer, "\(obstacle.text): \(peer.name) goes first")
            }
            if other.1 > own.1 {
                return (peer, "\(peer.name) has the same data and is in the preferred zone: it goes first")
            }
            return (
                peer,
                "\(peer.name) has equally tolerable WAL position and priority \(other.2), while this node has priority \(own.2)"
            )
        }
        return nil
    }

    /// The last leader, if it reported during its term that its PostgreSQL is down, or if the standbys have ended that term.
    /// Its position does not matter.
    private static func hasGivenWay(_ name: String, _ world: World) -> Bool {
        if name == world.endedLeader { return true }
        guard name == world.memory.lastHolder?.name, let peer = world.peers[name] else { return false }
        return peer.isSilent && peer.askedAt >= world.memory.leaderSince
    }

    static func again(_ world: World, _ race: Race) -> Intention {
        world.now >= askedAgainAt(race) ? .askPeers : .nothing
    }

    private static func askedAgainAt(_ race: Race) -> Instant {
        let lasted = race.askedAt - (race.freeSince ?? race.askedAt)
        return race.askedAt + min(.seconds(1), max(askInterval, lasted / 4))
    }

    /// The moments at which time alone may change the answer of a rule. Some may have passed.
    static func moments(of race: Race, _ free: Instant) -> [Instant] {
        [
            race.since + guardedWait, race.since + answerWait, race.since + unfencedWait, askedAgainAt(race),
            free + candidateWait, free + CandidacyRules.headStart,
            free + holderWait + .milliseconds(1), (race.yieldingSince ?? free) + yieldLimit,
        ]
    }

    /// Whether a member could lead: its PostgreSQL answers and is a standby, and its tags allow it.
    static func isEligible(_ peer: PeerStatus, _ world: World) -> Bool {
        guard peer.state == .running, peer.isInRecovery == true, peer.position != nil, !peer.watchdogFailed else {
            return false
        }
        if peer.tags.isNoFailover || !AcknowledgedRules.mayLead(peer, world) { return false }
        return world.view == nil || (world.syncBeforePromotion ?? world.syncInForce).admits(peer.name)
    }

    /// A member that would take over if we gave way; nil if none is known.
    static func likelySuccessor(_ world: World) -> String? { successors(world).min() }

    static func successors(_ world: World) -> [String] {
        world.peers.all.filter { peer in
            guard !world.peers.isUnreachable(peer.name), isEligible(peer, world) else { return false }
            guard let published = world.view?.status?.optime, let position = peer.position else { return true }
            return published.bytes(aheadOf: position) <= world.settings.maximumLagOnFailover
        }.map(\.name)
    }
}
