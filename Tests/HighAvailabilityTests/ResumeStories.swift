import ClusterModel
import Testing

@testable import HighAvailability
@testable import Simulation

/// A primary that was shut down cleanly.
struct ResumeStories {
    private func pause(_ cluster: SimulatedCluster, _ on: Bool) {
        cluster.store.setConfiguration("pause", .bool(on))
        cluster.signalAll()
        cluster.run(for: .seconds(1))
    }

    private func stop(_ cluster: SimulatedCluster, _ names: [String]) {
        for name in names {
            cluster.deliver(cluster[name], .stopAsked)
            cluster.run(for: .seconds(15))
        }
    }

    /// An operator has stopped the leader's PostgreSQL during a pause, and the leader key is free.
    private func stoppedInPause() throws -> (SimulatedCluster, leader: String, others: [String]) {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(6))
        for name in others + [leader] { cluster[name].hasUnloggedTables = true }
        pause(cluster, true)
        cluster.shutDownByHand(leader)
        cluster.run(for: .seconds(20))
        try #require(cluster.leader == nil, "\(cluster.story())")
        return (cluster, leader, others)
    }

    @Test func `it starts as the primary again after the whole cluster was stopped`() throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(6))
        for name in others + [leader] { cluster[name].hasUnloggedTables = true }
        stop(cluster, others + [leader])
        try #require(cluster.leader == nil, "\(cluster.story())")
        cluster.startAll()
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.primary == leader && cluster.said(leader, "race.resume"), "\(cluster.story())")
        #expect(!cluster.said(leader, "promote.begin"), "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `it does not if another member has led since`() throws {
        let (cluster, leader, others) = try calmCluster(2, ttl: .seconds(6))
        for name in others + [leader] { cluster[name].hasUnloggedTables = true }
        stop(cluster, [leader])
        try #require(cluster.primary == others[0], "\(cluster.story())")
        _ = cluster.write()
        stop(cluster, others)
        cluster.start(cluster[leader])
        cluster.run(for: .seconds(10))
        #expect(!cluster.said(leader, "race.resume") && cluster.said(leader, "race.startFirst"), "\(cluster.story())")
    }

    @Test func `a standby whose control file looks like such a primary's does not`() throws {
        let (cluster, leader, others) = try calmCluster(2, ttl: .seconds(6))
        for name in others + [leader] { cluster[name].hasUnloggedTables = true }
        stop(cluster, others)
        _ = cluster.write()
        stop(cluster, [leader])
        // As pg_resetwal leaves it.
        let standby = cluster[others[0]]
        standby.postgres.state = .shutDown
        standby.postgres.lsn = LSN(standby.postgres.lsn.bytes + (16 << 20))
        standby.postgres.checkpoint = standby.postgres.lsn
        cluster.start(standby)
        cluster.run(for: .seconds(5))
        #expect(!cluster.said(standby.name, "race.resume"), "\(cluster.story())")
        #expect(cluster.said(standby.name, "race.startFirst"), "\(cluster.story())")
    }

    @Test func `it does not if it lacks published WAL`() throws {
        let (cluster, leader, _) = try stoppedInPause()
        let control = try #require(cluster[leader].postgres.control)
        cluster.store.writeByHand(.putStatus(ClusterStatus(optime: LSN(control.checkpoint.bytes + 1000))))
        pause(cluster, false)
        cluster.run(for: .seconds(10))
        #expect(!cluster.said(leader, "race.resume"), "\(cluster.story())")
        #expect(
            cluster.primary.map { cluster[$0].postgres.branch.timeline } == control.timeline.next, "\(cluster.story())")
    }

    @Test(arguments: [.hasNothingLater, .unknown] as [DirectStartFacts.Archive])
    func `the standbys wait for it when a pause ends, and it is judged by its present data`(
        archive: DirectStartFacts.Archive
    ) throws {
        let (cluster, leader, others) = try stoppedInPause()
        cluster[leader].hasUnloggedTables = false
        cluster[leader].archiveAfterShutdown = archive
        // Work in single-user mode.
        cluster[leader].postgres.lsn = LSN(cluster[leader].postgres.lsn.bytes + 50_000)
        cluster[leader].postgres.checkpoint = cluster[leader].postgres.lsn
        pause(cluster, false)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.primary == leader && cluster.said(leader, "postgres.dataChanged"), "\(cluster.story())")
        #expect(others.allSatisfy { !cluster.said($0, "race.acquire") }, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a standby leads if it does not start`() throws {
        let (cluster, leader, others) = try stoppedInPause()
        cluster[leader].postgres.startFailures = .max
        pause(cluster, false)
        let took = cluster.run(until: { $0.primary.map(others.contains) == true }, within: .seconds(30))
        #expect(took != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(
        arguments: [(false, .hasNothingLater), (true, .has("00000002.history")), (true, .unknown)]
            as [(Bool, DirectStartFacts.Archive)])
    func `it is promoted to a new timeline if it has nothing to lose, or the archive gives no proof`(
        hasUnloggedTables: Bool, archive: DirectStartFacts.Archive
    ) throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(6))
        cluster[leader].hasUnloggedTables = hasUnloggedTables
        cluster[leader].archiveAfterShutdown = archive
        stop(cluster, others + [leader])
        cluster.startAll()
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(8)) != nil, "\(cluster.story())")
        #expect(cluster[try #require(cluster.primary)].postgres.branch.timeline == Timeline(2), "\(cluster.story())")
        #expect(cluster.said(leader, "race.noResume") == hasUnloggedTables, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `an agent that finds a crashed primary begins a new timeline, although it still has the lease`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(30))
        cluster.killAgent(cluster[leader])
        cluster.crashPostgres(cluster[leader])
        cluster.start(cluster[leader], resume: true)
        cluster.run(for: .seconds(15))
        #expect(cluster.primary == leader && cluster.said(leader, "primary.startAsStandby"), "\(cluster.story())")
        #expect(cluster[leader].postgres.branch.timeline == Timeline(2) && cluster.isHealthy(3), "\(cluster.story())")
    }

    @Test func `it waits for a starting standby, which may have later WAL`() throws {
        let (cluster, leader, others) = try calmCluster(2, ttl: .seconds(6))
        cluster[leader].hasUnloggedTables = true
        stop(cluster, others + [leader])
        let standby = cluster[others[0]]
        standby.postgres.lsn = LSN(cluster[leader].postgres.lsn.bytes + 50_000)
        standby.postgres.startTakes = .seconds(4)
        cluster.start(standby)
        cluster.run(for: .seconds(1))
        cluster.start(cluster[leader])
        cluster.run(for: .seconds(20))
        #expect(cluster.primary == standby.name && !cluster.said(leader, "race.resume"), "\(cluster.story())")
    }

    @Test func `primary_start_timeout limits the recovery before that promotion`() throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(30))
        cluster[leader].settings.primaryStartTimeout = .seconds(5)
        cluster[leader].postgres.replayTakes = .seconds(100)
        cluster.killAgent(cluster[leader])
        cluster.crashPostgres(cluster[leader])
        cluster.start(cluster[leader], resume: true)
        cluster.run(for: .seconds(15))
        #expect(cluster.primary.map(others.contains) == true && cluster.violations.isEmpty, "\(cluster.story())")
    }
}
