import ClusterModel
import HighAvailability
import Simulation

/// An operator's order is obeyed.
extension SimulatedCluster {
    /// Orders a failover. A leader that serves no clients must release the leader key within 5 s, whatever it is doing.
    ///
    /// Only for runs without noise, in which the store responds promptly.
    func orderFailover(to candidate: SimulatedMember) {
        onLine?("OPERATOR: failover to \(candidate.name)")
        ask(candidate.name, .failover(candidate: candidate.name))
        guard let old = leader.flatMap(member), old !== candidate, !old.servesNewClients, old.isPresent,
            old.sickness != .ownCheckFails, old.guardian.isUp, !old.isGuardFrozen, candidate.canLead,
            reachable(old, candidate)
        else { return }
        let term = store.leaderTerm
        tally["orders to a leader without a primary", default: 0] += 1
        after(.seconds(5)) { [unowned self, unowned old] in
            guard self.store.leaderTerm == term, !old.servesNewClients else { return }
            self.complain("\(old.name) does not obey the failover to \(candidate.name) within 5 s")
        }
    }
}
