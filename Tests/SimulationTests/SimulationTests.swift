import ClusterModel
import Glibc
import HighAvailability
import SimulatedCampaigns
import Simulation
import Testing

/// The simulated clusters keep every promise, seed by seed.
struct SimulationTests {
    /// How many seeds of each special kind are run. `MATRIARCH_SEEDS=500` makes the search longer.
    static let seeds: UInt64 = getenv("MATRIARCH_SEEDS").flatMap { UInt64(String(cString: $0)) } ?? 20

    @Test func `no rule is late`() {
        for seed in 1...max(1, Self.seeds / 8) {
            for scenario in [
                Scenario.make(seed: seed), .lasting(seed: seed, store: nil), .handovers(seed: seed, store: nil),
            ] {
                let late = SimulationRun(scenario, mode: .liveness, findsLateWork: true).run().lateWork.filter {
                    $0.hasPrefix("decision")
                }
                #expect(late.isEmpty, "matriarch-simulate --seed \(seed) --late, or the same with --lasting")
            }
        }
    }

    @Test(arguments: [UInt64](1...3))
    func `the same seed gives the same run`(seed: UInt64) {
        func lines() -> [String] {
            var lines: [String] = []
            _ = SimulationRun(.make(seed: seed), mode: .liveness).run { lines.append($0) }
            return lines
        }
        let first = lines()
        #expect(!first.isEmpty)
        #expect(first == lines())
    }

    @Test func `acts of operators leave the other seeds as they are`() {
        var limits = Scenario.Limits()
        limits.acts = false
        var changed = 0
        for seed in UInt64(1)...400 {
            let scenario = Scenario.make(seed: seed)
            if scenario.faults.contains(where: { FaultKind.acts.contains($0.kind) }) {
                changed += 1
            } else {
                #expect("\(scenario)" == "\(Scenario.make(seed: seed, limits: limits))")
            }
        }
        #expect((60...140).contains(changed))
    }

    /// `matriarch-simulate explore --faults 1 --slots 3` runs all of these placings.
    @Test func `the cluster recovers from each kind of fault`() {
        let exploration = Exploration(members: 2, faults: 1, slots: 3)
        for number in stride(from: 0, to: exploration.count, by: 5) {
            let outcome = SimulationRun(exploration.scenario(number), mode: .liveness).run()
            #expect(
                outcome.violations.isEmpty, "explore --faults 1 --slots 3 --placing \(number): \(outcome.violations)")
        }
    }

    @Test func `an exploration contains each placing once`() {
        let exploration = Exploration(members: 3, faults: 2, slots: 2, kinds: [.killHost, .storeOutage])
        // Two slots of three members and of the store: 8 places, 36 pairs, none; six orders each.
        #expect(exploration.count == (1 + 8 + 36) * 6)
        var seen: Set<String> = []
        for number in 0..<exploration.count {
            let scenario = exploration.scenario(number)
            #expect(scenario.faults.count <= 2)
            #expect(seen.insert("\(scenario.order) \(scenario.faults)").inserted)
        }
    }
}

/// Tests of the simulator itself.
struct WorldTests {
    /// A cluster of three in which nothing goes wrong.
    private func calm(_ model: StoreModel = .plain) throws -> SimulatedCluster {
        let cluster = SimulatedCluster(3, ttl: .seconds(3), seed: 5) { settings, _ in settings.loopWait = .seconds(1) }
        cluster.store.model = model
        cluster.startAll()
        try #require(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        return cluster
    }

    @Test func `two writers are reported, whatever the reason`() throws {
        let cluster = try calm()
        let standby = try #require(cluster.names.first { $0 != cluster.primary })
        cluster[standby].postgres.promote(branchNumber: 900)
        cluster.run(for: .milliseconds(50))
        #expect(cluster.violations.contains { $0.contains("can both acknowledge") })
    }

    @Test func `a writer without the lease is reported`() throws {
        let cluster = try calm()
        let session = try #require(cluster.primary.flatMap { cluster[$0].session })
        cluster.store.end(session)
        cluster.deliver(cluster[cluster.names[0]], .wake)
        cluster.run(for: .milliseconds(1))
        #expect(cluster.violations.contains { $0.contains("no member holds the lease") })
    }

