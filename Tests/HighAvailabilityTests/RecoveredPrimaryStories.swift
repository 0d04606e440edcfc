import ClusterModel
import HighAvailability
import Testing

@testable import Simulation

struct RecoveredPrimaryStories {
    @Test(arguments: [true, false])
    func `a former primary that becomes a standby is restarted once, if it had crashed`(hasCrashed: Bool) throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(4))
        for name in others { cluster.killHost(cluster[name]) }
        if !hasCrashed {
            cluster.deliver(cluster[leader], .stopAsked)
            try #require(cluster.run(until: { !$0[leader].hasMachine }, within: .seconds(60)) != nil)
        }
        cluster.killHost(cluster[leader])
        cluster.run(for: .seconds(10))
        cluster[leader].settings.tags.values["nofailover"] = true
        cluster.startHost(cluster[leader])
        cluster.run(for: .seconds(5))
        cluster.killAgent(cluster[leader])
        cluster.start(cluster[leader], resume: true)
        for name in others { cluster.startHost(cluster[name]) }
        try #require(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(90)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(60))
        #expect(cluster.decisions(leader, "restart.afterCrash").count == (hasCrashed ? 1 : 0), "\(cluster.story())")
    }

    /// As after a pause in which it has begun to stream.
    @Test func `it is also restarted if it is already synchronous`() throws {
        let (cluster, leader, others) = try calmCluster { settings, _ in
            settings.synchronous = SynchronousSettings(mode: .quorum)
            settings.bootstrapConfiguration?["synchronous_mode"] = "quorum"
        }
        try #require(cluster.store.sync?.value.standbys.contains(others[0]) == true)
        cluster[others[0]].postgres.run?.hasRecoveredAsStandby = true
        cluster.run(for: .seconds(60))
        #expect(cluster.decisions(others[0], "restart.afterCrash").count == 1, "\(cluster.story())")
        #expect(cluster.leader == leader && cluster.store.sync?.value.standbys.contains(others[0]) == true)
    }
}
