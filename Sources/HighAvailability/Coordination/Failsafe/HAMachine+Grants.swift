import ClusterModel

/// Failsafe mode on the other members: what this one grants, and what others report.
extension HAMachine {
    /// The longest grant in one round. No leader keeps the cluster from a failover for longer.
    static let longestGrant: Duration = .seconds(600)
    private static let askInterval: Duration = .seconds(2)

    private var limit: Duration { max(Self.longestGrant, world.settings.ttl) }

    // MARK: - Our own grant

    mutating func handle(_ request: GrantRequest, _ id: RequestID) {
        guard world.isFailsafeOn else { return emit(.answerGrant(id, .off)) }
        let asked = request.lasts ?? world.settings.ttl
        if asked <= .zero {
            takeBack(request)
            return emit(.answerGrant(id, .granted(.zero, position: world.position)))
        }
        if let why = FailsafeRules.objection(world, request) {
            record(
                "failsafe.refused", .warning, "refusing a failsafe grant to \(request.name): \(why)",
                [Fact("holder", request.name)])
            return emit(.answerGrant(id, .refused(why)))
        }
        let lasts = min(asked, limit)
        if world.grants.record.holder != request.name || world.now >= world.grants.record.until {
            record(
                "failsafe.grant", .warning,
                "\(request.name) cannot reach the store: it stays the leader in failsafe mode, and this member starts no election",
                [Fact("holder", request.name), Fact("for_ms", milliseconds: lasts)])
        }
        world.grants.grant(request, lasts: lasts, at: world.now)
        // It is on disk before the answer, so that a restart cannot forget what another member relies on.
        world.grants.persist(
            persistGrant(), PendingGrant(request: id, answer: .granted(lasts, position: world.position)))
    }

    /// The leader gives its grant back.
    private mutating func takeBack(_ request: GrantRequest) {
        let grant = world.grants.record
        guard grant.holder == request.name, grant.instance == request.instance, grant.round <= request.round,
            world.now < grant.until
        else { return }
        record("failsafe.grantOver", .action, "\(request.name) can reach the store again")
        if world.grants.giveBack(at: world.now) { persistGrant() } else { forgetGrant() }
        readAfterGrant()
    }

    /// A grant ends early when its holder has the leader key again. An older view may lack that key, and an election
    /// on it would disconnect this standby from a healthy primary.
    private mutating func readAfterGrant() {
        world.store.reads.distrust(before: world.now)
    }

    mutating func forgetGrant() {
        guard world.grants.record.until > .distantPast else { return }
        world.grants.forget()
        persistGrant()
    }

    @discardableResult
    mutating func persistGrant() -> EffectID {
        let id = newID()
        world.grants.beginWrite(id, newestFence: world.memory.newestFence)
        emit(.persistGrant(id, world.grants.record))
        return id
    }

    /// Answers a grant that is on disk. Returns false if something else was written.
    mutating func persistedGrant(_ id: EffectID, _ succeeded: Bool) -> Bool {
        let wasFailing = world.grants.isFailing
        let pending = world.grants.persisted(id, succeeded, at: world.now)
        if world.grants.isFailing, !wasFailing, world.isFailsafeOn {
            record(
                "failsafe.noDisk", .warning,
                "state_dir cannot be written: this member gives no failsafe grants, and as the leader it does not update the key 'failsafe'"
            )
        }
        guard let pending else { return false }
        emit(
            .answerGrant(
                pending.request,
                succeeded ? pending.answer : .refused("The grant could not be written to disk")))
        return true
    }

    mutating func resumeGrants(_ file: GrantFile?) {
        switch file {
        case nil: break
        case .record(let record)?:
            // Whatever the file says, no grant lasts longer from now on than one that is given now.
            world.grants.resume(record, until: min(record.until, world.now + limit), at: world.now)
            world.memory.heard(of: record.newestFence)
        case .unreadable?: world.grants.lost(at: world.now)
        }
    }

