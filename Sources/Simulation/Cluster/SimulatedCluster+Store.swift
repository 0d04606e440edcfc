package import ClusterModel
package import HighAvailability

extension SimulatedCluster {
    // MARK: - Store

    /// Whether the leader key that the member sees belongs to an older term, because the store was restored. Such a key
    /// is worth nothing.
    func isLeaderKeyOutdated(for node: SimulatedMember) -> Bool {
        store.leaderTerm.map { $0 < node.witness.newestTerm } ?? false
    }

    /// A member's sessions are kept by store. While a leader changes its session, the second one has the store's complement
    /// (`~number`) as its place.
    func storeNumber(_ place: Int) -> Int { place < 0 ? ~place : place }

    /// The connection that the machine names for a place.
    func link(_ node: SimulatedMember, _ place: Int) -> StoreLinkID {
        let store = storeNumber(place) - node.firstHome
        if place < 0, let second = node.second { return second }
        return StoreLinkID(store: store, session: place == node.home ? node.linkSession : 0)
    }

    func endSession(_ node: SimulatedMember, _ place: Int, _ abandon: Bool) {
        let number = storeNumber(place)
        if !abandon, let session = node.sessions[place], answers(node, number) {
            if number == ruling, node.canAcknowledge, store.leader?.value.session == session,
                !isExcused(.paused, if: node.isUnfenced),
                !isExcused(.outdatedLeaderKey, if: isLeaderKeyOutdated(for: node))
            {
                complain("\(node.name): releases the leader key in the active store while it can acknowledge writes")
            }
            if stores[number].end(session) { signalAll(number) }
        }
        if abandon, let session = node.sessions[place] { node.abandoned = (place, session, now) }
        node.sessions[place] = nil
    }

    /// If the member's store no longer has its session, reports the expiry to the member.
    func reportExpiredSession(_ node: SimulatedMember) {
        guard let session = node.session, stores[node.home].sessions[session] == nil else { return }
        node.session = nil
        tell(node, .sessionLost("it expired"), after: .milliseconds(5))
    }

    /// The facts about a session, as the plugin reports them.
    private func facts(_ node: SimulatedMember, _ place: Int, isResumed: Bool) -> SessionFacts {
        let number = storeNumber(place)
        let id = node.sessions[place] ?? SessionID("")
        let session = stores[number].sessions[id]
        let lasts = session?.granted ?? ttl
        let isBehind = node.isViaFollower
        var facts = SessionFacts(
            id: id, granted: lasts, renewalInterval: isBehind ? lasts / 6 : lasts / 4, isResumed: isResumed,
            needsIdleRenewal: !stores[number].model.beatsByItself, intervalsBehind: isBehind ? 2 : 0,
            endsLate: stores[number].model.endsLate)
        facts.offered = session.map { max(min($0.asked, stores[number].longest), lasts) }
        if isBehind { facts.shortestRenewalInterval = .milliseconds(300) }
        if isResumed { facts.origin = SessionOrigin(name: node.name, lifetime: session?.openedFor) }
        return facts
    }

    /// The member's client connects again. ZooKeeper then negotiates the lifetime anew.
    package func reconnect(_ node: SimulatedMember) {
        for place in [node.home, ~node.home] {
            guard let id = node.sessions[place], let known = node.facts[place], known.id == id, node.hasMachine,
                !node.isFrozen, !node.isHostPaused, !node.isHostDown, answers(node, node.home)
            else { continue }
            stores[node.home].negotiate(id, at: now)
            if let end = stores[node.home].sessions[id]?.expiresAt { at(end) {} }
            var facts = self.facts(node, place, isResumed: known.isResumed)
            facts.origin = known.origin
            guard facts != known, stores[node.home].sessions[id] != nil else { continue }
            node.facts[place] = facts
            // The agent hears of it from its own client, in the moment of the connection.
            handle(node, .store(link(node, place), .sessionChanged(facts)))
        }
    }

