import ClusterModel
import HighAvailability
import Simulation
import Testing

/// The moments at which an agent lets a new one replace it.
struct AgentUpgradeStories {
    private func obstacle(_ cluster: SimulatedCluster, _ name: String) -> String? {
        guard let machine = cluster[name].machine else { return "no agent is running" }
        return machine.obstacleToAgentUpgrade
    }

    @Test func `the agents of a calm cluster may be replaced`() throws {
        let (cluster, leader, others) = try calmCluster(3)
        for name in [leader] + others { #expect(obstacle(cluster, name) == nil) }
    }

    @Test func `a switchover delays the replacement`() throws {
        let (cluster, old, others) = try calmCluster(3)
        cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        try #require(cluster.run(until: { $0[old].machine?.world.handover != nil }) != nil)
        #expect(obstacle(cluster, old) != nil)
        let isOver = cluster.run(until: { $0.leader == others[0] && obstacle($0, old) == nil }, within: .seconds(60))
        #expect(isOver != nil, "\(cluster.story())")
    }

    @Test func `a write that hangs delays the replacement, even if no session waits for it`() throws {
        let (cluster, leader, _) = try calmCluster(3)
        var finding = HealthReport.Finding(.writeHangs("/data/pg_tblspc/1"), since: cluster.now, checkedAt: cluster.now)
        finding.isOfTablespace = true
        cluster.deliver(cluster[leader], .health(HealthReport([finding])))
        cluster.run(for: .milliseconds(10))
        #expect(obstacle(cluster, leader)?.contains("/data/pg_tblspc/1") == true)
        cluster.deliver(cluster[leader], .health(HealthReport()))
        cluster.run(for: .milliseconds(10))
        #expect(obstacle(cluster, leader) == nil)
    }
}
