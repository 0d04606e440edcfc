import ClusterModel
import HighAvailability

/// Whether the cluster works.
extension SimulatedCluster {
    package var primary: String? { all.first { $0.postgres.isWritable && !$0.isHostDown }?.name }
    package var leader: String? { store.leader?.value.name }

    package func isHealthy(_ living: [SimulatedMember]) -> Bool {
        remote == nil ? followsOwnPrimary(living) : followsRemote(living)
    }

    /// There is a leader that leads by the store's lease, not by grants, and every living member streams from its
    /// timeline.
    package func followsOwnPrimary(_ living: [SimulatedMember]) -> Bool {
        if isCuttingOver { return false }
        guard let key = store.leader?.value, let primary = member(key.name), primary.canAcknowledge, primary.hasMachine,
            key.session == primary.session, primary.witness.term?.number == store.leaderTerm?.number
        else { return false }
        for member in living {
            guard member.hasMachine, member.home == ruling, store.members[member.name] != nil else { return false }
            if member.postgres.run?.bypassesArchive == true { return false }
            if member === primary { continue }
            guard member.postgres.isStreaming, member.postgres.branch == primary.postgres.branch else { return false }
        }
        return true
    }
}