    /// An earlier instance may have moved its keys to its second session. The runtime resumes that one first.
    private func settleSecond(_ node: SimulatedMember, _ number: Int) {
        guard let moved = node.sessions[~number] else { return }
        // A late request of the earlier instance is refused from now on.
        node.connections[~number, default: 0] += 1
        node.sessions[~number] = nil
        if stores[number].leader?.value.session == moved {
            node.sessions[number] = moved
        } else {
            stores[number].end(moved)
        }
    }

    package func openSession(
        _ node: SimulatedMember, _ place: Int, _ lifetime: Duration, _ resume: Bool,
        failed: @escaping (String) -> Event,
        opened: @escaping (SessionFacts) -> Event
    ) {
        let number = storeNumber(place)
        guard answers(node, number), stores.indices.contains(number) else {
            deliver(node, failed("no server answers"), after: .milliseconds(500))
            return
        }
        let instance = node.instance
        let shortest = node.machine?.world.settings.shortestLease ?? .zero
        after(storeDelay) { [unowned self, unowned node] in
            guard node.instance == instance else { return }
            guard self.answers(node, number), node.machine != nil else {
                self.deliver(node, failed("no server answers"))
                return
            }
            var isResumed = false
            if resume { self.settleSecond(node, number) }
            if resume, let session = node.sessions[place], self.stores[number].sessions[session] != nil,
                self.stores[number].touch(session, at: self.now)
            {
                isResumed = true
                self.stores[number].resume(session, at: self.now)
                self.stores[number].sessions[session]?.signs += 1
            } else {
                node.sessions[place] = self.stores[number].open(
                    lifetime: lifetime, shortestLease: shortest, at: self.now)
            }
            node.connections[place, default: 0] += 1
            node.proofs[place] = []
            self.beat(node, place, node.instance, node.sessions[place])
            let facts = self.facts(node, place, isResumed: isResumed)
            node.facts[place] = facts
            if isResumed || number != node.home {
                return self.deliver(node, opened(facts), after: .milliseconds(1))
            }
            self.saveSession(
                of: node, isSecond: place < 0, opened: opened(facts), failed: failed("no space left on device"))
        }
    }

    /// The second session becomes the only one.
    package func changeSessions(_ node: SimulatedMember, _ link: StoreLinkID) {
        let number = node.home
        guard node.second == link else { return complain("\(node.name): changes to a session that it does not have") }
        let former = node.sessions[number]
        node.sessions[number] = node.sessions[~number]
        node.facts[number] = node.facts[~number]
        node.proofs[number] = node.proofs[~number]
        node.sessions[~number] = nil
        node.linkSession = link.session
        node.second = nil
        node.isSessionSaved = true
        tally["changes of session", default: 0] += 1
        if let former {
            if store.leader?.value.session == former, node.canAcknowledge, number == ruling {
                complain("\(node.name): ends the session that has the leader key")
            }
            if answers(node, number), stores[number].end(former) { signalAll(number) }
        }
    }

    /// Renews a session, and schedules a check of its expiry. Returns false if the session has ended.
    private func touch(_ session: SessionID, _ number: Int) -> Bool {
        guard stores[number].touch(session, at: now) else { return false }
        if let end = stores[number].sessions[session]?.expiresAt { at(end) {} }
        return true
    }

    /// The client library sends heartbeats that keep the session, while the process runs and reaches the store.
    private func beat(_ node: SimulatedMember, _ place: Int, _ instance: Int, _ session: SessionID?) {
        let number = storeNumber(place)
        guard let session, node.instance == instance, !node.isHostDown else { return }
        // The second session may have become the only one.
        guard let place = [number, ~number].first(where: { node.sessions[$0] == session }) else { return }
        if answers(node, number), !node.isFrozen, !node.isHostPaused {
            guard stores[number].sessions[session] != nil else {
                node.sessions[place] = nil
                if number >= node.home { deliver(node, .store(link(node, place), .sessionLost("it expired"))) }
                return
            }
            if stores[number].model.beatsByItself { _ = touch(session, number) }
        }
        if let next = stores[number].sessions[session]?.expiresAt { at(next) {} }
        let lasts = stores[number].sessions[session]?.granted ?? ttl
        after(lasts / 3) { [unowned self, unowned node] in self.beat(node, place, instance, session) }
    }

