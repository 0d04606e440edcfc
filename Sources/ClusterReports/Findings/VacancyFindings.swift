import ClusterModel
package import HighAvailability

/// The waits for a leader that no time ends, each with the order that does.
extension ClusterReport {
    var lostClusterFinding: ClusterFinding? {
        guard let cluster = members.compactMap({ $0.status?.lostCluster }).max(by: { $0.term < $1.term }) else {
            return nil
        }
        let isLeaderBack = member(cluster.leader)?.status?.lostCluster?.term == cluster.term
        let others = cluster.awaitedMembers(keys: view?.members ?? []) { member($0)?.status?.peer }
        let awaited = (isLeaderBack ? [] : [cluster.leader]) + others
        let last = cluster.leader.printable
        let text = "The store has lost the cluster's keys. Only the last leader, \(last), registers it again"
        func finding(_ more: String, _ remedy: String) -> ClusterFinding {
            ClusterFinding(.noLeader, .critical, text + more, remedy: remedy, brief: "no leader")
        }
        guard !awaited.isEmpty else {
            return finding(
                "",
                "that takes about ttl. If `matriarch explain` shows that \(last) cannot lead, give up the commits that only it "
                    + "has: \(order(without: cluster.leader))")
        }
        let down = awaited.filter { member($0)?.status == nil }.joined(last: "and").printable
        guard !down.isEmpty else {
            return finding(
                ". It does not, because \(awaited.joined(last: "and").printable) cannot tell who led last",
                order(lastLeader: cluster.leader))
        }
        return finding(
            ". The cluster waits for \(down), which may have later commits",
            "start \(down); if a host is lost for good, \(order(lastLeader: cluster.leader))")
    }

    /// Nil as soon as that leader's agent reports that it accepts no writes.
    package var unfencedLeaderFinding: ClusterFinding? {
        guard leader == nil, !isPaused, let name = unfencedLeader, member(name)?.status == nil else { return nil }
        let shown = name.printable
        return ClusterFinding(
            .noLeader, .critical,
            "The cluster has no leader. \(shown) lost the leader key during the pause and may still accept writes, so no standby "
                + "is promoted until its agent responds or its host refuses connections to PostgreSQL",
            remedy: "make sure that PostgreSQL on \(shown) is down, and \(order())", brief: "no leader")
    }

    /// The failover to the member that has the latest data of those that respond. It names none while that is not known.
    private func order(lastLeader: String? = nil, without excluded: String? = nil) -> String {
        let able = members.compactMap(\.status).filter {
            $0.name != excluded && $0.state != .startFailed && (!$0.tags.isNoFailover || $0.name == lastLeader)
        }
        let newest = able.compactMap(\.timeline).max()
        // A primary that is down reports no position, but has all WAL of its timeline.
        let positions = able.filter { $0.timeline != nil && $0.timeline == newest }.map {
            (name: $0.name, position: $0.position ?? ($0.name == lastLeader ? LSN.last : nil))
        }
        let unknown = positions.filter { $0.position == nil }.map(\.name)
        guard let best = positions.max(by: { $0.position ?? .zero < $1.position ?? .zero }),
            unknown.isEmpty || best.position == .last || positions.count == 1
        else {
            return "run `matriarch failover --candidate` with the member that has the latest data. "
                + "`matriarch list` names it once PostgreSQL is running on the members that respond"
        }
        return "run `matriarch failover --candidate \(best.name.shellArgument)`"
    }
}
