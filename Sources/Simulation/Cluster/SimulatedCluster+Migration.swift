package import ClusterModel
package import HighAvailability

/// Migrations to another store.
extension SimulatedCluster {
    /// A member starts to use the next store.
    package func changeStores(_ node: SimulatedMember, _ id: String, keepingSession keeps: Bool) {
        let number = node.home + 1
        if keeps { endSession(node, node.home, false) }
        node.home = number
        node.linkSession = 0
        node.second = nil
        tally["changes of store", default: 0] += 1
        reportExpiredSession(node)
        // The record reaches the disk a moment later.
        after(.zero) { [unowned self, unowned node, instance = node.instance] in
            guard node.instance == instance else { return }
            self.keep(node) {
                $0.recordedHome = number
                $0.movedBy = id
            }
        }
        if answers(node, number) { tell(node, .connected, after: .milliseconds(1)) }
    }

    /// The migration record on this member's disk.
    package func record(of node: SimulatedMember) -> MigrationRecord? {
        if let prepared = node.prepared, prepared.number == node.home + 1 {
            return MigrationRecord(id: prepared.id, isOver: false, isConfigured: node.isPreparedConfigured)
        }
        return node.movedBy.map { MigrationRecord(id: $0, isOver: true) }
    }

    /// An operator sees that the cluster has moved, changes the member's configuration and starts the agent again.
    func correctConfiguration(_ node: SimulatedMember) {
        guard !node.isHostDown, node.home < ruling else { return }
        tally["configurations corrected", default: 0] += 1
        onLine?("OPERATOR: \(node.name) is configured for store \(ruling)")
        killAgent(node)
        // If the agent was prepared for that store but has not seen the migration finish, it begins with the previous
        // store.
        if node.prepared?.number == ruling, node.recordedHome == ruling - 1 {
            node.isPreparedConfigured = true
        } else {
            node.recordedHome = ruling
            node.prepared = nil
            node.movedBy = nil
        }
        node.sessions = [:]
        start(node)
    }

    package func isCutOver(_ change: ClusterChange) -> Bool {
        change.writes.contains { write in
            if case .putMigration(let mark?) = write { mark.state == .moved } else { false }
        }
    }

    /// Delays the next cut-over. Its agent may die in the meantime and be back before it arrives.
    func delayCutOver(_ node: SimulatedMember) -> Mishap? {
        guard let trial = cutOverTrial, !isHealed else { return nil }
        cutOverTrial = nil
        tally["late cut-overs", default: 0] += 1
        if trial.restartsAgent {
            after(.milliseconds(2)) { [unowned self, unowned node] in self.killAgent(node) }
            after(.milliseconds(30)) { [unowned self, unowned node] in self.start(node, resume: true) }
        }
        return .late(trial.delay)
    }

    /// The store has accepted the cut-over: from now on the next store is the active one.
    func noteMoved(_ change: ClusterChange, _ number: Int, _ node: SimulatedMember) {
        guard isCutOver(change) else { return }
        judgeCutOver(number, node)
        ruling = number + 1
        tally["cut-overs", default: 0] += 1
        onLine?("CUT-OVER to store \(ruling)")
        if stores[ruling].leader?.value.name != stores[number].leader?.value.name {
            // Allowed only if no member can write; `check` verifies that.
            tally["cut-overs without a leader", default: 0] += 1
        }
    }

    /// Checks that the old and the new store match at the cut-over.
    private func judgeCutOver(_ number: Int, _ node: SimulatedMember) {
        let old = stores[number]
        let new = stores[number + 1]
        // A late cut-over may have been sent before a rename.
        if old.leader.flatMap({ member($0.value.name) }) !== node {
            complain(
                "\(node.name): cuts over, but \(old.leader?.value.name ?? "no member") is the leader in the old store")
        }
        func configuration(_ store: ModelStore) -> JSONObject? {
            // Members that stay on the old store see a paused cluster from now on.
            var value = store.configuration?.value
            value?["pause"] = nil
            return value
        }
        if old.sync?.value != new.sync?.value || old.history?.value != new.history?.value
            || configuration(old) != configuration(new) || old.failsafe?.value != new.failsafe?.value
        {
            complain("\(node.name): cuts over, but the copy differs from the old store")
        }
        // A cut-over that was sent by an earlier instance, in a term that knows nothing of it.
        if node.hasMachine, let term = node.witness.term, !node.witness.isStopping, node.witness.cutOverFrom == nil,
            old.leaderTerm == term
        {
            complain("\(node.name): a late cut-over moves the cluster in the term \(term)")
        }
        guard let deadlines = node.guardian.deadlines,
            let session = node.sessions[number + 1].flatMap({ new.sessions[$0] }), new.leader?.value.name == node.name
        else { return }
        if node.global(deadlines.end) > session.promised, !isExcusedFromLease(node) {
            complain(
                "\(node.name): the deadline at the cut-over outlives the new store's promise by "
                    + "\((node.global(deadlines.end) - session.promised).milliseconds) ms")
        }
    }

    /// An operator moves the cluster: prepares the members one after another, then sends the request to the leader.
    package func migrate(to model: StoreModel = .plain) {
        let next = ruling + 1
        if !stores.indices.contains(next) {
            var store = ModelStore()
            store.model = model
            stores.append(store)
        }
        attempts += 1
        let id = "m\(next).\(attempts)"
        var delay = Duration.zero
        for member in all {
            delay = delay + .milliseconds(5)
            after(delay) { [unowned self, unowned member] in
                guard let world = member.machine?.world, !member.isFrozen, !member.isHostDown, member.home == next - 1,
                    world.migration == nil, let view = world.view, view.migration?.state != .arriving
                else { return }
                // The agent refuses a migration that it cannot record.
                guard member.stateDisk.condition == .working else { return }
                member.prepared = (next, id)
                member.isPreparedConfigured = false
                self.deliver(member, .prepared(id, store: "store \(next)"))
            }
        }
        after(delay + .milliseconds(20)) { [unowned self] in
            guard let leader = self.stores[next - 1].leader?.value.name, let member = self.member(leader),
                member.machine != nil, !member.isFrozen, !member.isHostDown
            else { return }
            self.ask(leader, .migrate(id))
        }
        // The operator does not remove the record from any member: the record of a migration that never happened does
        // no harm.
    }

    package func stopOne(_ number: Int) {
        guard !stoppedStores.contains(number) else { return }
        stoppedStores.insert(number)
        for member in all {
            member.proofs[number] = []
            if member.home == number {
                tell(member, .disconnected("no server answers"), after: .milliseconds(300))
            }
        }
    }

    package func startOne(_ number: Int) {
        guard stoppedStores.remove(number) != nil, stores.indices.contains(number), !isStoreStopped else { return }
        if stores[number].expire(at: now) { expired(number) }
        for member in all where member.home == number && !member.isStoreCut && !member.cutFrom.contains(number) {
            reportExpiredSession(member)
            if member.session != nil { tell(member, .connected, after: .milliseconds(5)) }
        }
    }

    package func cutOne(_ node: SimulatedMember, _ number: Int) {
        guard node.cutFrom.insert(number).inserted else { return }
        node.proofs[number] = []
        if node.home == number { tell(node, .disconnected("connection lost"), after: .milliseconds(5)) }
    }
}
