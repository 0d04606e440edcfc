import ClusterModel
import HighAvailability

/// The promises of an in-place restore. They are judged by the branches of the model, not by timeline numbers.
extension SimulatedCluster {
    /// Whether the cut-over of a restore has been requested, and has not ended. The request of a member that has since been
    /// renamed holds nothing up, and stays until an operator cancels it.
    var isCuttingOver: Bool {
        store.promotions?.value.restores.values.contains { restore in
            restore.state == .committed || restore.state == .requested && all.contains { $0.name == restore.member }
        } == true
    }

    /// Whether a restore is committed from which this member's data does not descend.
    package func lacksRestore(_ member: SimulatedMember) -> Bool {
        restoredBranch.map { member.postgres.end(ofBranch: $0.number) == .zero } ?? false
    }

    /// No number is used twice. A store that lost its data has no records of promotions, and the terms tell the timelines apart.
    package func judgeNumber(of branch: ModelPostgres.Branch, madeOn node: SimulatedMember) {
        if let other = makers[branch.timeline], other != branch.number,
            !isExcused(.lostPromotionRecord, if: exchangedAt != .distantPast)
        {
            complain("\(node.name): timeline \(branch.timeline) is created a second time")
        }
        makers[branch.timeline] = branch.number
    }

    /// The store has accepted a transaction.
    func judgeRestore(by node: SimulatedMember, _ change: ClusterChange, before: ModelStore) {
        if change.writes.contains(.acquireLeader), lacksRestore(node) {
            if isExcused(.orderedFailover, if: node.isOrdered) {
                restoredBranch = nil
            } else {
                complain("\(node.name) takes the leader key with data from before the restore")
            }
        }
        guard let restore = store.promotions?.value.restore, restore.state == .committed,
            before.promotions?.value.restores[restore.timeline]?.isCommitted != true,
            restore.timeline != restoredBranch?.timeline
        else { return }
        guard let (id, data) = node.restorePlace.sealed, id == restore.id, data.branch.timeline == restore.timeline
        else { return complain("\(node.name) commits a restore without its sealed data") }
        judgeCommitPoint(by: node, data, before: before)
        tally["restores", default: 0] += 1
        restoredBranch = data.branch
        confirmed = nil
        node.boundAtAcquisition = nil
        // The operator has accepted the loss of everything after the target.
        for (branch, write) in clients.highest {
            let end = min(write.lsn, data.end(ofBranch: branch))
            clients.highest[branch] = end == .zero ? nil : (end, write.at, write.isSynchronous)
        }
        logicalClient?.received = [:]
        logicalClient?.gap = (.clientNotProtectedYet, now + .seconds(1))
    }

    private func judgeCommitPoint(by node: SimulatedMember, _ data: ModelPostgres, before: ModelStore) {
        let what = "\(node.name) commits a restore "
        if before.leader?.value.name != node.name { complain(what + "without the leader key") }
        if before.promotions?.value.restore?.state != .requested { complain(what + "that is not requested any more") }
        if node.canAcknowledge, !isExcused(.serverByHand, if: node.hasServerByHand) {
            complain(what + "while it can acknowledge writes")
        }
        for (branch, write) in clients.highest where write.isSynchronous {
            if write.lsn > node.postgres.end(ofBranch: branch) {
                complain(what + "although its former data lacks commits")
            }
        }
        if all.contains(where: { $0.postgres.branch.timeline >= data.branch.timeline }) {
            complain(what + "whose timeline a promotion has overtaken")
        }
    }

    /// pg_rewind would leave the hint bits of the abandoned history.
    func judgeRewindAcrossRestore(_ node: SimulatedMember, _ job: Job) {
        guard case .rewind = job, lacksRestore(node), node.witness.restoredTimeline == restoredBranch?.timeline
        else { return }
        complain("\(node.name) is rewound across a restore")
    }

    /// After the commit point, the old history accepts no writes, and its members are not synchronous standbys.
    func checkRestoredHistory() {
        guard restoredBranch != nil else { return }
        for member in all where lacksRestore(member) {
            if member.canAcknowledge, !isExcused(.serverByHand, if: member.hasServerByHand),
                !isExcusedFromLease(member)
            {
                complain("\(member.name) can acknowledge on the history from before the restore")
            }
            if store.sync?.value.standbys.contains(member.name) == true {
                complain("\(member.name) is a synchronous standby with data from before the restore")
            }
        }
    }
}
