import ClusterModel
import HighAvailability
import SimulatedCampaigns
import Simulation
import Testing

/// How a member reaches its store.
enum StoreWay: CaseIterable {
    case etcd, consul, zooKeeperLeader, zooKeeperFollower

    var model: StoreModel {
        switch self {
        case .etcd: .etcd
        case .consul: .consul(lockDelay: .zero)
        case .zooKeeperLeader, .zooKeeperFollower: .zooKeeper(tick: .milliseconds(500))
        }
    }

    /// The session that the plugin reports. ZooKeeper's `tickTime` is 500 ms.
    func session(ttl: Int, retryTimeout: Int) -> SessionFacts {
        let shortest = RenewalPlan.shortestLease(outlasting: .seconds(retryTimeout), ttl: .seconds(ttl))
        let granted = model.lifetime(ttl: .seconds(ttl), shortestLease: shortest)
        var facts = SessionFacts(
            id: SessionID("s"), granted: granted, renewalInterval: granted / (self == .etcd || self == .consul ? 4 : 6),
            isResumed: false, intervalsBehind: self == .zooKeeperFollower ? 2 : 0)
        if self == .zooKeeperFollower { facts.shortestRenewalInterval = .milliseconds(300) }
        return facts
    }
}

/// The arithmetic of ``RenewalPlan``.
struct RenewalPlanTests {
    /// In milliseconds.
    struct Row: Sendable {
        var way: StoreWay
        var ttl: Int
        var retryTimeout: Int
        var lease: Int64
        var interval: Int64
        var outlasts: Int64
    }

    @Test(arguments: [
        // F = 26695, less 1250 for the requests, less the intervals.
        Row(way: .etcd, ttl: 30, retryTimeout: 10, lease: 30_000, interval: 7500, outlasts: 17_945),
        Row(way: .zooKeeperLeader, ttl: 30, retryTimeout: 10, lease: 30_000, interval: 5000, outlasts: 20_445),
        Row(way: .zooKeeperFollower, ttl: 30, retryTimeout: 10, lease: 30_000, interval: 5000, outlasts: 10_445),
        Row(way: .zooKeeperFollower, ttl: 30, retryTimeout: 14, lease: 30_000, interval: 3815, outlasts: 14_000),
        // F = 12316.
        Row(way: .consul, ttl: 30, retryTimeout: 10, lease: 15_400, interval: 1066, outlasts: 10_000),
        Row(way: .consul, ttl: 30, retryTimeout: 3, lease: 10_000, interval: 2500, outlasts: 3895),
        Row(way: .consul, ttl: 60, retryTimeout: 10, lease: 20_000, interval: 5000, outlasts: 10_545),
        Row(way: .etcd, ttl: 5, retryTimeout: 2, lease: 5000, interval: 861, outlasts: 2000),
        // Consul allows no longer lock delay, and a follower passes no more renewals on.
        Row(way: .consul, ttl: 120, retryTimeout: 55, lease: 60_000, interval: 15_000, outlasts: 40_145),
        Row(way: .zooKeeperFollower, ttl: 3, retryTimeout: 1, lease: 3000, interval: 413, outlasts: 451),
    ])
    func `the lease, its renewals and the longest outage`(row: Row) throws {
        let facts = row.way.session(ttl: row.ttl, retryTimeout: row.retryTimeout)
        let plan = try #require(RenewalPlan(facts, outage: .seconds(row.retryTimeout)))
        #expect(facts.granted.milliseconds == row.lease)
        #expect(plan.interval.milliseconds == row.interval)
        #expect(plan.outlasts.milliseconds == row.outlasts)
    }

    @Test(arguments: StoreWay.allCases)
    func `every valid timing outlasts its retry_timeout, unless the store cannot`(way: StoreWay) throws {
        for ttl in Array(3...130) + [600, 3600] {
            for retryTimeout in 1...(ttl - 1) / 2 {
                let facts = way.session(ttl: ttl, retryTimeout: retryTimeout)
                let plan = try #require(RenewalPlan(facts, outage: .seconds(retryTimeout)))
                let isBeyondLockDelay = way == .consul && retryTimeout > 54
                let isBelowTicks = way == .zooKeeperFollower && [[3, 1], [5, 2]].contains([ttl, retryTimeout])
                #expect(plan.isEnough == !(isBeyondLockDelay || isBelowTicks), "\(ttl), \(retryTimeout)")
            }
        }
    }

    @Test(arguments: 1...54)
    func `no shorter lease would do`(retryTimeout: Int) throws {
        let outage = Duration.seconds(retryTimeout)
        let shorter = RenewalPlan.shortestLease(outlasting: outage, ttl: .seconds(3600)) - .milliseconds(100)
        let facts = SessionFacts(id: SessionID("s"), granted: shorter, renewalInterval: shorter / 4, isResumed: false)
        #expect(try #require(RenewalPlan(facts, outage: outage)).isEnough == false)
    }
}