    package func read(
        _ node: SimulatedMember, _ number: Int, _ fault: Mishap?, failed: @escaping (String) -> Event,
        _ seen: @escaping (ClusterView) -> Event
    ) {
        let asked = node.local(now)
        guard answers(node, number), stores.indices.contains(number) else {
            deliver(node, failed("no server answers"), after: .milliseconds(200))
            return
        }
        var back = storeDelay / 2 + node.answersLate
        switch fault {
        case .late(let delay)?: back = back + delay
        case .answerLost?, .lost?, .notSent?:
            deliver(node, failed("timed out"), after: .seconds(1))
            return
        case .crashBefore?, .crashAfter?, nil: break
        }
        after(storeDelay / 2) { [unowned self, unowned node] in
            guard self.answers(node, number) else {
                self.deliver(node, failed("timed out"), after: .seconds(1))
                return
            }
            if self.stores[number].expire(at: self.now) { self.expired(number) }
            let era = max(node.knownEras[number] ?? 0, self.stores[number].era)
            node.knownEras[number] = era
            let view = self.stores[number].view(at: asked, known: era)
            if number == node.home, let configuration = view.configuration { node.cachedConfiguration = configuration }
            self.deliver(node, seen(view), after: back)
        }
    }

    package func commit(
        _ node: SimulatedMember, _ place: Int, _ fault: Mishap?, _ isSeen: Bool,
        _ apply: @escaping (SessionID?) -> ChangeOutcome, _ event: @escaping (ChangeOutcome) -> Event
    ) {
        let number = storeNumber(place)
        guard answers(node, number), let session = node.sessions[place] else {
            deliver(node, event(.notSent("no server answers")), after: .milliseconds(5))
            return
        }
        if case .notSent? = fault {
            deliver(node, event(.notSent("not connected")), after: .milliseconds(1))
            return
        }
        let delay: Duration = if case .late(let delay)? = fault { delay } else { storeDelay / 2 }
        let connection = node.connections[place]
        let begun = now
        after(delay) { [unowned self, unowned node] in
            func loseConnection() { self.deliver(node, event(.unknown("connection lost")), after: .milliseconds(500)) }
            // The old servers have ended, so the new ones never receive what was sent to them.
            guard self.answers(node, number), begun >= self.requestsCountFrom,
                node.connections[place] == connection || self.requestsOutliveConnections
            else { return loseConnection() }
            if case .lost? = fault { return loseConnection() }
            if self.stores[number].expire(at: self.now) { self.expired(number) }
            // A request of an ended session is refused, whichever instance sent it.
            let outcome: ChangeOutcome =
                self.stores[number].sessions[session] == nil && node.sessions[place] != session
                ? .unknown("the session is gone") : apply(session)
            if isSeen, case .committed = outcome { self.signalAll(number) }
            if case .answerLost? = fault { return loseConnection() }
            self.deliver(node, event(outcome), after: self.storeDelay / 2 + node.answersLate)
        }
    }

    package func renew(
        _ node: SimulatedMember, _ place: Int, _ holding: Bool, _ within: Duration, _ fault: Mishap?,
        _ renewed: @escaping (RenewalOutcome) -> Event
    ) {
        let sent = node.local(now)
        let number = storeNumber(place)
        guard let session = node.sessions[place] else {
            // A client that knows that its session has ended answers every request with that, without asking the store.
            deliver(node, renewed(.gone("the session is over")), after: .milliseconds(1))
            return
        }
        guard answers(node, number) else {
            // Without a connection the client fails at once.
            deliver(node, renewed(.unknown("no server answers")), after: min(within, .milliseconds(100)))
            return
        }
        let timeOut = { [unowned self, unowned node] in
            self.deliver(node, renewed(.unknown("timed out")), after: within)
        }
        var back = storeDelay / 2 + node.answersLate
        switch fault {
        case .late(let delay)?: back = back + delay
        case .lost?, .notSent?: return timeOut()
        case .answerLost?, .crashBefore?, .crashAfter?, nil: break
        }
        after(storeDelay / 2) { [unowned self, unowned node] in
            guard self.answers(node, number) else { return timeOut() }
            let outcome = self.prove(node, place, session, holding, sent)
            if case .answerLost? = fault { return timeOut() }
            if back > within { return timeOut() }
            self.deliver(node, renewed(outcome), after: back)
        }
    }