    @Test(arguments: [
        (StoreModel.plain, 3000, 3001), (.etcd, 3000, 3001), (.zooKeeper(tick: .milliseconds(500)), 3001, 3501),
        (.consul(lockDelay: .seconds(1)), 3000, 6000),
    ])
    func `a dead host's lease ends when the store's clock says so`(model: StoreModel, least: Int, most: Int) throws {
        let cluster = try calm(model)
        let old = try #require(cluster.primary)
        // From just after a renewal, which is the last touch.
        let before = cluster[old].counts["renew", default: 0]
        cluster.run(until: { $0[old].counts["renew", default: 0] > before }, within: .seconds(5))
        cluster.run(for: .milliseconds(5))
        cluster.killHost(cluster[old])
        let took = try #require(cluster.run(until: { $0.leader == nil }, within: .seconds(10))).milliseconds
        // The session's own heartbeat may have touched it up to a third of the lifetime before, never later than the kill.
        #expect(took <= most)
        #expect(took >= Int64(least) - 1005)
    }

    @Test func `Consul's lock delay keeps the leader key free for a while`() throws {
        let cluster = try calm(.consul(lockDelay: .seconds(4)))
        let old = try #require(cluster.primary)
        // No member is left that could have the store free it sooner.
        for member in cluster.all { cluster.killAgent(member) }
        cluster.killHost(cluster[old])
        try #require(cluster.run(until: { $0.leader == nil }, within: .seconds(10)) != nil)
        for member in cluster.all where member.name != old { cluster.start(member) }
        let taken = try #require(cluster.run(until: { $0.leader != nil }, within: .seconds(20)))
        #expect(taken >= .seconds(3))
    }

    @Test func `Consul frees the key of a silent leader after one lease`() throws {
        let cluster = try calm(.consul(lockDelay: .seconds(4)))
        let old = try #require(cluster.primary)
        cluster.killHost(cluster[old])
        let took = try #require(
            cluster.run(until: { $0.leader != nil && $0.leader != old }, within: .seconds(20)))
        #expect(took > .seconds(3) && took < .seconds(6))
    }

    @Test func `a server that an operator starts on the leader is adopted, and leads on`() throws {
        let cluster = try calm()
        let name = try #require(cluster.primary)
        cluster.crashPostgres(cluster[name])
        // Before the agent can.
        cluster.startByHand(cluster[name])
        cluster.run(for: .seconds(8))
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
        #expect(cluster.primary == name && cluster.leader == name)
        #expect(cluster[name].postgres.run?.isForeign == true && cluster[name].postgres.run?.isAdopted == true)
        #expect(cluster.saidAnywhere("job.overtaken"))
    }

    @Test func `a standby that an operator promotes is stopped, and its writes are counted apart`() throws {
        let cluster = try calm()
        let name = try #require(cluster.primary)
        let standby = try #require(cluster.names.first { $0 != name })
        cluster.promoteByHand(cluster[standby])
        let took = cluster.run(until: { $0.doublesByHand > 0 }, within: .seconds(1))
        #expect(took != nil)
        let stopped = cluster.run(until: { !$0[standby].postgres.isWritable }, within: .seconds(2))
        #expect(stopped.map { $0 < .milliseconds(1100) } == true)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty && cluster.primary == name)
    }

    @Test func `residual risks are counted, but not reported as violations`() {
        var scenario = Scenario(seed: 3)
        scenario.faults = [
            Fault(.pauseHost, at: .seconds(1), lasts: .seconds(9), target: 0),
            Fault(.pauseHost, at: .seconds(1), lasts: .seconds(9), target: 1),
        ]
        let outcome = SimulationRun(scenario, mode: .liveness).run()
        #expect(outcome.violations.isEmpty, "\(outcome.violations)")
    }

    @Test func `a failing scenario is reduced to the faults that make it fail`() throws {
        // Only pg1 may lead, and its host never comes back. So no promise can be kept, and only one of the faults is
        // the reason.
        var scenario = Scenario(seed: 11)
        scenario.members = 2
        scenario.noFailover = [1]
        scenario.faults = [
            Fault(.lossyNetwork, at: .milliseconds(100), lasts: .seconds(1), target: 1),
            Fault(.slowStore, at: .milliseconds(200), lasts: .seconds(1), target: 0),
            Fault(.killHost, at: .milliseconds(300), lasts: .seconds(10_000), target: 0),
            Fault(.heldReplication, at: .milliseconds(400), lasts: .seconds(1), target: 1),
        ]
        #expect(SimulationRun(scenario, mode: .liveness).run().violations.isEmpty, "healing brings the host back")
        scenario.primaryStartTimeout = .seconds(1)
        var minimizer = Minimizer()
        #expect(minimizer.minimize(scenario, mode: .liveness) == nil)
    }
}
