import ClusterModel
import HighAvailability
import Simulation
import Testing

/// Until `post_bootstrap` has succeeded, only the member that bootstraps uses the new cluster.
struct PostBootstrapStories {
    private func cluster(_ members: Int, seed: UInt64 = 1) -> SimulatedCluster {
        SimulatedCluster(members, ttl: .seconds(3), seed: seed) { settings, _ in
            settings.hasPostBootstrap = true
            settings.loopWait = .seconds(1)
        }
    }

    @Test func `the script runs under the lease, before other members copy the data or see the cluster`() throws {
        let cluster = cluster(3)
        for member in cluster.all { member.postgres.scriptTakes = .seconds(5) }
        cluster.startAll()
        try #require(cluster.run(until: { $0.saidAnywhere("bootstrap.script") }, within: .seconds(20)) != nil)
        let maker = try #require(cluster.leader)
        cluster.run(for: .seconds(3))
        #expect(cluster.store.members[maker]?.value.connURL == nil)
        #expect(cluster[maker].machine?.status.leaderUntil == nil)
        #expect(!cluster.saidAnywhere("clone.begin"))
        #expect(cluster[maker].callbacks.isEmpty)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(2))
        let rules = cluster.lines.filter { $0.node == maker }.map(\.decision.rule)
        let wanted: [RuleCode] = ["bootstrap.finish", "lease.acquired", "bootstrap.script", "bootstrap.register"]
        #expect(rules.filter(wanted.contains) == wanted)
        #expect(cluster[maker].callbacks == ["on_start primary"])
        #expect(cluster.store.members[maker]?.value.connURL != nil)
        #expect(cluster.storeCopy.configuration != nil)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a failing script leaves nothing behind, the agent exits, and another member may bootstrap`() throws {
        let cluster = cluster(2)
        cluster["pg1"].postgres.scriptFailures = 1
        cluster.start(cluster["pg1"])
        #expect(cluster.run(until: { $0["pg1"].exit != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster["pg1"].exit?.code == 1)
        #expect(cluster["pg1"].exit?.text.contains("post_bootstrap exited with status 1") == true)
        #expect(cluster["pg1"].postgres.identifier == nil)
        #expect(cluster.storeCopy.initialize == nil && cluster.leader == nil)
        cluster.start(cluster["pg2"])
        #expect(cluster.run(until: { $0.primary == "pg2" }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `an agent that is asked to stop during the script leaves nothing behind`() throws {
        let cluster = cluster(1)
        cluster["pg1"].postgres.scriptTakes = .seconds(60)
        cluster.start(cluster["pg1"])
        try #require(cluster.run(until: { $0.saidAnywhere("bootstrap.script") }, within: .seconds(20)) != nil)
        cluster.deliver(cluster["pg1"], .stopAsked)
        #expect(cluster.run(until: { $0["pg1"].exit != nil }, within: .seconds(10)) != nil, "\(cluster.story())")
        #expect(cluster["pg1"].exit?.code == 0)
        #expect(cluster["pg1"].postgres.identifier == nil && cluster.storeCopy.initialize == nil)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `the lease ends during the script: the bootstrap is undone and begins again`() throws {
        let cluster = cluster(2)
        for member in cluster.all {
            member.postgres.scriptTakes = .seconds(6)
            member.isSupervised = true
        }
        cluster.startAll()
        try #require(cluster.run(until: { $0.saidAnywhere("bootstrap.script") }, within: .seconds(20)) != nil)
        cluster.stopStore()
        cluster.run(for: .seconds(5))
        cluster.startStore(electsLeader: false)
        #expect(cluster.run(until: { $0.isHealthy(2) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.saidAnywhere("bootstrap.failed"))
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    /// Every effect of the first member in turn: its agent is killed there, and started again.
    @Test(arguments: [true, false])
    func `a bootstrap succeeds in the end, wherever the agent dies in it`(isBefore: Bool) {
        var place = 0
        var isReached = true
        var helped = 0
        while isReached, place < 400 {
            isReached = false
            let cluster = cluster(2)
            for member in cluster.all { member.isSupervised = true }
            var count = 0
            var wasRecorded = false
            cluster.fault = { [unowned cluster] node, effect in
                guard node.name == "pg1", !cluster.isHealthy(2) else { return nil }
                // It is emitted together with the start of the job, and would count that moment twice.
                if case .hideWAL = effect { return nil }
                count += 1
                guard count == place + 1 else { return nil }
                isReached = true
                wasRecorded = node.bootstrapVersion != nil
                return isBefore ? .crashBefore : .crashAfter
            }
            cluster.startAll()
            let isDone: (SimulatedCluster) -> Bool = { $0.isHealthy(2) || !$0.violations.isEmpty }
            var took = cluster.run(until: isDone, within: .seconds(40))
            if took == nil, cluster.storeCopy.initialize?.value == "", cluster.leader == nil {
                // The agent died before the version of the key that it had created was on its disk. An operator
                // deletes the key, as the log says.
                #expect(!wasRecorded, "effect \(place): \(cluster.story())")
                helped += 1
                cluster.store.initialize = nil
                cluster.store.revision += 1
                cluster.signalAll()
                took = cluster.run(until: isDone, within: .seconds(40))
            }
            #expect(took != nil && cluster.violations.isEmpty, "effect \(place): \(cluster.story())")
            cluster.end()
            place += 1
        }
        #expect(place > 20 && place < 400)
        #expect(helped <= 10, "an operator had to help \(helped) times")
    }
}