    /// Consul's way to free the key of a leader that is gone: asked, and looked at one lifetime after the answer.
    package func expireLeader(
        _ node: SimulatedMember, _ number: Int, _ leader: ClusterView.Leader, _ fault: Mishap?,
        _ expired: @escaping (ChangeOutcome) -> Event
    ) {
        let unknown = expired(.unknown("connection lost"))
        guard let holder = leader.session, answers(node, number) else {
            return deliver(node, expired(.notSent("no server answers")), after: .milliseconds(100))
        }
        var delay = storeDelay / 2
        switch fault {
        case .notSent?: return deliver(node, expired(.notSent("not connected")), after: .milliseconds(100))
        case .lost?: return deliver(node, unknown, after: .milliseconds(500))
        case .late(let more)?: delay = more
        case .answerLost?, .crashBefore?, .crashAfter?, nil: break
        }
        let instance = node.instance
        let begun = now
        after(delay) { [unowned self, unowned node] in
            guard let session = self.stores[number].sessions[holder] else {
                return self.deliver(node, expired(.refused("the session is gone")), after: self.storeDelay / 2)
            }
            let signs = session.signs
            let lasts = session.granted
            self.after(self.storeDelay / 2 + node.answersLate + lasts + lasts / 100) {
                [unowned self, unowned node] in
                // The question is a key, and is lost with the store's data.
                guard node.instance == instance, self.answers(node, number), begun >= self.requestsCountFrom else {
                    return self.deliver(node, expired(.notSent("no server answers")))
                }
                if self.stores[number].expire(at: self.now) { self.expired(number) }
                let outcome = self.stores[number].expireLeader(leader, signs: signs)
                if case .committed = outcome { self.signalAll(number) }
                if case .answerLost? = fault { return self.deliver(node, unknown, after: .milliseconds(500)) }
                self.deliver(node, expired(outcome), after: self.storeDelay / 2)
            }
        }
    }

    /// Answers a renewal with what the store's majority knows at this moment.
    private func prove(
        _ node: SimulatedMember, _ place: Int, _ session: SessionID, _ holding: Bool, _ sent: Instant
    ) -> RenewalOutcome {
        let number = storeNumber(place)
        if stores[number].expire(at: now) { expired(number) }
        guard let lasts = stores[number].sessions[session]?.granted else { return .gone("the session expired") }
        if node.isViaFollower {
            // The leader learns of a renewal when it next pings the follower. If it stops before that, it never does.
            let late = random.duration(upTo: .milliseconds(250))
            after(late) { [unowned self] in
                if !self.isStoreStopped, !self.stoppedStores.contains(number) { _ = self.touch(session, number) }
            }
        } else {
            _ = touch(session, number)
        }
        stores[number].sessions[session]?.signs += 1
        if holding,
            stores[number].leader?.value.session != session || stores[number].leader?.value.name != node.name
        {
            return .gone("the leader key is not ours")
        }
        guard node.isViaFollower else { return .proven(sent: sent, notExpiredBefore: sent + lasts) }
        // Two renewals between two pings of the leader prove no more than one.
        var proofs = node.proofs[place] ?? []
        if proofs.last.map({ sent - $0 >= .milliseconds(260) }) ?? true { proofs.append(sent) }
        if proofs.count > 3 { proofs.removeFirst() }
        node.proofs[place] = proofs
        guard proofs.count == 3 else { return .unknown("the first proofs through a follower show nothing yet") }
        return .proven(sent: sent, notExpiredBefore: proofs[0] + lasts)
    }
}