    mutating func keepGrants() -> Instant? {
        for (name, heard) in world.grants.heard where world.now >= heard.until { world.grants.hear(nil, from: name) }
        if let again = world.grants.retryAt, world.now >= again { persistGrant() }
        let nextQuestion = askGrantor()
        if world.isNewestTermReleased || world.grants.lostSince != nil && world.isNewcomer {
            world.grants.outliveLost()
            if world.grants.record.holder.isEmpty { forgetGrant() }
        }
        if world.grants.lostSince != nil, world.grants.lostUntil == nil, world.rollback.loss == nil,
            let leader = world.view?.leader, world.view?.member(leader.name)?.lease != nil
        {
            world.grants.limitLost(to: world.longestLostGrant)
        }
        if let until = world.sitsOutLostGrants, world.grants.record.until < until {
            world.grants.sitOut(until: until, lasts: world.longestLostGrant)
            persistGrant()
        }
        let isUnlisted =
            world.view.map { view in
                view.leader == nil && !world.isFailsafeOn && view.failsafe?.isEmpty == false
                    && view.failsafe?[world.me] == nil
            } ?? false
        world.grants.note(isUnlisted: isUnlisted, at: world.now)
        if world.isRunningPrimary, let term = world.term { world.grants.rememberWrites(in: term.fence) }
        // The newest term is kept on disk. With it, the next instance notices a store that went back.
        let hasNewTerm = world.grants.record.newestFence < world.memory.newestFence
        if rememberSync() || hasNewTerm || world.grants.hasUnsavedCluster { persistGrant() }
        return world.earliest(
            world.liveGrant?.until, world.grants.heard.values.map(\.until).min(), world.grants.retryAt, nextQuestion)
    }

    /// Returns whether the key `sync` has changed since it was recorded.
    private mutating func rememberSync() -> Bool {
        guard let view = world.view, view.leader != nil, world.rollback.loss == nil else { return false }
        return world.grants.remember(sync: view.sync.isEmpty ? nil : view.sync)
    }

    /// Keeps a list for a majority on disk. A store that has lost data does not replace it.
    mutating func noteFailsafeList(_ view: ClusterView, before: ClusterView?) {
        let isUnlisted = view.failsafe.map { !$0.isEmpty && $0[world.me] == nil } ?? false
        if view.leader != nil, world.rollback.loss == nil, world.rollback.unlisted == nil,
            isUnlisted != world.grants.record.isUnlisted
        {
            world.grants.remember(isUnlisted: isUnlisted)
            persistGrant()
        }
        let list = view.majorityLeader == nil ? nil : view.failsafeList
        guard world.rollback.loss == nil, list != world.grants.record.list else { return }
        // The store may have gone back while this agent was not running. Only a leader settles that.
        if let known = world.grants.record.list, view.leader == nil, before?.failsafeList != known { return }
        world.grants.remember(list: list)
        persistGrant()
    }

    // MARK: - What others report

    mutating func noteGrant(of peer: PeerStatus) {
        if let holder = peer.grantedTo {
            world.grants.hear(
                HeardGrant(holder: holder, lasts: min(peer.grantLasts ?? world.settings.ttl, limit)), from: peer.name)
            // Without a connection to that member, nothing would tell us that the grant is over.
            if !world.peers.isWatched(peer.name) { world.grants.fellSilent(peer.name, at: world.now) }
        } else if peer.newestFence ?? .none > .none {
            if world.heardGrant?.grantor == peer.name { readAfterGrant() }
            world.grants.hear(nil, from: peer.name)
        } else {
            // Its agent has only just started, and does not know yet what it granted before.
            world.grants.fellSilent(peer.name, at: world.now)
        }
    }

    /// While another member's grant keeps this one from competing, that member is asked whether it still holds.
    private mutating func askGrantor() -> Instant? {
        guard world.lease.isNone, let view = world.view, view.leader == nil, !world.isAskedForGrants,
            let heard = world.heardGrant, let peer = world.peerAddresses.first(where: { $0.name == heard.grantor })
        else { return nil }
        if world.now - world.grants.askedAt >= Self.askInterval {
            world.grants.asked(at: world.now)
            emit(.queryPeers([peer], within: Self.askInterval))
        }
        return world.grants.askedAt + Self.askInterval
    }
}
