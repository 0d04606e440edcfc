import ClusterModel
import Testing

@testable import HighAvailability
@testable import Simulation

/// A member that holds the leader key and cannot lead gives it up.
struct GivingWayStories {
    /// Kills the leader's host, and returns the member that has just taken the leader key.
    private func heir(of leader: String, in cluster: SimulatedCluster) throws -> SimulatedMember {
        cluster.killHost(cluster[leader])
        try #require(cluster.run(until: { $0.leader != nil && $0.leader != leader }, within: .seconds(30)) != nil)
        return cluster[try #require(cluster.leader)]
    }

    @Test func `a new leader whose standby ends before its promotion, and does not start again`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(6))
        let node = try heir(of: leader, in: cluster)
        node.postgres.startFailures = 1000
        cluster.crashPostgres(node)
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.said(node.name, "primary.crashLoop"), "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test(arguments: [false, true])
    func `the same with only the stopped former primary beside it`(hangs: Bool) throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(6))
        cluster.killHost(cluster[others[0]])
        let node = try heir(of: leader, in: cluster)
        if hangs { node.postgres.startTakes = .seconds(3600) } else { node.postgres.startFailures = 1000 }
        cluster.crashPostgres(node)
        cluster.startHost(cluster[leader])
        #expect(cluster.run(until: { $0.primary == leader }, within: .seconds(400)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `if that primary returns under another name, an operator decides`() throws {
        let (cluster, first, _) = try calmCluster(2, ttl: .seconds(6)) { settings, _ in
            settings.primaryStartTimeout = .seconds(30)
        }
        let former = try heir(of: first, in: cluster)
        cluster.startHost(cluster[first])
        try #require(cluster.run(until: { $0.isHealthy(2) }, within: .seconds(60)) != nil)
        let node = try heir(of: former.name, in: cluster)
        node.postgres.startFailures = 1000
        cluster.crashPostgres(node)
        former.name = "renamed"
        cluster.members[former.name] = former
        cluster.startHost(former)
        cluster.run(for: .seconds(45))
        let advice = cluster.decisions(node.name, "primary.stays").last?.text ?? ""
        #expect(
            cluster.leader == node.name && advice.hasSuffix("stop this agent until renamed leads"), "\(cluster.story())"
        )
        cluster.deliver(node, .stopAsked)
        #expect(cluster.run(until: { $0.primary == "renamed" }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `but not for a stopped member on an older timeline`() throws {
        let (cluster, first, _) = try calmCluster(ttl: .seconds(6))
        let second = try heir(of: first, in: cluster)
        cluster.run(for: .seconds(20))
        let node = try heir(of: second.name, in: cluster)
        node.postgres.startFailures = 1000
        cluster.crashPostgres(node)
        cluster.startHost(cluster[first])
        cluster.run(for: .seconds(400))
        #expect(cluster.leader == node.name && cluster.primary == nil, "\(cluster.story())")
    }

    enum FormerPrimary: CaseIterable {
        case isGone
        /// It returns under another name, and may not be promoted.
        case isRenamed
        /// It is gone, and the standby starts again at its address.
        case leavesAddress
    }

    @Test(arguments: FormerPrimary.allCases)
    func `nor for a stopped standby, which may lack commits`(fate: FormerPrimary) throws {
        let (cluster, first, _) = try calmCluster(ttl: .seconds(6))
        let leader = try heir(of: first, in: cluster).name
        let stale = cluster[first]
        cluster.startHost(stale)
        try #require(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil)
        stale.postgres.startFailures = 1000
        cluster.crashPostgres(stale)
        cluster.run(for: .seconds(5))
        let node = try heir(of: leader, in: cluster)
        node.postgres.startFailures = 1000
        cluster.crashPostgres(node)
        if fate == .leavesAddress {
            cluster.killHost(stale)
            swap(&stale.apiURL, &cluster[leader].apiURL)
            cluster.startHost(stale)
        }
        if fate == .isRenamed {
            let former = cluster[leader]
            former.name = "renamed"
            former.settings.tags = Tags(["nofailover": true])
            cluster.members[former.name] = former
            cluster.startHost(former)
        }
        // Between two attempts to start it.
        for _ in 1...80 {
            cluster.run(for: .seconds(5))
            var status = PeerStatus(name: stale.name, askedAt: cluster.now, state: .stopped)
            status.timeline = Timeline(2)
            cluster.deliver(node, .peer(status))
        }
        #expect(cluster.leader == node.name && !cluster.said(node.name, "primary.giveWay"), "\(cluster.story())")
    }

    @Test func `a new leader whose standby never finishes starting`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(6)) { settings, _ in
            settings.primaryStartTimeout = .seconds(40)
        }
        let node = try heir(of: leader, in: cluster)
        node.postgres.startTakes = .seconds(3600)
        cluster.crashPostgres(node)
        cluster.run(for: .seconds(35))
        #expect(cluster.leader == node.name, "\(cluster.story())")
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.said(node.name, "primary.giveWay"), "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `it keeps the key if no other member could lead`() throws {
        let (cluster, leader, _) = try calmCluster(2, ttl: .seconds(6)) { settings, _ in
            settings.primaryStartTimeout = .seconds(40)
        }
        let node = try heir(of: leader, in: cluster)
        let terms = cluster.store.terms.count
        node.postgres.startTakes = .seconds(100)
        cluster.crashPostgres(node)
        #expect(cluster.run(until: { $0.primary == node.name }, within: .seconds(120)) != nil, "\(cluster.story())")
        #expect(cluster.store.terms.count == terms, "\(cluster.story())")
    }

    @Test(arguments: [false, true]) func `a standby leader whose copy hangs, but not one whose copy is slow`(
        advances: Bool
    ) throws {
        let (cluster, leader, _) = try standbyCluster { $0.primaryStartTimeout = .seconds(40) }
        let node = cluster[leader]
        node.postgres.rewindEnd = .failed("it failed")
        node.postgres.cloneTakes = .seconds(3600)
        cluster.writeRemotely()
        cluster.run(for: .seconds(2))
        cluster.failOverRemotely(losing: 50_000)
        try #require(cluster.run(until: { $0.said(leader, "standbyLeader.clone") }, within: .seconds(60)) != nil)
        let copy = try #require(node.job?.id)
        for step in 1...30 {
            cluster.deliver(
                node, .jobProgress(copy, ["step": "copying", "done_bytes": .integer(advances ? Int64(step) : 1)]))
            cluster.run(for: .seconds(5))
        }
        #expect((cluster.leader == leader) == advances, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `a standby leader without room for a copy, while all others wait for its data`() throws {
        let (cluster, leader, others) = try standbyCluster { $0.removesOldDataForRoom = true }
        cluster[leader].postgres.rewindEnd = .failed("it failed")
        cluster[leader].postgres.lacksRoom = true
        cluster.writeRemotely()
        cluster.run(for: .seconds(2))
        cluster.failOverRemotely(losing: 50_000)
        try #require(cluster.run(until: { $0.said(leader, "standbyLeader.rewind") }, within: .seconds(30)) != nil)
        for name in others { cluster.ask(name, .reinitialize(force: false, fromLeader: false)) }
        try #require(cluster.run(until: { $0.said(leader, "clone.keepOldData") }, within: .seconds(30)) != nil)
        try #require(cluster.all.allSatisfy { $0.postgres.run == nil }, "\(cluster.story())")
        #expect(cluster.run(until: { $0.followsRemote($0.all) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.leader != leader)
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }
}
