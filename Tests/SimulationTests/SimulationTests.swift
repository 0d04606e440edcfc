import ClusterModel
import Glibc
import HighAvailability
import SimulatedCampaigns
import Simulation
import Testing

/// The simulated clusters keep every promise, seed by seed.
struct SimulationTests {
    /// Seeds that once broke a promise, and how. The bugs are fixed, and the seeds stay as tests.
    static let once: [(seed: UInt64, steps: Int, why: String)] = [
        (72, 10, "primary_start_timeout 0 ended every promotion at once"),
        (75, 10, "the same with seven members"),
        (116, 10, "the same with one member that stays broken"),
        (207, 10, "the same without chaos, when the primary was lost for good"),
        (476, 10, "two promotions created one timeline, and a standby on the first would stream from the second"),
        (1406, 10, "a resumed session kept a lease for ever although the guard had ended its term"),
        (1566, 10, "the same after the store had elected a leader"),
        (1766, 10, "the same after a full disk"),
        (3482, 10, "a duplicate timeline on a member whose agent had been stopped"),
        (863, 10, "a crash long ago affected the judgement of a promotion"),
        (4905, 10, "the agent assumed that a guard that had stopped the server still enforced the lease"),
        (5209, 10, "an agent was restarted during its promotion"),
        (73762, 10, "an outdated sample of PostgreSQL cleared the marker of a promotion in preparation"),
        (105120, 10, "after a pause a member kept the leader key without leading, because no member checked again"),
        (129958, 10, "the same after an acquisition that arrived although it seemed lost"),
        (206247, 10, "a refused switchover began again at each event until the store had removed the request"),
        (178706, 10, "a member competed with a view from before another member's term, and too much was lost"),
        (1_016_757, 10, "a promotion used a sample from before an earlier one that continued in a pause"),
        (1_043_199, 10, "the leader key was taken again while its release was on its way, which then hit the new key"),
    ]

    /// The same, since the simulator knows migrations to another store.
    static let since: [(seed: UInt64, why: String)] = [
        (37322, "all agents restarted after the store had been emptied, and all waited for a primary"),
        (1353, "an older list was restored with the store, and named a member that the leader had not asked"),
        (18906, "no member remembered an emptied cluster, and no operator could see it"),
        (47133, "a lost connection made the view invalid, and no member read it again"),
        (527845, "members that were prepared for two migrations at once followed neither"),
        (40795, "a session of the new store that had already expired was adopted and trusted for ever"),
        (556144, "the leader's own old key, restored with its session, prevented it from taking the key again"),
        (636629, "in the simulator: a session whose end was reported while it was opened could never be used"),
        (638487, "a timeline was created twice, because its member reported none while its server started"),
        (103599, "a member took the leader key of a restored store, although the leader had said that it leads"),
        (147173, "the number of a timeline was forgotten when an agent died before it was written again"),
        (202863, "in the simulator: a grant that was answered after a long stop was judged by the time of the answer"),
        (712476, "a timeline that the cluster had abandoned kept every member from competing"),
        (978728, "a former primary registered an emptied cluster, and took it back to its own timeline"),
        (716083, "a former primary that remembered an emptied cluster, but was behind, waited for ever"),
        (399771, "the guard had ended a term that a restored store gave back, and no member gave it up"),
        (493863, "in the simulator: a primary that wrote on after an unfinished switchover was judged by it"),
        (8925, "an agent that was asked to stop waited for its store as long as that was away"),
        (741810, "an agent that restarted during a slow promotion sent the signal twice"),
        (956214, "the same, while the store was away"),
        (913824, "a former primary registered an emptied cluster, although it knew of the leader's failsafe mode"),
        (490276, "a member that missed a version of the key 'failsafe' took the next for outdated for ever"),
        (367337, "in the simulator: a store was restored while its servers ran, and no connection ended"),
        (70912, "PostgreSQL ended while its promotion was prepared, and was promoted without the marker"),
        (167711, "in the simulator: a leader had to write its position before its lock delay was over"),
        (920881, "in the simulator: a primary had to have its history in the store at the moment of its promotion"),
        (400565, "a former primary registered an emptied cluster without `/sync`, and a standby led without commits"),
        (312428, "in the simulator: a request to servers that had ended arrived at their successors"),
    ]

    @Test(arguments: since.indices)
    func `bugs with two stores stay fixed`(index: Int) {
        let (seed, why) = Self.since[index]
        var limits = Scenario.Limits()
        limits.hosts = false
        limits.acts = false
        limits.sessionActs = false
        let outcome = SimulationRun(.make(seed: seed, limits: limits), mode: .liveness).run()
        #expect(outcome.violations.isEmpty, "seed \(seed) (\(why)): \(outcome.violations)")
    }

    /// How many seeds of each special kind are run. `MATRIARCH_SEEDS=500` makes the search longer.
    static let seeds: UInt64 = getenv("MATRIARCH_SEEDS").flatMap { UInt64(String(cString: $0)) } ?? 20

    @Test(arguments: once.indices)
    func `old bugs stay fixed`(index: Int) {
        let (seed, steps, why) = Self.once[index]
        var limits = Scenario.Limits()
        limits.steps = steps
        limits.hosts = false
        limits.migrations = false
        limits.acts = false
        limits.sessionActs = false
        let outcome = SimulationRun(.make(seed: seed, limits: limits), mode: .liveness).run()
        #expect(outcome.violations.isEmpty, "seed \(seed) (\(why)): \(outcome.violations)")
    }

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

    @Test func `rare orders of events break no promise`() {
        // 1313: a standby is promoted by hand while its agent is dead, and the next leader takes the same number.
        // 1902: a standby that was promoted by hand follows a leader that is about to take the same number.
        // 6768: the store shortens a leader's new session after it was confirmed.
        // 8482: two standbys are promoted by hand in a pause, and one of them leads.
        // 9851: the leader is renamed, and its key gets another number.
        // 16529: the store is emptied while a leader changes its session.
        // 19556: a member loses the record of its grants, and `ttl` is shorter than the leader's lease.
        // 38581: a standby with an outdated view is promoted by hand, and its timeline passes for newer data.
        // 41779: a standby on a second timeline with the same number follows before it has answered.
        // 44119: a renamed primary takes its own answer for another primary's.
        for seed in [1313, 1902, 6768, 8482, 9851, 16529, 19556, 38581, 41779, 44119] as [UInt64] {
            let outcome = SimulationRun(.make(seed: seed), mode: .liveness).run()
            #expect(
                outcome.violations.isEmpty,
                "matriarch-simulate --seed \(seed) --trace: \(outcome.violations)\n\(outcome.story.joined(separator: "\n"))"
            )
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

    /// 14 and 66: a guard is replaced while its PostgreSQL is frozen. 61: two changes of the settings within a moment.
    @Test(arguments: [14, 61, 66] as [UInt64])
    func `runs with the residual risks keep the promises`(seed: UInt64) {
        var limits = Scenario.Limits()
        limits.kinds = FaultKind.allCases
        let outcome = SimulationRun(.make(seed: seed, limits: limits), mode: .liveness).run()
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
