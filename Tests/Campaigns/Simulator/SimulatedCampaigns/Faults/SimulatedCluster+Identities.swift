import ClusterModel
import HighAvailability
import Simulation

/// Members change their addresses and names, and join elections that have begun.
extension SimulatedCluster {
    /// Two agents restart, and one gets the REST address of the other, which gets the first one's or a new one.
    func beginAddressReuse(_ fault: Fault, _ node: SimulatedMember, _ other: SimulatedMember) {
        guard node !== other, !node.isHostPaused, !other.isHostPaused else { return }
        var draw = SplitMix(seed: fault.choice)
        for member in [node, other] { killAgent(member) }
        if draw.percent(50) { swap(&node.apiURL, &other.apiURL) } else { giveAddress(of: node, to: other) }
        for member in [other, node] {
            let resume = draw.percent(40)
            after(.milliseconds(50) + draw.duration(upTo: ttl / 2)) { [unowned self, unowned member] in
                self.start(member, resume: resume)
            }
        }
    }

    /// Neither agent may be running. The first member gets an address that no member has had.
    func giveAddress(of node: SimulatedMember, to other: SimulatedMember) {
        onLine?("\(other.name) gets the address of \(node.name)")
        tally["new addresses", default: 0] += 1
        other.apiURL = node.apiURL
        node.apiURL = "http://host\(tally["new addresses", default: 0]):8008/patroni"
    }

    /// The primary's agent and PostgreSQL end, in half of the cases during a pause. A member is renamed before any primary runs
    /// again.
    func beginRenameWithoutPrimary(_ fault: Fault, _ node: SimulatedMember) {
        guard let holder = leader.flatMap(member), holder.hasMachine else { return }
        var draw = SplitMix(seed: fault.choice)
        let isPaused = draw.percent(50)
        if isPaused { ask(holder.name, .patchConfiguration(["pause": true])) }
        let resume = draw.percent(30)
        after(.milliseconds(500)) { [unowned self, unowned node, unowned holder] in
            guard !self.isHealed, !node.isHostPaused, !holder.isHostPaused, self.mayRename(node) else { return }
            for member in [holder, node] { self.killAgent(member) }
            self.crashPostgres(holder)
            self.changeName(of: node)
            self.followAdviceAfterRename()
            self.after(fault.lasts / 2) { [unowned self] in
                for member in [node, holder] { self.start(member, resume: resume) }
            }
        }
        if isPaused { after(fault.lasts) { [unowned self] in self.takeBackPause() } }
    }

    /// A standby's agent is down until its key has expired. The leader's host fails, and that agent returns during the election.
    func beginLateJoin(_ fault: Fault, _ node: SimulatedMember) {
        guard let holder = leader.flatMap(member), holder !== node, !node.isHostPaused else { return }
        var draw = SplitMix(seed: fault.choice)
        let delay = draw.duration(upTo: draw.percent(50) ? .milliseconds(150) : .seconds(2))
        let end = now + ttl + fault.lasts
        func joinOnceVacant() {
            guard store.leader == nil || now >= end else { return at(now + .milliseconds(20), joinOnceVacant) }
            after(delay) { [unowned self, unowned node] in self.start(node) }
        }
        killAgent(node)
        after(ttl / 2) { [unowned self, unowned holder] in
            guard !self.isHealed else { return }
            self.killHost(holder)
            joinOnceVacant()
            self.at(end) { [unowned self, unowned holder] in
                if holder.isHostDown, !self.isHealed { self.startHost(holder) }
            }
        }
    }

    /// `/sync` and `/failsafe` go by names. A renamed member is a new one there: without another that they know, it has to wait
    /// for an operator.
    func mayRename(_ node: SimulatedMember) -> Bool {
        let isListed = all.contains { $0 !== node && store.failsafe?.value[$0.name] != nil }
        return node.hasMachine && store.sync == nil && (isListed || store.failsafe == nil)
    }

    /// Its agent must not be running.
    func changeName(of node: SimulatedMember) {
        node.wasRenamed = true
        let old = node.name
        node.name = old.hasSuffix("b") ? String(old.dropLast()) : old + "b"
        // Whoever knows the old name still reaches the same PostgreSQL.
        members[node.name] = node
        for other in all where other.postgres.run?.upstream == old { other.postgres.run?.upstream = node.name }
        onLine?("\(old): an operator has named it \(node.name)")
    }

    /// Once the faults have ended, an operator orders the failover that an agent asks for after a rename. The agent must have a
    /// reason: a member that stays broken, or one that has kept neither its name nor its address.
    func followAdviceAfterRename(looksLeft: Int = 20) {
        guard looksLeft > 0 else { return }
        let wasHealed = isHealed
        at(now + ttl * 2) { [unowned self] in
            let working = self.all.filter { $0.hasMachine && !$0.isFrozen }
            let able = self.all.filter(\.canLead)
            let hasReason = working.count < self.all.count || self.all.contains { $0.wasRenamed && $0.hasMoved }
            if wasHealed, self.store.leader == nil, hasReason,
                able.contains(where: \.reportsDoubt),
                !self.all.contains(where: \.canAcknowledge), let best = self.mostAdvanced(able)
            {
                self.onLine?("OPERATOR: failover to \(best.name) after a rename")
                self.ask(best.name, .failover(candidate: best.name))
            }
            if wasHealed { self.removeFormerNames() }
            self.followAdviceAfterRename(looksLeft: looksLeft - (wasHealed ? 1 : 0))
        }
    }

    /// A member with a new name and a new address is a new member, so an operator removes the former one.
    private func removeFormerNames() {
        guard let leader, self[leader].hasMachine else { return }
        for entry in store.status?.value.roster?.entries ?? [] {
            guard let node = member(entry.name), node.name != entry.name, node.hasMoved else { continue }
            ask(leader, .removeMember(entry.name))
        }
    }
}
