import ClusterModel
package import HighAvailability

/// Failsafe mode: the requests and grants between members, their records on disk, and the promises that both must keep.
extension SimulatedCluster {
    /// What a new instance of the agent finds in the record of grants.
    func grantFile(_ node: SimulatedMember) -> GrantFile {
        if grantsLost > 0, node.grants != nil, random.below(100) < grantsLost {
            node.grants = nil
        }
        guard var record = node.grants else {
            node.turnedAwayFrom = .none
            return .unreadable("there is none")
        }
        if node.isBootedAnew, record.until > .distantPast { record.until = node.local(now) + record.lasts }
        node.isBootedAnew = false
        return .record(record)
    }

    package func requestGrants(
        _ node: SimulatedMember, _ id: EffectID, _ peers: [PeerAddress], _ request: GrantRequest, _ within: Duration
    ) {
        let isAsking = request.lasts != .zero
        if isAsking { node.round = (id, node.local(now), Set(peers.map(\.name)), [:]) }
        tally[isAsking ? "failsafe rounds" : "failsafe withdrawals", default: 0] += 1
        post(node, id, peers, within: isAsking ? within : nil) { .grantAsked($0, request) }
    }

    /// Sends a request to each of these members. Without a time limit, no answer is waited for.
    func post(
        _ node: SimulatedMember, _ id: EffectID, _ peers: [PeerAddress], within: Duration?,
        _ event: @escaping (RequestID) -> Event
    ) {
        let instance = node.instance
        for peer in peers {
            let name = peer.name
            // Every missing answer counts as no answer at the end of the round.
            if let within { deliver(node, .grantAnswered(id, name, .silent("timed out")), after: within) }
            guard let other = host(at: peer.apiURL) else { continue }
            if wordsLost > 0, random.perMille(wordsLost) { continue }
            // Sent twice: the client tries again after a broken connection, but the first request may have arrived.
            let times = wordsTwice > 0 && random.perMille(wordsTwice) ? 2 : 1
            for time in 0..<times {
                let delay = .milliseconds(1) + (time > 0 ? random.duration(upTo: .milliseconds(800)) : .zero)
                after(delay) { [unowned self, unowned node, unowned other] in
                    guard self.arrives(from: node, at: other) else { return }
                    guard other.machine != nil else {
                        self.deliver(
                            node, .grantAnswered(id, name, .silent("connection refused")), after: .milliseconds(1))
                        return
                    }
                    self.lastRequest += 1
                    let ask = RequestID(self.lastRequest)
                    self.asked[ask] = (node.name, instance, id, name, self.now, event(ask))
                    self.deliver(other, event(ask))
                }
            }
        }
    }

    package func answerGrant(_ node: SimulatedMember, _ id: RequestID, _ answer: GrantAnswer) {
        guard let question = asked.removeValue(forKey: id), let holder = member(question.holder) else { return }
        guard arrives(from: node, at: holder), wordsLost == 0 || !random.perMille(wordsLost) else { return }
        if case .granted = answer { judgeAgreement(of: node, to: question.event) }
        if case .granted(let lasts?, _) = answer, lasts > .zero, holder.round?.id == question.effect {
            if isTakingLeaderKey(node), node.local(now) < node.local(question.at) + lasts {
                complain("\(node.name): agrees that \(holder.name) stays the leader, but takes the leader key itself")
            }
            // The record on this member's disk binds it until this instant. There is one record for all leaders, so it
            // lasts as long as the longest grant. A late answer may report a grant that is over by now.
            if let until = node.grants?.until, node.grants?.holder.isEmpty == false,
                until > node.local(now) - lasts || until > node.local(question.at)
            {
                holder.round?.granted[node.name] = node.global(until)
            } else {
                complain("\(node.name): answers with a grant to \(holder.name) that is not on disk")
            }
        }
        guard holder.instance == question.instance else { return }
        // Only a grant names the member that gives it.
        let name: String? = if case .granted = answer { node.name } else { nil }
        let responder = Responder(name: name, scope: Self.scope)
        let received = responder.mismatch(withName: question.from, scope: Self.scope).map(GrantAnswer.silent) ?? answer
        deliver(holder, .grantAnswered(question.effect, question.from, received), after: .milliseconds(1))
    }

    /// Whether a member has asked for the leader key with a session that is still open, and may get it or has got it.
    private func isTakingLeaderKey(_ node: SimulatedMember) -> Bool {
        guard let claim = node.witness.claim, let session = claim.session, session == node.session,
            store.sessions[session] != nil
        else { return false }
        return !claim.isAnswered || store.leader?.value.session == session && !isLeaderKeyOutdated(for: node)
    }

    /// Returns true if grants of other members cover the deadline. The store's promise does not matter then.
    func judgeGrants(_ member: SimulatedMember, _ deadlines: LeaseDeadlines) -> Bool {
        let end = member.global(deadlines.end)
        let lists = [store.failsafeList ?? lastListed, lastListed].compactMap { $0 }
        if lists.contains(where: { isBacked(member, by: $0, until: end) }) {
            member.backedUntil = max(member.backedUntil, end)
            return true
        }
        guard let round = member.round, round.peers.allSatisfy({ round.granted[$0] != nil }) else { return false }
        let bound = round.granted.values.min() ?? member.global(round.sent + deadlines.granted)
        guard end <= bound else { return false }
        member.backedUntil = max(member.backedUntil, end)
        return true
    }

    // MARK: - The store loses data

    /// The servers come back without any data.
    package func emptyStore() { exchangeStore { $0.empty() } }

    /// The servers come back with older data.
    package func setStoreBack(to older: ModelStore) { exchangeStore { $0.setBack(to: older, at: self.now) } }

    /// The promises of the lost store still hold, but its data is gone.
    package func exchangeStore(_ change: @escaping (inout ModelStore) -> Void) {
        guard !isHealed else { return }
        guard isStoreStopped else {
            // Another outage has ended in the meantime and started the servers. Data is only replaced while they are
            // stopped.
            stopStore()
            after(Self.outageNoticed * 2) { [unowned self] in self.exchangeStore(change) }
            return
        }
        if let leader = store.leader, let session = store.sessions[leader.value.session],
            let holder = member(leader.value.name)
        {
            holder.backedUntil = max(holder.backedUntil, session.promised)
        }
        exchangedAt = now
        if all.contains(where: { !$0.settings.synchronous.isOn }) { logicalClient?.gap = (.lostAwaitedList, now + ttl) }
        // A request that was sent before the client noticed the outage went to the old servers.
        requestsCountFrom = max(now, stoppedAt + Self.outageNoticed)
        lastListed = store.failsafeList ?? lastListed
        change(&store)
        if store.initialize != nil { wasStoreSetBack = true }
        tally["stores exchanged", default: 0] += 1
        startStore(electsLeader: false)
        signalAll()
    }
}
