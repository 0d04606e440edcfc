import ClusterModel
import HighAvailability
import Simulation
import Testing

/// A cluster whose members all follow a remote one.
func standbyCluster(
    _ count: Int = 3, settings change: (inout MachineSettings) -> Void = { _ in }
) throws -> (SimulatedCluster, leader: String, others: [String]) {
    let cluster = SimulatedCluster(count) { settings, _ in
        settings.standbyCluster = RemoteCluster(host: "10.9.9.9", port: "5432")
        settings.bootstrapConfiguration = settings.bootstrapConfiguration?.merging([
            "standby_cluster": ["host": "10.9.9.9", "port": 5432]
        ])
        change(&settings)
    }
    cluster.addRemote()
    cluster.startAll()
    try #require(cluster.run(until: { $0.followsRemote($0.all) }, within: .seconds(60)) != nil, "\(cluster.story())")
    let leader = try #require(cluster.leader)
    return (cluster, leader, cluster.names.filter { $0 != leader })
}

/// Clusters that follow another cluster.
struct StandbyClusterStories {
    private func follows(_ cluster: SimulatedCluster) -> Bool {
        cluster.followsRemote(cluster.all.filter { !$0.isHostDown })
    }

    @Test func `a new standby cluster copies the remote one, and none of its members is promoted`() throws {
        let (cluster, leader, others) = try standbyCluster()
        #expect(cluster.said(leader, "bootstrap.standbyCluster"))
        #expect(!cluster.saidAnywhere("bootstrap.begin"))
        #expect(cluster.store.initialize?.value == cluster.remote?.postgres.identifier)
        cluster.writeRemotely()
        cluster.run(for: .seconds(30))
        for member in cluster.all { #expect(member.postgres.lsn == cluster.remote?.postgres.lsn) }
        #expect(cluster.primary == nil && !cluster.saidAnywhere("promote.prepare"))
        #expect(cluster.store.members[leader]?.value.role == .standbyLeader)
        for name in others { #expect(cluster.store.members[name]?.value.role == .replica) }
        #expect(cluster.store.status?.value.optime == cluster.remote?.postgres.lsn)
        #expect(cluster[leader].callbacks.last?.contains("standby_leader") == true, "\(cluster[leader].callbacks)")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `another member takes over, and follows the remote cluster`() throws {
        let (cluster, old, others) = try standbyCluster()
        cluster.killHost(cluster[old])
        #expect(
            cluster.run(until: { $0.leader != old && follows($0) }, within: .seconds(60)) != nil, "\(cluster.story())")
        cluster.startHost(cluster[old])
        #expect(cluster.run(until: follows, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(others.contains(try #require(cluster.leader)))
        #expect(cluster.primary == nil)
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `a switchover moves the leader key, and stops no PostgreSQL`() throws {
        let (cluster, old, others) = try standbyCluster()
        let starts = cluster.all.map(\.postgres.run?.started)
        let id = cluster.ask(old, .switchover(leader: old, candidate: others[1], scheduledAt: nil))
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.answer(id)?.code == .done, "\(cluster.answer(id)?.text ?? "")")
        #expect(cluster.leader == others[1])
        #expect(cluster.run(until: follows, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.all.map(\.postgres.run?.started) == starts)
        cluster.run(for: .seconds(2))
        #expect(cluster[old].callbacks.last?.contains("replica") == true, "\(cluster[old].callbacks)")
    }

    @Test func `an agent that starts again under a running standby leader tells no other role`() throws {
        let (cluster, leader, _) = try standbyCluster()
        cluster.run(for: .seconds(15))
        let node = cluster[leader]
        for isReplaced in [false, true] {
            node.callbacks = []
            node.lastCall = node.calls.last
            cluster.killAgent(node)
            if isReplaced {
                #expect(cluster.run(until: { $0.leader != nil && $0.leader != leader }, within: .seconds(60)) != nil)
            }
            cluster.start(node)
            cluster.run(for: .seconds(60))
            #expect(
                node.callbacks == [isReplaced ? "on_start replica" : "on_start standby_leader"],
                "\(cluster.story())")
        }
    }

    @Test func `without the section its leader is promoted, with the section it follows again`() throws {
        let (cluster, leader, _) = try standbyCluster()
        cluster.followRemote(false)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.primary == leader)
        #expect(!cluster.saidAnywhere("standbyLeader.noSettings"), "\(cluster.story())")
        #expect(cluster.write() == leader)
        cluster.run(for: .seconds(15))
        // The other site follows, and takes over again.
        cluster.addRemote(copying: leader)
        cluster.failOverRemotely()
        cluster.followRemote(true)
        #expect(cluster.run(until: follows, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.said(leader, "demote.begin"))
        #expect(cluster.primary == nil && cluster.leader == leader)
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    /// A cluster and a remote one that were both promoted from the same position, to a timeline of the same number.
    private func twinSites() throws -> (SimulatedCluster, leader: String, others: [String]) {
        let (cluster, old, others) = try calmCluster()
        cluster.run(for: .seconds(15))
        // Both sites are promoted from the same position.
        cluster.addRemote(copying: old)
        cluster.failOverRemotely()
        let id = cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        #expect(cluster.run(until: { $0.isHealthy(3) && $0.answer(id) != nil }, within: .seconds(60)) != nil)
        cluster.run(for: .seconds(15))
        let timelines = cluster.all.map(\.postgres.branch.timeline)
        #expect(timelines.allSatisfy { $0 == cluster.remote?.postgres.branch.timeline })
        return (cluster, others[0], [old, others[1]])
    }

