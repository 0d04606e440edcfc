import ClusterModel
import HighAvailability
import Simulation

/// The check "back in time": all members that serve reads have the same rows, or the cluster waits and says why.
extension SimulatedCluster {
    func judgeRows() {
        guard let leader = leadingPrimary else {
            if !all.contains(where: { $0.saysWhyItWaits }) {
                complain("back in time: no member leads, and none says why")
            }
            return
        }
        for node in all where node.hasMachine && node.postgres.hasRows(thatAreNotOn: leader.postgres) {
            if servesReads(node) {
                complain(
                    "back in time: \(node.name) serves other rows than the leader \(leader.name), "
                        + "on the timelines \(node.postgres.branch.timeline) and \(leader.postgres.branch.timeline)")
            } else if !node.saysWhyItWaits {
                complain("back in time: \(node.name) has other rows than the leader, and does not say so")
            }
        }
        if let timeline = archivedHistory?.forkedTimeline {
            complain("back in time: timeline \(timeline) was continued although the archive has later WAL of it")
        }
    }

    /// Whether `GET /replica` answers 200.
    private func servesReads(_ node: SimulatedMember) -> Bool {
        guard let status = node.machine?.status else { return false }
        let live = LiveStatus(status, now: node.local(now))
        return live.role == .replica && live.isRunning && !live.isUnfitForReads && !status.tags.isNoLoadBalance
    }
}

extension SimulatedMember {
    fileprivate var saysWhyItWaits: Bool {
        let reasons: Set<RuleCode> = ["race.lag", "race.timeline", "race.lacksCommits", "race.needsClone"]
        return machine?.lastVerdict.map { $0.weight == .warning || reasons.contains($0.rule) } ?? false
    }
}

extension ModelPostgres {
    fileprivate func hasRows(thatAreNotOn other: ModelPostgres) -> Bool { lsn > other.lsn || isForked(from: other) }
}
