import ClusterModel
import HighAvailability
import Simulation
import Testing

struct ReturnedStoreStories {
    @Test(arguments: [StoreModel.plain, .zooKeeper(tick: .milliseconds(500)), .etcd, .consul(lockDelay: .seconds(1))])
    func `a store that comes back empty gets all keys again, without an outage`(model: StoreModel) throws {
        let (cluster, leader, _) = try failsafeCluster()
        cluster.store.model = model
        let run = cluster[leader].postgres.run
        let fence = try #require(cluster.store.terms.last?.fence)
        cluster.stopStore()
        cluster.run(for: .seconds(6))
        cluster.emptyStore()
        #expect(
            cluster.run(until: { $0.isHealthy(3) && $0.leader == leader }, within: .seconds(30)) != nil,
            "\(cluster.story())")
        cluster.run(for: .seconds(5))
        #expect(cluster[leader].postgres.run?.started == run?.started, "\(cluster.story())")
        #expect(cluster.store.initialize?.value == cluster[leader].postgres.identifier)
        #expect(cluster.store.configuration?.value["failsafe_mode"]?.bool == true)
        #expect(cluster.store.failsafe?.value.count == 3)
        #expect(cluster.storeCopy.history != nil)
        let after = try #require(cluster.store.terms.last?.fence)
        #expect(after > fence && after.era == fence.era + 1)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `until the store returns, the former leader reports that it waits for it`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(6))
        cluster.stopStore()
        cluster.run(for: .seconds(30))
        #expect(cluster.said(leader, "store.readOnly"), "\(cluster.story())")
        #expect(cluster[leader].machine?.standing?.text == "waiting for the store", "\(cluster.story())")
    }

    @Test func `an older state of the store does not bring back an old leader`() throws {
        let (cluster, leader, others) = try failsafeCluster()
        let older = cluster.store
        cluster.ask(leader, .switchover(leader: leader, candidate: others[0], scheduledAt: nil))
        try #require(cluster.run(until: { $0.isHealthy(3) && $0.leader == others[0] }, within: .seconds(30)) != nil)
        cluster.ask(others[0], .patchConfiguration(["maximum_lag_on_failover": 77]))
        cluster.run(for: .seconds(10))
        let fence = try #require(cluster.store.terms.last?.fence)
        let run = cluster[others[0]].postgres.run
        cluster.stopStore()
        cluster.run(for: .seconds(6))
        cluster.setStoreBack(to: older)
        #expect(
            cluster.run(until: { $0.isHealthy(3) && $0.leader == others[0] }, within: .seconds(60)) != nil,
            "\(cluster.story())")
        cluster.run(for: .seconds(5))
        #expect(cluster[others[0]].postgres.run?.started == run?.started, "\(cluster.story())")
        #expect(cluster.store.configuration?.value["maximum_lag_on_failover"]?.integer == 77, "\(cluster.story())")
        #expect(try #require(cluster.store.terms.last?.fence) > fence)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `an older term of the same leader and session in a restored store does not delay the leader`() throws {
        let (cluster, leader, others) = try failsafeCluster()
        let older = cluster.store
        for (from, to) in [(leader, others[0]), (others[0], leader)] {
            // Its agent may see a moment later than we do that the standby runs.
            cluster.run(until: { $0[to].machine?.world.isRunningStandby == true }, within: .seconds(5))
            cluster.ask(from, .switchover(leader: from, candidate: to, scheduledAt: nil))
            try #require(
                cluster.run(until: { $0.isHealthy(3) && $0.leader == to }, within: .seconds(30)) != nil,
                "\(cluster.story())")
        }
        let fence = try #require(cluster.store.terms.last?.fence)
        let run = cluster[leader].postgres.run
        cluster.stopStore()
        cluster.run(for: .seconds(2))
        cluster.setStoreBack(to: older)
        // Earlier than the old leader key would expire by itself.
        #expect(
            cluster.run(
                until: { $0.leader == leader && $0.store.terms.last.map { $0.fence > fence } ?? false },
                within: .seconds(2)) != nil, "\(cluster.story())")
        #expect(cluster.said(leader, "failsafe.oldEntry"), "\(cluster.story())")
        cluster.run(for: .seconds(5))
        #expect(cluster.isHealthy(3) && cluster.primary == leader, "\(cluster.story())")
        #expect(cluster[leader].postgres.run?.started == run?.started, "\(cluster.story())")
        #expect(cluster.store.failsafe?.value.count == 3)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `SIGTERM of a leader whose key the store has lost does not wait for a release`() throws {
        let (cluster, leader, _) = try failsafeCluster()
        cluster.stopStore()
        cluster.run(for: .seconds(6))
        cluster.emptyStore()
        try #require(
            cluster.run(until: { $0[leader].machine?.world.failsafe.leaseLost != nil }, within: .seconds(20)) != nil,
            "\(cluster.story())")
        cluster.cutStore(cluster[leader])
        cluster.deliver(cluster[leader], .stopAsked)
        #expect(cluster.run(until: { $0[leader].exit != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster[leader].exit?.code == 0)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: [3, 2], [false, true])
    func `without failsafe mode an emptied store costs one restart in place`(members: Int, takesOver: Bool) throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(10)) { settings, _ in
            guard takesOver else { return }
            settings.takeoverAfter = .seconds(1)
            settings.synchronous = SynchronousSettings(mode: .quorum)
            settings.bootstrapConfiguration?["synchronous_mode"] = "quorum"
        }
        if members == 2 { cluster.killHost(cluster[others[0]]) }
        cluster.run(for: .seconds(20))
        cluster.stopStore()
        cluster.run(for: .milliseconds(500))
        cluster.emptyStore()
        #expect(
            cluster.run(until: { $0.isHealthy(members) && $0.leader == leader }, within: .seconds(30)) != nil,
            "\(cluster.story())")
        #expect(cluster.store.initialize?.value == cluster[leader].postgres.identifier)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: [true, false])
    func `a leader whose lease has expired before the loss waits for a missing member, whatever its tags`(
        mayLead: Bool
    ) throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(4))
        let missing = cluster[others[0]]
        missing.settings.tags.values["nofailover"] = .bool(!mayLead)
        cluster.restartAgent(missing)
        cluster.run(for: .seconds(30))
        cluster.stopStore()
        cluster.run(for: .seconds(20))
        cluster.killHost(missing)
        cluster.emptyStore()
        let took = cluster.run(until: { $0.primary != nil }, within: .seconds(120))
        #expect(took == nil, "\(cluster.story())")
        cluster.startHost(missing)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.primary == leader && cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `synchronous standbys leave an emptied store to the last leader, which has reached it after them`()
        throws
    {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(4)) { settings, _ in
            settings.synchronous = SynchronousSettings(mode: .quorum, isStrict: false, count: 1)
            settings.bootstrapConfiguration?["synchronous_mode"] = "quorum"
        }
        cluster.stopStore()
        cluster.killHost(cluster[leader])
        cluster.run(for: .seconds(1))
        cluster.emptyStore()
        try #require(
            cluster.run(until: { now in others.allSatisfy { now.said($0, "store.returned") } }, within: .seconds(10))
                != nil, "\(cluster.story())")
        cluster.run(for: .seconds(2))
        cluster.startHost(cluster[leader])
        try #require(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.said(leader, "store.register"), "\(cluster.story())")
        #expect(!others.contains { cluster.said($0, "store.register") }, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `without its last leader, an emptied cluster waits for an operator`() throws {
        let (cluster, _, others) = try calmCluster(ttl: .seconds(4))
        for name in cluster.names { cluster.killHost(cluster[name]) }
        cluster.emptyStore()
        // The primary's host is gone for good.
        for name in others { cluster.startHost(cluster[name]) }
        cluster.run(for: .seconds(60))
        #expect(cluster.primary == nil, "\(cluster.story())")
        for name in others {
            let advice = cluster.decisions(name, "store.lostCluster").last?.text
            #expect(advice?.contains("matriarch list") == true, "\(cluster.story())")
        }
        cluster.ask(others[1], .failover(candidate: others[1]))
        #expect(cluster.run(until: { $0.primary == others[1] }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.store.configuration?.value["ttl"]?.integer == 4)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a member that the last list left out may compete again once a later leader lists it`() throws {
        let (cluster, leader, others) = try failsafeCluster()
        let stray = cluster[others[1]]
        let older = cluster.store
        cluster.killAgent(stray)
        try #require(
            cluster.run(until: { $0.store.failsafe?.value[stray.name] == nil }, within: .seconds(20)) != nil,
            "\(cluster.story())")
        // Otherwise the older store may reach this revision again before the member reads it, and no loss is visible.
        cluster.store.revision += 100
        cluster.cutStore(cluster[leader])
        cluster.run(for: .milliseconds(50))
        cluster.start(stray)
        cluster.run(for: .milliseconds(300))
        // It looks only after the leader has written the older list again.
        cluster.cutStore(stray)
        cluster.stopStore()
        cluster.run(for: .milliseconds(100))
        cluster.setStoreBack(to: older)
        cluster.startStore(electsLeader: false)
        cluster.joinStore(cluster[leader])
        cluster.run(for: .seconds(2))
        cluster.joinStore(stray)
        for isUnlisted in [true, false] {
            #expect(
                cluster.run(
                    until: { _ in (stray.machine?.world.rollback.unlisted != nil) == isUnlisted }, within: .seconds(5))
                    != nil, "\(cluster.story())")
        }
        cluster.killHost(cluster[others[0]])
        cluster.killHost(cluster[leader])
        #expect(cluster.run(until: { $0.primary == stray.name }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: [true, false])
    func `a former primary waits for a starting member on a newer timeline, unless that has foreign data`(
        isForeign: Bool
    ) throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(10))
        for name in cluster.names { cluster.killHost(cluster[name]) }
        cluster.emptyStore()
        // As release 0.5.0 has left it.
        cluster[leader].grants?.cluster = nil
        cluster.startHost(cluster[leader])
        try #require(cluster.run(until: { $0.said(leader, "store.returned") }, within: .seconds(20)) != nil)
        let now = try #require(cluster[leader].machine?.world.now)
        var report = PeerStatus(name: others[0], askedAt: now, state: .starting)
        report.timeline = Timeline(2)
        cluster.deliver(cluster[leader], .peer(report))
        if isForeign {
            report.systemIdentifier = "4711"
            cluster.deliver(cluster[leader], .peer(report), after: .milliseconds(100))
        }
        let took = cluster.run(until: { $0.primary == leader }, within: .seconds(40))
        #expect((took != nil) == isForeign, "\(cluster.story())")
    }

    @Test func `a former primary waits one lease before it registers a cluster whose keys were deleted`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(4))
        for name in cluster.names { cluster.killHost(cluster[name]) }
        cluster.run(for: .seconds(10))
        // The store itself goes on, and its numbers with it.
        cluster.store.initialize = nil
        cluster.store.configuration = nil
        cluster.store.status = nil
        let deleted = cluster.now
        for name in cluster.names { cluster.startHost(cluster[name]) }
        try #require(cluster.run(until: { $0.primary == leader }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.now - deleted > .seconds(3.9), "\(cluster.story())")
        #expect(cluster.said(leader, "store.returned") && cluster.said(leader, "store.register"))
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a member that has just started believes another member's grant for as long as it lasts`() throws {
        let (cluster, leader, others) = try failsafeCluster()
        let listener = cluster[others[0]]
        func tell(_ change: (inout PeerStatus) -> Void) {
            var word = PeerStatus(name: others[1], askedAt: cluster.now, state: .running)
            change(&word)
            cluster.deliver(listener, .peer(word))
            cluster.run(for: .milliseconds(20))
        }
        func heard() -> HeardGrant? { listener.machine?.world.grants.heard[others[1]] }
        cluster.cut(cluster[others[1]], from: [listener], oneWay: false)
        tell {
            $0.newestFence = Fence(era: 0, number: 100)
            ($0.grantedTo, $0.grantLasts) = (leader, .seconds(9))
        }
        #expect(heard()?.until == .distantFuture)
        // It knows no term yet, not even that of its own grant.
        tell { _ in }
        let until = try #require(heard()?.until)
        #expect(until > cluster.now + .seconds(8) && until < cluster.now + .seconds(10))
        cluster.run(for: .seconds(10))
        #expect(heard() == nil)
        // A member that knows the terms and reports no grant has none.
        tell { ($0.newestFence, $0.grantedTo) = (Fence(era: 0, number: 100), leader) }
        tell { $0.newestFence = Fence(era: 0, number: 100) }
        #expect(heard() == nil)
    }

    @Test(arguments: [false, true])
    func `a former primary does not compete with the leader in another's grant`(dies: Bool) throws {
        let (cluster, first, _) = try failsafeCluster()
        let former = cluster[first]
        cluster.killHost(former)
        try #require(
            cluster.run(until: { $0.primary != nil && $0.store.failsafe?.value.count == 2 }, within: .seconds(40))
                != nil,
            "\(cluster.story())")
        cluster.run(for: .seconds(2))
        let leader = try #require(cluster.leader)
        let grantor = try #require(cluster.names.first { $0 != leader && $0 != first })
        cluster.stopStore()
        cluster.run(for: .seconds(6))
        // It comes back empty, the leader does not reach it, and the two primaries do not hear each other.
        cluster.cutStore(cluster[leader])
        cluster.cut(former, from: [cluster[leader]], oneWay: false)
        cluster.emptyStore()
        // Nothing else holds back a member whose `state_dir` is from release 0.5.0.
        former.grants?.cluster = nil
        cluster.startHost(former)
        cluster.run(for: .seconds(30))
        #expect(cluster.said(first, "failsafe.grantedElsewhere"), "\(cluster.story())")
        #expect(cluster.primary == leader, "\(cluster.story())")
        cluster.killHost(cluster[leader])
        // The last report of a grant counts for one lease and no longer.
        if dies { cluster.killHost(cluster[grantor]) }
        // A newer timeline is known, so only an operator can give that up.
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(60)) == nil, "\(cluster.story())")
        let chosen = dies ? first : grantor
        cluster.ask(chosen, .failover(candidate: chosen))
        #expect(cluster.run(until: { $0.primary == chosen }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `an older list in a restored store does not let a member lead that the last leader did not know`()
        throws
    {
        let (cluster, leader, others) = try failsafeCluster()
        let stray = cluster[others[1]]
        let older = cluster.store
        cluster.killAgent(stray)
        cluster.run(for: .seconds(15))
        #expect(cluster.store.failsafe?.value[stray.name] == nil, "\(cluster.story())")
        cluster.cutStore(cluster[leader])
        cluster.run(for: .milliseconds(50))
        cluster.start(stray)
        cluster.run(for: .milliseconds(300))
        cluster.stopStore()
        cluster.run(for: .milliseconds(100))
        cluster.setStoreBack(to: older)
        cluster.cut(stray, from: cluster.names.map { cluster[$0] }, oneWay: false)
        cluster.run(for: .seconds(30))
        #expect(cluster.said(stray.name, "failsafe.notListed"), "\(cluster.story())")
        #expect(cluster.primary == leader, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }
}
