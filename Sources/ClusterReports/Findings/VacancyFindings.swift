import ClusterModel
package import HighAvailability

/// The waits for a leader that no time ends, each with the order that does.
extension ClusterReport {
    var lostClusterFinding: ClusterFinding? {
        guard let cluster = members.compactMap({ $0.status?.lostCluster }).max(by: { $0.term < $1.term }) else {
            return nil
        }
        let isLeaderBack = member(cluster.leader)?.status?.lostCluster == cluster
        let awaited = (isLeaderBack ? [] : [cluster.leader]) + cluster.awaitedMembers { member($0)?.status?.peer }
        let text = "The store has lost the cluster's keys. Only the last leader, \(cluster.leader), registers it again"
        guard !awaited.isEmpty else {
            return ClusterFinding(
                .noLeader, .critical, text.printable,
                remedy: "if that takes longer than ttl, `matriarch explain` shows why; to go on regardless, \(order)",
                brief: "no leader")
        }
        let names = awaited.joined(last: "and").printable
        return ClusterFinding(
            .noLeader, .critical, "\(text.printable). The cluster waits for \(names), which may have later commits",
            remedy: "start \(names); if a host or its state_dir is lost for good, \(order)", brief: "no leader")
    }

    /// Nil as soon as that leader's agent reports that it accepts no writes.
    package var unfencedLeaderFinding: ClusterFinding? {
        guard leader == nil, !isPaused, let name = unfencedLeader, member(name)?.status == nil else { return nil }
        let shown = name.printable
        return ClusterFinding(
            .noLeader, .critical,
            "The cluster has no leader. \(shown) lost the leader key during the pause and may still accept writes, so no standby "
                + "is promoted until its agent responds or its host refuses connections to PostgreSQL",
            remedy: "make sure that PostgreSQL on \(shown) is down, and \(order)", brief: "no leader")
    }

    /// The failover to the member that has the latest data of those that respond.
    private var order: String {
        func rank(_ status: MemberReport) -> (Timeline, LSN) {
            // A primary that is down reports no position, but has all WAL of its timeline.
            let hasLedLast = status.lostCluster?.leader == status.name
            return (status.timeline ?? Timeline(0), status.position ?? (hasLedLast ? .last : .zero))
        }
        let able = members.compactMap(\.status).filter { $0.timeline != nil && !$0.tags.isNoFailover }
        return "run `matriarch failover --candidate \(able.max { rank($0) < rank($1) }?.name.shellArgument ?? "NAME")`"
    }
}
