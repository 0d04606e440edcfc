import ClusterModel
import HighAvailability

/// What must hold when a term of a synchronous leader is ended, and when another member leads after it.
extension SimulatedCluster {
    /// Only a standby that `/sync` names ends the term of the leader there, and not while something keeps that one in office.
    ///
    /// - Parameter sync: what `/sync` said until then.
    func judgeTakeover(of old: SimulatedMember, by node: SimulatedMember, _ sync: SyncState, _ store: ModelStore) {
        let what = "\(node.name) ends the term of \(old.name), "
        if sync.leader != old.name { complain(what + "but the leader in /sync is \(sync.leader ?? "not set")") }
        if !sync.standbys.contains(node.name) { complain(what + "but /sync does not name it") }
        if store.configuration?.value["pause"]?.bool == true { complain(what + "although the cluster is paused") }
    }

    /// A grant that is given while the transaction is on its way cannot stop it. It only delays the race.
    func judgeTakeoverDecision(of node: SimulatedMember) {
        guard let world = node.machine?.world, let holder = world.liveGrant?.holder, holder == world.view?.leader?.name
        else { return }
        complain("\(node.name) ends the term of \(holder), although it has allowed it to go on without the store")
    }

    /// A member may replace a synchronous primary only if the old one can no longer complete commits, even if it is still running.
    func judgeElection(of node: SimulatedMember, _ sync: SyncState, _ store: ModelStore) {
        guard ClusterMode(configuration: store.configuration?.value).isSynchronous, !node.isOrdered,
            let old = sync.leader.flatMap(member), old !== node
        else { return }
        // The `/sync` of a restored store names a leader from before.
        let hasReplaced = store.terms.dropLast().last { $0.name == old.name || $0.name == node.name }?.name == old.name
        if node.postgres.run?.isPrimary == true, node.byHand == nil, hasReplaced {
            complain("\(node.name) leads again as the primary that it was, although \(old.name) has replaced it")
        }
        guard sync.standbys.contains(node.name), old.postgres.run?.isPrimary == true, old.byHand == nil,
            node.byHand == nil || store.configuration?.value["pause"]?.bool != true,
            old.postgres.run?.hasShutDown != true
        else { return }
        func isAttached(_ name: String) -> Bool { member(name)?.postgres.run?.upstream == old.name }
        let attached = sync.standbys.filter { $0 != node.name && isAttached($0) }
        if attached.count >= sync.standbys.count - sync.quorum {
            complain("\(node.name) leads, but \(old.name) can still complete commits with \(attached)")
        }
        if sync.ended != nil, isAttached(node.name) {
            complain("\(node.name) leads, but still receives what \(old.name) writes")
        }
    }
}
