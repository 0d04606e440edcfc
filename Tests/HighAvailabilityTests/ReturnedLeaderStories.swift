import ClusterModel
import HighAvailability
import Testing

@testable import Simulation

/// The members of an asynchronous cluster stop together with their store, and the standbys are first.
struct ReturnedLeaderStories {
    @Test(arguments: [true, false])
    func `the leader's last commits survive a restart of everything`(isReboot: Bool) throws {
        let (cluster, leader, others) = try calmCluster()
        cluster.stopStore()
        for name in others { cluster.killHost(cluster[name]) }
        #expect(cluster.write() == leader)
        cluster[leader].isSupervised = false
        cluster.deliver(cluster[leader], .stopAsked)
        try #require(cluster.run(until: { $0[leader].exit != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        // The guard ends with an agent that has stopped PostgreSQL.
        cluster.killGuard(cluster[leader])

        cluster.startStore(electsLeader: true)
        for name in others { cluster.startHost(cluster[name]) }
        cluster.start(cluster[leader], resume: !isReboot)
        let end = cluster[leader].postgres.lsn
        try #require(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.said(leader, "race.standBy") == isReboot, "\(cluster.story())")
        #expect(!cluster.said(leader, "rejoin.rewind"), "\(cluster.story())")
        #expect(cluster[cluster.primary ?? leader].postgres.lsn >= end)
    }
}