/// An outage of the store that is shorter than `retry_timeout` does not stop the primary.
struct StoreOutageStories {
    private func calm(_ way: StoreWay, ttl: Int, retryTimeout: Int) throws -> (SimulatedCluster, SimulatedMember) {
        let cluster = SimulatedCluster(2, ttl: .seconds(ttl), seed: 3) { settings, _ in
            settings.loopWait = .seconds(ttl - 2 * retryTimeout)
            settings.retryTimeout = .seconds(retryTimeout)
        }
        cluster.store.model = way.model
        cluster.store.hasLifetimesOfPlugins = true
        for name in cluster.names { cluster[name].isViaFollower = way == .zooKeeperFollower }
        cluster.startAll()
        try #require(cluster.run(until: { $0.isHealthy(2) }, within: .seconds(200)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(ttl))
        return (cluster, cluster[try #require(cluster.leader)])
    }

    private func lease(_ member: SimulatedMember) -> Duration? { member.machine?.world.store.facts?.granted }

    /// Begins an outage with the leader's next renewal. The store refuses connections for `refusing`, and then swallows every
    /// renewal, so that the agent learns nothing before its timeout.
    private func interrupt(
        _ cluster: SimulatedCluster, _ leader: SimulatedMember, for time: Duration, refusing: Duration
    ) {
        var began: Instant?
        cluster.fault = { [unowned cluster] member, effect in
            guard member === leader, case .store(_, .renew) = effect else { return nil }
            let since = began ?? cluster.now
            if began == nil, refusing > .zero {
                leader.isStoreCut = true
                cluster.after(refusing) { leader.isStoreCut = false }
            }
            began = since
            return cluster.now - since < time ? .lost : nil
        }
        _ = cluster.run(until: { _ in began != nil }, within: .seconds(60))
        cluster.run(for: time + cluster.ttl)
        cluster.fault = nil
    }

    @Test(arguments: StoreWay.allCases, [(ttl: 30, retryTimeout: 10), (30, 14), (21, 10), (20, 3), (7, 3), (100, 49)])
    func `the worst outage leaves the primary running`(way: StoreWay, timing: (ttl: Int, retryTimeout: Int)) throws {
        let (cluster, leader) = try calm(way, ttl: timing.ttl, retryTimeout: timing.retryTimeout)
        let started = try #require(leader.postgres.run?.started)
        let outage = Duration.seconds(timing.retryTimeout)
        for tenths in 0...10 {
            interrupt(cluster, leader, for: outage, refusing: outage * tenths / 10)
            try #require(leader.postgres.run?.started == started, "\(tenths): \(cluster.story())")
        }
        #expect(cluster.decisions(leader.name, "store.unreachable").count >= 11)
        #expect(cluster.store.terms.count == 1 && cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: StoreWay.allCases)
    func `an outage that outlasts the lease stops the primary in time`(way: StoreWay) throws {
        let (cluster, leader) = try calm(way, ttl: 30, retryTimeout: 10)
        interrupt(cluster, leader, for: try #require(lease(leader)), refusing: .zero)
        #expect(cluster.said(leader.name, "lease.deadline"))
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a slow store gets the time to answer the renewal after a lost one`() throws {
        let (cluster, leader) = try calm(.etcd, ttl: 10, retryTimeout: 3)
        leader.answersLate = .milliseconds(1850)
        cluster.run(for: .seconds(20))
        interrupt(cluster, leader, for: .milliseconds(100), refusing: .zero)
        #expect(
            cluster.said(leader.name, "store.unreachable") && !cluster.said(leader.name, "lease.deadline"),
            "\(cluster.story())")
        #expect(cluster.store.terms.count == 1 && cluster.violations.isEmpty, "\(cluster.story())")
    }

    private func change(retryTimeout: Int, of member: SimulatedMember, in cluster: SimulatedCluster) {
        member.settings.retryTimeout = .seconds(retryTimeout)
        cluster.deliver(member, .settings(member.settings))
    }

    @Test(arguments: StoreWay.allCases)
    func `a session follows retry_timeout only if its length depends on it`(way: StoreWay) throws {
        let (cluster, leader) = try calm(way, ttl: 30, retryTimeout: 3)
        let started = try #require(leader.postgres.run?.started)
        for (retryTimeout, consuls) in [(10, 15_400), (14, 19_500), (10, 15_400), (3, 10_000), (2, 10_000)] {
            for name in cluster.names { change(retryTimeout: retryTimeout, of: cluster[name], in: cluster) }
            cluster.run(for: .seconds(30))
            for name in cluster.names {
                #expect(lease(cluster[name]) == .milliseconds(way == .consul ? consuls : 30_000))
            }
        }
        #expect(cluster.tally["changes of session", default: 0] == (way == .consul ? 4 : 0))
        #expect(leader.postgres.run?.started == started)
        #expect(cluster.store.terms.count == 1 && cluster.violations.isEmpty, "\(cluster.story())")
    }

    /// Release 0.4.0 asked for a third of `ttl`, as this one does for a short `retry_timeout`.
    @Test(arguments: [(retryTimeout: 10, lease: 15_400), (56, 60_000)])
    func `a leader that resumes a short session changes to a longer one, once`(row: (retryTimeout: Int, lease: Int))
        throws
    {
        let (cluster, leader) = try calm(.consul, ttl: row.retryTimeout * 3, retryTimeout: 1)
        let started = try #require(leader.postgres.run?.started)
        try #require(lease(leader) == .seconds(row.retryTimeout))
        cluster.killAgent(leader)
        leader.settings.retryTimeout = .seconds(row.retryTimeout)
        cluster.start(leader, resume: true)
        cluster.run(for: .seconds(120))
        #expect(lease(leader) == .milliseconds(row.lease))
        #expect(cluster.tally["changes of session"] == 1)
        #expect(leader.postgres.run?.started == started)
        #expect(cluster.store.terms.count == 1 && cluster.violations.isEmpty, "\(cluster.story())")
    }
}
