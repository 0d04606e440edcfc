import ClusterModel
import HighAvailability
import Simulation

/// Faults around failsafe mode, stores that lose data, and migrations.
extension SimulatedCluster {
    /// The leader loses the store and goes on with grants. An isolated member that can reach the store does not know of
    /// them, because it lost its record or was not in the list of members to ask.
    func beginFailsafeTrial(_ fault: Fault, _ node: SimulatedMember) {
        guard let name = store.leader?.value.name, let holder = member(name), holder !== node, node.machine != nil,
            !node.isHostDown, !node.isFrozen, !node.isServerFrozen
        else { return }
        func comeBack() {
            guard node.machine == nil, !node.isHostDown else { return }
            if !isHealed { cut(node, from: all, oneWay: false) }
            start(node)
        }
        let part = Int(fault.choice % 100)
        if fault.kind == .grantorForgets {
            cutStore(holder)
            after(ttl * (30 + part) / 100) { [unowned self, unowned node] in
                guard !self.isHealed else { return }
                self.killAgent(node)
                node.grants = nil
                self.after(.milliseconds(50)) { comeBack() }
            }
        } else {
            killAgent(node)
            after(ttl * (150 + part) / 100) { [unowned self, unowned holder] in
                guard !self.isHealed else { return }
                self.cutStore(holder)
                self.after(.milliseconds(50)) { comeBack() }
            }
        }
        after(fault.lasts) { [unowned self, unowned node, unowned holder] in
            self.join(node)
            self.joinStore(holder)
        }
    }

    func beginStoreLoss(_ fault: Fault) {
        switch fault.kind {
        case .storeSetBack:
            // The backup is made now and restored later, during a short outage of the servers.
            let older = store
            let down = Duration.milliseconds(Int64(100 + fault.choice % 3000))
            after(fault.lasts) { [unowned self] in
                self.onLine?("the store is restored from an older backup")
                self.stopStore()
                self.after(down) { [unowned self] in
                    guard self.knowsItsStore else { return self.startStore(electsLeader: true) }
                    self.exchangeStore { $0.setBack(to: older, at: self.now) }
                }
            }
        case .storeEmptied:
            stopStore()
            after(fault.lasts) { [unowned self] in
                self.onLine?("the store is emptied")
                self.exchangeStore { $0.empty() }
            }
        default:
            stopStore()
            after(fault.lasts) { [unowned self] in
                self.startStore(electsLeader: fault.choice % 2 == 0)
            }
        }
    }

    /// Whether older data may be restored: only while the whole cluster is up, so that every agent can tell it from the
    /// newest data (Failsafe.md).
    private var knowsItsStore: Bool {
        let newest = store.terms.last?.fence ?? .none
        let listed = store.failsafe?.value ?? [:]
        return all.allSatisfy { node in
            guard node.hasMachine, !node.isFrozen, !node.isHostPaused, !node.isHostDown,
                !node.isStoreCut, node.isolated.isEmpty, node.deafTo.isEmpty, store.members[node.name] != nil
            else { return false }
            return node.witness.newestTerm >= newest && (listed.isEmpty || listed[node.name] != nil)
        }
    }

    /// Whether the leader of the last term can know, from the members' records, that it has the last commits.
    private func isLastLeaderCertain(_ living: [SimulatedMember]) -> Bool {
        guard let last = store.terms.last, let holder = member(last.name), holder.name == last.name,
            let known = holder.grants?.cluster, known.leader == last.name, known.term == last.fence, holder.canLead
        else { return false }
        return all.allSatisfy { node in
            living.contains { $0 === node } && node.grants?.cluster != nil && known.members.contains(node.name)
                && node.postgres.branch.timeline <= holder.postgres.branch.timeline
        } && known.members.count == all.count
    }

    /// The store was emptied, and a member or its record is missing, so all members wait. An operator orders a failover to the
    /// member with the most data.
    func orderFailoverIfForgotten(_ living: [SimulatedMember]) {
        // Of the members that remember a pause, only a running primary registers the cluster.
        func isPaused(_ node: SimulatedMember) -> Bool { node.machine?.world.isPaused == true }
        guard store.initialize == nil, store.leader == nil,
            !isLastLeaderCertain(living) || living.contains(where: isPaused)
        else { return }
        let able = living.filter {
            $0.machine != nil && store.members[$0.name] != nil && !$0.settings.tags.isNoFailover
                && !(isPaused($0) && $0.postgres.run == nil)
        }
        guard let best = mostAdvanced(able) else { return }
        excuse(.forgottenCluster)
        let order = ask(best.name, .failover(candidate: best.name))
        after(.seconds(1)) { [unowned self, name = best.name] in
            guard answer(order)?.text.contains("--others-are-down") == true else { return }
            ask(name, .failoverWithoutOthers(candidate: name))
        }
    }

    func beginMigration(_ fault: Fault) {
        if ruling < 3 { migrate(to: fault.choice >> 8 % 2 == 0 ? stores[0].model : .etcd) }
    }
}
