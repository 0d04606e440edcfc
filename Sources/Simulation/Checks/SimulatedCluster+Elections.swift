import ClusterModel
import HighAvailability

/// What must hold when a member takes the leader key, and when the term of a synchronous leader is ended.
extension SimulatedCluster {
    /// The store has accepted a transaction that deletes the leader key.
    ///
    /// - Parameters:
    ///   - store: the store before the transaction.
    ///   - knewNoPrimary: whether the member knew of no primary on its host when it sent the transaction.
    func judgeDeletion(by node: SimulatedMember, _ store: ModelStore, knewNoPrimary: Bool) {
        // An operator may start a server while the release is on its way.
        if node.canAcknowledge, !isExcused(.serverUnheard, if: knewNoPrimary && node.postgres.run?.isForeign == true) {
            complain("\(node.name): deletes the leader key in a transaction while it can acknowledge writes")
        }
        if let old = store.leader.flatMap({ member($0.value.name) }), old !== node {
            judgeTakeover(of: old, by: node, store)
        }
    }

    /// This member has just taken the leader key. Records how much WAL it may lack at this moment.
    ///
    /// - Parameters:
    ///   - before: the store before the transaction.
    ///   - known: the newest term of which the member had been told when it sent the transaction.
    func judgeAcquisition(by node: SimulatedMember, in store: ModelStore, before: ModelStore, known: Fence) {
        let terms = store.terms.suffix(2).map(\.fence)
        if terms.count == 2, terms[1] <= terms[0],
            !isExcused(.unknownTerm, if: known < terms[0] && exchangedAt != .distantPast)
        {
            complain("\(node.name): the term \(terms[1]) comes after \(terms[0])")
        }
        let request = before.failover?.value
        let sync = before.sync?.value ?? SyncState()
        let isNamed = request?.candidate == node.name
        node.isOrdered = isNamed && request?.isSwitchover == false
        node.isBoundBySync = ClusterMode(configuration: store.configuration?.value).isSynchronous
        node.replaced = nil
        node.passedOver = nil
        for other in all where other !== node && other.isUnfenced {
            if isNamed || node.hasServerByHand { other.passedOver = .overruled }
        }
        let bound = store.status?.value.optime.map {
            LSN($0.bytes - min($0.bytes, node.settings.maximumLagOnFailover))
        }
        let exemptions: [(applies: Bool, excuse: Excuse)] = [
            (node.isOrdered || isNamed && remote != nil, .orderedFailover),
            (node.isBoundBySync && !sync.isEmpty && sync.admits(node.name), .lagOfSynchronousStandby),
            (node.postgres.run?.isPrimary == true, .lagOfPrimary),
        ]
        let exemption = exemptions.first(where: \.applies)?.excuse
        if let exemption, let bound, node.postgres.lsn < bound { excuse(exemption) }
        node.boundAtAcquisition = exemption == nil ? bound : nil
        judgeElection(of: node, sync, store)
    }

    /// Only a standby that `/sync` names ends the term of the leader there, and not while something keeps that one in office.
    ///
    /// - Parameter store: the store before the transaction.
    private func judgeTakeover(of old: SimulatedMember, by node: SimulatedMember, _ store: ModelStore) {
        tally["takeovers", default: 0] += 1
        let sync = store.sync?.value ?? SyncState()
        old.replaced = ReplacedTerm(
            fence: store.leaderTerm ?? .none,
            promised: store.leader.flatMap { store.sessions[$0.value.session] }?.promised ?? now,
            run: old.postgres.run?.started)
        let what = "\(node.name) ends the term of \(old.name), "
        if sync.leader != old.name { complain(what + "but the leader in /sync is \(sync.leader ?? "not set")") }
        if !sync.standbys.contains(node.name) { complain(what + "but /sync does not name it") }
        if store.configuration?.value["pause"]?.bool == true { complain(what + "although the cluster is paused") }
    }

    /// A member that has given the leader a grant does not ask for the end of its term. A grant that is given while the
    /// transaction is on its way cannot stop it. It only delays the race.
    func judgeTakeoverRequest(of node: SimulatedMember, _ change: ClusterChange) {
        guard let grant = node.witness.grants, node.local(now) < grant.until, grant.holder != node.name,
            change.writes.contains(.releaseLeader),
            change.writes.contains(where: {
                if case .putSync(let sync) = $0 { sync.leader == grant.holder } else { false }
            })
        else { return }
        complain("\(node.name) ends the term of \(grant.holder), although it has allowed it to go on without the store")
    }

    /// A member may replace a synchronous primary only if the old one can no longer complete commits, even if it is still running.
    private func judgeElection(of node: SimulatedMember, _ sync: SyncState, _ store: ModelStore) {
        guard node.isBoundBySync, let old = sync.leader.flatMap(member), old !== node else { return }
        func complain(_ text: String) {
            if !isExcused(.orderedFailover, if: node.isOrdered) { self.complain(text) }
        }
        if node.postgres.run?.isPrimary == true, node.byHand == nil {
            let last = store.terms.dropLast().last { $0.name == old.name || $0.name == node.name }
            // A strict primary leaves `/sync` as it was until it has a standby.
            let isSuccessor = last?.name == node.name && sync.standbys.contains(node.name)
            if !isSuccessor, !isExcused(.outdatedSync, if: last?.name != old.name && wasStoreSetBack) {
                complain("\(node.name) leads again as the primary that it was, although \(old.name) has replaced it")
            }
        }
        guard sync.standbys.contains(node.name), old.postgres.run?.isPrimary == true,
            old.postgres.run?.hasShutDown != true, !isExcused(.serverByHand, if: old.byHand != nil),
            !isExcused(.promotedInPause, if: node.byHand != nil && store.configuration?.value["pause"]?.bool == true)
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