    @Test func `two sites with a timeline of the same number: every member gets the other site's data`() throws {
        let (cluster, leader, others) = try twinSites()
        // The second member is away during the change.
        cluster.killHost(cluster[others[1]])
        cluster.followRemote(true)
        cluster.writeRemotely(9_000_000)
        // An agent that dies before the copy is made begins it again.
        cluster.run(until: { !$0[leader].postgres.isWritable }, within: .seconds(60))
        cluster.killAgent(cluster[leader])
        cluster.run(for: .seconds(1))
        cluster.start(cluster[leader])
        #expect(cluster.run(until: follows, within: .seconds(120)) != nil, "\(cluster.story())")
        cluster.startHost(cluster[others[1]])
        #expect(cluster.run(until: follows, within: .seconds(120)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `an outage of all members while the other site's data is copied`() throws {
        let (cluster, leader, _) = try twinSites()
        cluster.followRemote(true)
        #expect(cluster.run(until: { $0.said(leader, "standbyLeader.clone") }, within: .seconds(60)) != nil)
        cluster.run(for: .milliseconds(100))
        for member in cluster.all { cluster.killHost(member) }
        cluster.run(for: .seconds(60))
        for member in cluster.all { cluster.startHost(member) }
        #expect(cluster.run(until: follows, within: .seconds(180)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `a change of sites is taken back before the data was copied`() throws {
        let (cluster, leader, _) = try twinSites()
        cluster.followRemote(true)
        #expect(cluster.run(until: { $0.said(leader, "standbyLeader.clone") }, within: .seconds(60)) != nil)
        cluster.remote?.postgres.run = nil
        cluster.run(for: .seconds(20))
        cluster.followRemote(false)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(180)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `a primary does not stop for a cluster with other data`() throws {
        let (cluster, leader, _) = try calmCluster()
        cluster.addRemote()
        cluster.followRemote(true)
        cluster.run(for: .seconds(30))
        #expect(cluster.primary == leader)
        #expect(cluster.decisions(leader, "demote.otherCluster").count == 1, "\(cluster.story())")
    }

    @Test func `a cluster that was a primary is never promoted while its settings are not in effect`() throws {
        let (cluster, old, _) = try calmCluster(ttl: .seconds(3))
        // The section has errors, so no member has taken it up.
        cluster.store.setConfiguration("standby_cluster", ["host": "10.9.9.9"])
        cluster.signalAll()
        cluster.run(for: .seconds(5))
        #expect(cluster.primary == old)
        cluster.killHost(cluster[old])
        cluster.run(for: .seconds(60))
        #expect(cluster.primary == nil, "\(cluster.story())")
        #expect(cluster.saidAnywhere("standbyLeader.noSettings"))
    }

    @Test func `the remote cluster's new timeline is followed`() throws {
        let (cluster, leader, _) = try standbyCluster()
        cluster.failOverRemotely()
        cluster.writeRemotely()
        #expect(cluster.run(until: follows, within: .seconds(30)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(15))
        #expect(cluster.store.history?.value.rows.map(\.timeline) == [Timeline(1)])
        #expect(cluster.leader == leader && !cluster.saidAnywhere("standbyLeader.diverged"))
    }

    @Test func `a remote cluster that lost WAL at its failover: the whole standby cluster goes back with it`() throws {
        let (cluster, _, _) = try standbyCluster()
        cluster.writeRemotely()
        cluster.run(for: .seconds(2))
        cluster.failOverRemotely(losing: 50_000)
        cluster.writeRemotely()
        #expect(cluster.run(until: follows, within: .seconds(180)) != nil, "\(cluster.story())")
        #expect(cluster.saidAnywhere("standbyLeader.rewind"))
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `a standby goes back with it although max_timelines_history has dropped the end of its timeline`() throws
    {
        let (cluster, _, _) = try standbyCluster { $0.maxTimelinesHistory = 1 }
        cluster.writeRemotely()
        cluster.run(for: .seconds(2))
        cluster.failOverRemotely(losing: 50_000)
        cluster.writeRemotely()
        cluster.failOverRemotely()
        #expect(cluster.run(until: follows, within: .seconds(180)) != nil, "\(cluster.story())")
        #expect(cluster.store.history?.value.rows.map(\.timeline) == [Timeline(2)])
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `an existing standby cluster is registered by one of its members`() throws {
        let (cluster, leader, others) = try standbyCluster()
        for name in cluster.names { cluster.killAgent(cluster[name]) }
        cluster.run(for: .seconds(60))
        #expect(cluster.leader == nil)
        for name in others + [leader] { cluster.start(cluster[name]) }
        #expect(cluster.run(until: follows, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.primary == nil)
    }
}

/// Standbys that cannot stream.
struct StrandedStories {
    @Test func `a standby whose WAL is gone is copied again, without an operator`() throws {
        let (cluster, leader, others) = try calmCluster { settings, _ in settings.slots.isOn = false }
        cluster.killHost(cluster[others[0]])
        cluster[leader].postgres.walKept = 1_000_000
        for _ in 0..<30 { cluster.write() }
        cluster.run(for: .seconds(10))
        cluster.startHost(cluster[others[0]])
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.said(others[0], "follow.walGone"))
        #expect(cluster.said(others[0], "rejoin.clone"))
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }
}
