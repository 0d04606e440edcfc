import ClusterModel
import HighAvailability
import Simulation
import Testing

/// The cluster moves to another store.
struct MigrationStories {
    static let steps = ["announcing", "connecting", "checking", "copying", "claiming", "aligning", "cutting over"]

    private func moved(_ cluster: SimulatedCluster) -> Bool {
        cluster.ruling == 1 && cluster.isHealthy(3) && cluster.names.allSatisfy { cluster[$0].home == 1 }
    }

    @Test func `all members move, PostgreSQL keeps running, and the number of the term grows`() throws {
        let (cluster, leader, others) = try calmCluster()
        let started = cluster[leader].postgres.run?.started
        let before = try #require(cluster[leader].machine?.world.term?.fence)
        cluster.migrate(to: .etcd)
        let took = try #require(cluster.run(until: moved, within: .seconds(10)), "\(cluster.story())")
        #expect(took < .seconds(1))
        #expect(cluster.leader == leader)
        #expect(cluster[leader].postgres.run?.started == started)
        #expect(try #require(cluster[leader].machine?.world.term?.fence) > before)
        #expect(cluster.run(until: { $0.store.migration?.value.state == .here }, within: .seconds(5)) != nil)
        for name in others { #expect(cluster.said(name, "migration.follow")) }
        // The old store is marked as left for good, and paused for members that do not know migrations.
        #expect(cluster.stores[0].migration?.value.state == .moved)
        #expect(cluster.stores[0].configuration?.value["pause"] == true)
        #expect(cluster.stores[0].leader == nil)
        #expect(cluster.store.configuration?.value["pause"] == nil)
        // Failover is armed in the new store.
        cluster.killHost(cluster[leader])
        #expect(
            cluster.run(until: { $0.primary.map(others.contains) ?? false }, within: .seconds(60)) != nil,
            "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: ["aligning", "cutting over"])
    func `the new store shortens the session: the lease is no longer than that, or the cluster stays`(step: String)
        throws
    {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(30))
        cluster.cutOverTrial = (delay: .seconds(1), restartsAgent: false)
        cluster.migrate()
        let isThere: (SimulatedCluster) -> Bool = { $0[leader].machine?.world.migration?.step == step }
        try #require(cluster.run(until: isThere, within: .seconds(10)) != nil, "\(cluster.story())")
        var facts = try #require(cluster[leader].facts[1])
        facts.granted = .seconds(10)
        cluster.deliver(cluster[leader], .store(1, .sessionChanged(facts)))
        cluster.run(for: .milliseconds(100))
        let world = try #require(cluster[leader].machine?.world)
        let left = try #require(world.term).deadlines.end - world.now
        if step == "aligning" {
            #expect(world.migration == nil && cluster.ruling == 0 && left > .seconds(10), "\(cluster.story())")
        } else {
            #expect(left <= .seconds(10), "\(cluster.story())")
            #expect(cluster.run(until: moved, within: .seconds(10)) != nil, "\(cluster.story())")
        }
        #expect(cluster.leader == leader && cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: steps)
    func `the leader's agent dies at a step: there is still only one writer`(step: String) throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(5))
        cluster.migrate()
        let isThere: (SimulatedCluster) -> Bool = { $0[leader].machine?.world.migration?.step == step }
        try #require(cluster.run(until: isThere, within: .seconds(10)) != nil, "\(cluster.story())")
        cluster.killAgent(cluster[leader])
        cluster.run(for: .milliseconds(300))
        cluster.start(cluster[leader], resume: true)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        if cluster.ruling == 0 {
            #expect(cluster.run(until: { $0.stores[0].migration == nil }, within: .seconds(10)) != nil)
            cluster.migrate()
        }
        #expect(cluster.run(until: moved, within: .seconds(60)) != nil, "\(step): \(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: steps)
    func `the leader's host dies at a step: another member leads, in one of the two stores`(step: String) throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(5))
        cluster.migrate()
        let isThere: (SimulatedCluster) -> Bool = { $0[leader].machine?.world.migration?.step == step }
        try #require(cluster.run(until: isThere, within: .seconds(10)) != nil, "\(cluster.story())")
        cluster.killHost(cluster[leader])
        #expect(
            cluster.run(until: { $0.primary.map(others.contains) ?? false }, within: .seconds(60)) != nil,
            "\(step): \(cluster.story())")
        cluster.startHost(cluster[leader])
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: [(step: "copying", store: 1), ("aligning", 1), ("copying", 0), ("aligning", 0)])
    func `a store that fails before the cut-over ends the migration, but not the leader's term`(
        _ when: (step: String, store: Int)
    ) throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(5))
        let started = cluster[leader].postgres.run?.started
        cluster.migrate()
        let isThere: (SimulatedCluster) -> Bool = { $0[leader].machine?.world.migration?.step == when.step }
        try #require(cluster.run(until: isThere, within: .seconds(10)) != nil, "\(cluster.story())")
        cluster.stopOne(when.store)
        // Half a lease: the old store's failure would be felt after that, as ever.
        cluster.run(for: .milliseconds(when.store == 0 ? 1500 : 20_000))
        cluster.startOne(when.store)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(90)) != nil, "\(cluster.story())")
        #expect(cluster[leader].postgres.run?.started == started, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `the old store fails right after the cut-over: the others find the new one`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(5))
        let started = try #require(cluster[leader].postgres.run?.started)
        cluster.migrate()
        try #require(cluster.run(until: { $0.ruling == 1 }, within: .seconds(10)) != nil)
        cluster.stopOne(0)
        #expect(cluster.run(until: moved, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.leader == leader, "\(cluster.story())")
        #expect(cluster[leader].postgres.run?.started == started, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a member that was not prepared cannot lead, and says what to do`() throws {
        let (cluster, _, others) = try calmCluster(ttl: .seconds(5))
        cluster.killHost(cluster[others[0]])
        cluster.run(for: .seconds(8))
        cluster.migrate()
        try #require(cluster.run(until: { $0.ruling == 1 }, within: .seconds(10)) != nil, "\(cluster.story())")
        cluster.startHost(cluster[others[0]])
        let told: (SimulatedCluster) -> Bool = { $0.said(others[0], "migration.movedAway") }
        #expect(cluster.run(until: told, within: .seconds(20)) != nil, "\(cluster.story())")
        // In the model an operator reads it and starts it again with the new section.
        #expect(cluster.run(until: moved, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `an impossible migration is refused with the reason`() throws {
        let (cluster, leader, others) = try calmCluster()
        func refused(_ name: String, _ id: String) -> String? {
            let request = cluster.ask(name, .migrate(id))
            cluster.run(until: { $0.answer(request) != nil }, within: .seconds(5))
            return cluster.answer(request)?.text
        }
        #expect(refused(others[0], "x") == "migration refused: this member is not the leader: ask the leader")
        #expect(
            refused(leader, "x")
                == "migration refused: this member has not been told which store to move to")
        cluster.store.setConfiguration("pause", true)
        cluster.signalAll()
        cluster.run(for: .seconds(2))
        cluster.deliver(cluster[leader], .prepared("x", store: "another"))
        cluster.run(for: .seconds(1))
        #expect(refused(leader, "x") == "migration refused: the cluster is paused")
        #expect(cluster.ruling == 0)
    }

    private func failsafeCluster(byMajority: Bool = false) throws -> (
        SimulatedCluster, leader: String, others: [String]
    ) {
        try calmCluster(ttl: .seconds(10)) { settings, _ in
            settings.synchronous = SynchronousSettings(mode: .quorum, isStrict: false, count: 1)
            settings.bootstrapConfiguration?["synchronous_mode"] = "quorum"
            settings.bootstrapConfiguration?["failsafe_mode"] = true
            settings.bootstrapConfiguration?["failsafe_majority"] = .bool(byMajority)
        }
    }

    @Test(arguments: steps.dropLast())
    func `failsafe mode keeps the primary if both stores fail before the switch`(step: String) throws {
        let (cluster, leader, _) = try failsafeCluster()
        let started = cluster[leader].postgres.run?.started
        cluster.migrate()
        let isThere: (SimulatedCluster) -> Bool = { $0[leader].machine?.world.migration?.step == step }
        try #require(cluster.run(until: isThere, within: .seconds(10)) != nil, "\(cluster.story())")
        cluster.stopOne(0)
        cluster.stopOne(1)
        cluster.run(for: .seconds(60))
        #expect(cluster.primary == leader && cluster[leader].postgres.run?.started == started, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a shorter lease in the new store is not taken for an outage of the old one`() throws {
        let (cluster, _, _) = try calmCluster { settings, _ in settings.bootstrapConfiguration?["failsafe_mode"] = true
        }
        cluster.migrate()
        cluster.stores[1].longest = .seconds(10)
        #expect(cluster.run(until: moved, within: .seconds(40)) != nil, "\(cluster.story())")
    }

    @Test(arguments: 1..<16)
    func `failsafe mode keeps the primary if the old store hangs while the leases are aligned`(second: Int) throws {
        let (cluster, leader, _) = try calmCluster { settings, _ in
            settings.bootstrapConfiguration?["failsafe_mode"] = true
        }
        let started = cluster[leader].postgres.run?.started
        cluster.migrate()
        cluster.stores[1].longest = .seconds(10)
        cluster.run(for: .seconds(second))
        cluster.fault = { _, effect in
            if case .store(let link, _) = effect, link.store == 0 { .lost } else { nil }
        }
        cluster.run(for: .seconds(40))
        #expect(cluster.primary == leader && cluster[leader].postgres.run?.started == started, "\(cluster.story())")
    }

    @Test func `standbys that follow late stay synchronous, and listed for failsafe mode`() throws {
        let (cluster, _, others) = try failsafeCluster()
        cluster.migrate()
        try #require(cluster.run(until: { $0.ruling == 1 }, within: .seconds(10)) != nil, "\(cluster.story())")
        for name in others { cluster.freeze(cluster[name]) }
        let hasDropped: (SimulatedCluster) -> Bool = {
            $0.store.failsafe?.value.count != 3 || $0.store.sync?.value.standbys.count != 2
        }
        #expect(cluster.run(until: hasDropped, within: .seconds(1)) == nil, "\(cluster.story())")
    }

    @Test(arguments: [false, true])
    func `a cluster with failsafe mode moves with all its keys, and the mode works in the new store`(byMajority: Bool)
        throws
    {
        let (cluster, leader, _) = try failsafeCluster(byMajority: byMajority)
        cluster.store.otherKeys = ["upgrade": [1, 2, 3]]
        let configuration = cluster.store.configuration?.value
        cluster.migrate()
        try #require(cluster.run(until: moved, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.store.configuration?.value == configuration)
        #expect(cluster.store.otherKeys == ["upgrade": [1, 2, 3]])
        cluster.run(for: .seconds(1))
        let started = cluster[leader].postgres.run?.started
        cluster.stopStore()
        cluster.run(for: .seconds(60))
        #expect(cluster.primary == leader, "\(cluster.story())")
        #expect(cluster[leader].postgres.run?.started == started)
        // The store loses all data: the leader key is taken again, in a later era.
        cluster.emptyStore()
        #expect(
            cluster.run(until: { $0.isHealthy(3) && $0.leader == leader }, within: .seconds(60)) != nil,
            "\(cluster.story())")
        #expect(cluster[leader].postgres.run?.started == started, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: steps)
    func `turning on failsafe mode during a migration cancels it, or takes effect after it`(step: String) throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(5))
        let started = cluster[leader].postgres.run?.started
        cluster.migrate()
        let isThere: (SimulatedCluster) -> Bool = { $0[leader].machine?.world.migration?.step == step }
        try #require(cluster.run(until: isThere, within: .seconds(10)) != nil, "\(cluster.story())")
        cluster.stores[0].setConfiguration("failsafe_mode", true)
        cluster.signalAll()
        #expect(
            cluster.run(until: { $0[leader].machine?.world.migration == nil && $0.isHealthy(3) }, within: .seconds(20))
                != nil, "\(cluster.story())")
        // A cancelled migration shows the mode. A completed one has left the change in the old store.
        #expect(cluster.said(leader, "migration.back") == (cluster.ruling == 0), "\(cluster.story())")
        #expect(cluster[leader].postgres.run?.started == started)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }
}
