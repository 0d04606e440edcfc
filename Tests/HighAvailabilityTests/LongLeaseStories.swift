import ClusterModel
import SimulatedCampaigns
import Simulation
import Testing

@testable import HighAvailability

/// A long lease does not prolong the time without a leader.
struct LongLeaseStories {
    /// An earlier release opens such sessions, and this one resumes them.
    @Test(arguments: [1, 3])
    func `sessions that the guard refuses are given up, and a corrected ttl counts`(count: Int) throws {
        let (cluster, _, _) = try calmCluster(count, ttl: .seconds(10))
        cluster.change(ttl: .seconds(30_000))
        try #require(cluster.run(until: { $0.primary == nil }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(
            cluster.run(until: { $0.saidAnywhere("lease.unguarded") }, within: .seconds(30)) != nil,
            "\(cluster.story())")
        cluster.change(ttl: .seconds(10))
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.run(until: { $0.isHealthy(count) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a member sits out for two minutes at most, and less after ttl is lowered`() {
        let now = SimulatedCluster.origin
        var lease = Lease()
        lease.sitOut(until: now + .seconds(3600))
        lease.limitSittingOut(ttl: .seconds(3600), at: now)
        lease.limitSittingOut(ttl: .seconds(3600), at: now + .seconds(10))
        #expect(lease.sitOutUntil == now + .seconds(120))
        lease.limitSittingOut(ttl: .seconds(10), at: now + .seconds(10))
        #expect(lease.sitOutUntil == now + .seconds(30))
    }
}
