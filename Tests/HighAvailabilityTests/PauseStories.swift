import ClusterModel
import HighAvailability
import Testing

@testable import Simulation

struct PauseStories {
    private func paused(_ ttl: Duration = .seconds(3)) throws -> (SimulatedCluster, leader: String, others: [String]) {
        let (cluster, leader, others) = try calmCluster(ttl: ttl)
        pause(cluster, true)
        return (cluster, leader, others)
    }

    private func pause(_ cluster: SimulatedCluster, _ on: Bool) {
        cluster.store.setConfiguration("pause", .bool(on))
        cluster.signalAll()
        cluster.run(for: .seconds(1))
    }

    /// Checks that no time ends the wait for a silent leader of a pause, and that an operator's order does.
    private func order(_ name: String, _ cluster: SimulatedCluster) throws {
        try #require(cluster.run(until: { $0.leader != nil }, within: .seconds(120)) == nil, "\(cluster.story())")
        cluster.ask(name, .failover(candidate: name))
        try #require(cluster.run(until: { $0.leader == name }, within: .seconds(10)) != nil, "\(cluster.story())")
    }

    /// After an upgrade from release 0.1, the new agent offers an earlier deadline than the guard has.
    @Test func `the guard of a member that is promoted in a pause learns of the pause again, and of its end`() throws {
        let (cluster, leader, others) = try paused()
        let successor = cluster[others[0]]
        cluster.killHost(cluster[leader])
        cluster.run(for: .seconds(10))
        cluster.ask(successor.name, .failover(candidate: successor.name))
        cluster.run(for: .seconds(10))
        #expect(cluster.leader == successor.name && successor.guardian.posture == .paused, "\(cluster.story())")
        pause(cluster, false)
        cluster.run(for: .seconds(10))
        #expect(successor.guardian.posture == .primary, "\(cluster.story())")
        #expect(cluster.decisions(successor.name, "guard.postureRefused").isEmpty)
    }

    @Test(arguments: [true, false])
    func `a deadline that the guard refuses is a warning only outside a pause`(isPaused: Bool) throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(3))
        if isPaused { pause(cluster, true) }
        let term = try #require(cluster[leader].machine?.status.term)
        cluster.deliverInOrder(cluster[leader], .guardRefused("the deadline is earlier than before", armed: term))
        cluster.run(for: .milliseconds(100))
        #expect(cluster.decisions(leader, "guard.refused").map(\.weight) == [isPaused ? .action : .warning])
    }

    @Test func `during a pause nothing is started or stopped`() throws {
        let (cluster, leader, others) = try paused()
        for name in cluster.names {
            #expect(cluster.said(name, "pause.begin"))
            #expect(cluster.store.members[name]?.value.isPaused == true)
        }
        #expect(cluster[leader].guardian.posture == .paused)
        #expect(cluster.store.members[leader]?.value.guardCoverage == .unfenced)
        cluster.crashPostgres(cluster[others[0]])
        cluster.run(for: .seconds(20))
        #expect(cluster[others[0]].postgres.run == nil)
        #expect(cluster.said(others[0], "pause.down"))
        cluster.crashPostgres(cluster[leader])
        cluster.run(for: .seconds(20))
        #expect(cluster.primary == nil)
        #expect(cluster.said(leader, "pause.releaseLead"))
        #expect(cluster.leader == nil)
        pause(cluster, false)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster[cluster.primary ?? ""].guardian.posture == .primary)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `the lease is lost during a pause: PostgreSQL runs on, and the term continues when the store is back`()
        throws
    {
        let (cluster, leader, _) = try paused(.seconds(10))
        let run = cluster[leader].postgres.run
        cluster.fault = { node, effect in
            if node.name == leader, case .store(_, .renew) = effect { return .lost }
            return nil
        }
        cluster.run(for: .seconds(12))
        #expect(cluster.said(leader, "lease.expiredInPause"), "\(cluster.story())")
        cluster.fault = nil
        cluster.run(for: .seconds(10))
        #expect(cluster[leader].machine?.world.term != nil, "\(cluster.story())")
        #expect(cluster[leader].postgres.run == run)
        pause(cluster, false)
        cluster.run(for: .seconds(30))
        #expect(cluster[leader].postgres.run == run, "\(cluster.story())")
        #expect(cluster[leader].guardian.posture == .primary)
        #expect(cluster.store.terms.count == 1)
        #expect(cluster.violations.isEmpty)
    }

    @Test func `an agent that restarts during a pause and cannot reach the store leaves the primary running`() throws {
        let (cluster, leader, _) = try paused(.seconds(10))
        let run = cluster[leader].postgres.run
        cluster.cutStore(cluster[leader])
        cluster.restartAgent(cluster[leader])
        cluster.run(for: .seconds(60))
        #expect(cluster[leader].postgres.run == run, "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    @Test(arguments: [false, true])
    func `an agent that cannot resume its session takes over the leader key in a pause`(isStandbyCluster: Bool) throws {
        let (cluster, leader, _) = isStandbyCluster ? try standbyCluster() : try calmCluster(ttl: .seconds(30))
        pause(cluster, true)
        let run = cluster[leader].postgres.run
        cluster.restartAgent(cluster[leader], resume: false)
        cluster.run(for: .seconds(1))
        #expect(cluster.said(leader, "pause.inherit"), "\(cluster.story())")
        #expect(cluster[leader].machine?.status.leaderUntil != nil, "\(cluster.story())")
        pause(cluster, false)
        cluster.run(for: .seconds(90))
        #expect(cluster.leader == leader)
        #expect(cluster[leader].postgres.run == run, "\(cluster.story())")
        #expect(cluster[leader].guardian.posture == (isStandbyCluster ? .replica : .primary))
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `the session expires during a pause: the running primary takes the leader key again`() throws {
        let (cluster, leader, _) = try paused()
        let run = cluster[leader].postgres.run
        cluster.cutStore(cluster[leader])
        cluster.run(for: .seconds(10))
        #expect(cluster.leader == nil)
        cluster.joinStore(cluster[leader])
        cluster.run(for: .seconds(10))
        #expect(cluster.leader == leader, "\(cluster.story())")
        #expect(cluster[leader].postgres.run == run)
        pause(cluster, false)
        cluster.run(for: .seconds(30))
        #expect(cluster.isHealthy(3), "\(cluster.story())")
        #expect(cluster[leader].postgres.run == run)
        #expect(cluster.violations.isEmpty)
    }

    @Test func `the leader is cut off in a pause that ends elsewhere: the others wait for an operator`()
        throws
    {
        let (cluster, leader, others) = try paused()
        let node = cluster[leader]
        cluster.cutStore(node)
        node.isolated = Set(others)
        cluster.run(for: .seconds(10))
        #expect(cluster.leader == nil)
        pause(cluster, false)
        #expect(cluster.leader == nil)
        #expect(others.contains { cluster.said($0, "race.unfencedHolder") }, "\(cluster.story())")
        try order(others[0], cluster)
        let heir = try #require(cluster.leader)
        cluster.run(for: .seconds(2))
        #expect(cluster[heir].machine?.status.unfencedWarning?.contains(leader) == true)
        // It is back, and hears of the other leader.
        cluster.joinStore(node)
        node.isolated = []
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(10))
        #expect(cluster.leader == heir)
        #expect(cluster[heir].machine?.status.unfencedWarning == nil)
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test(arguments: [false, true])
    func `the warning about a lost leader ends when a standby has its address`(keepsAddress: Bool) throws {
        let (cluster, leader, others) = try paused()
        let node = cluster[leader]
        cluster.killHost(node)
        cluster.run(for: .seconds(10))
        pause(cluster, false)
        try order(others[0], cluster)
        let heir = cluster[try #require(cluster.leader)]
        cluster.run(for: .seconds(2))
        #expect(heir.machine?.status.unfencedWarning?.contains(leader) == true)
        node.name = "new"
        cluster.members[node.name] = node
        if !keepsAddress { node.apiURL = "http://elsewhere:8008/patroni" }
        cluster.startHost(node)
        try #require(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(10))
        #expect((heir.machine?.status.unfencedWarning == nil) == keepsAddress, "\(cluster.story())")
    }

    @Test func `data of another cluster in a pause: the leader key comes free for a failover`() throws {
        let (cluster, leader, others) = try paused()
        cluster[leader].postgres.identifier = "7000000000000000009"
        #expect(cluster.run(until: { $0.leader == nil }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.said(leader, "identity.releaseInPause"))
        #expect(cluster[leader].postgres.run != nil, "nothing is stopped")
        let id = cluster.ask(others[0], .failover(candidate: others[0]))
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.leader == others[0])
    }

    @Test func `a pause that was over before the leader's host died delays nothing`() throws {
        let (cluster, leader, others) = try paused()
        pause(cluster, false)
        cluster.run(for: .seconds(5))
        cluster.killHost(cluster[leader])
        let took = try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(30)), "\(cluster.story())")
        #expect(took < .seconds(6), "\(cluster.story())")
        #expect(!others.contains { cluster.said($0, "race.unfencedHolder") })
    }

    @Test func `a former leader whose server has other data by now is not waited for`() throws {
        let (cluster, leader, others) = try paused()
        let node = cluster[leader]
        node.postgres.identifier = "7000000000000000009"
        #expect(cluster.run(until: { $0.leader == nil }, within: .seconds(30)) != nil, "\(cluster.story())")
        cluster.killAgent(node)
        pause(cluster, false)
        let isLed = cluster.run(until: { $0.leader.map(others.contains) == true }, within: .seconds(30))
        #expect(isLed != nil, "\(cluster.story())")
    }

    @Test func `a leader whose PostgreSQL still answers is waited for`() throws {
        let (cluster, leader, others) = try paused(.seconds(5))
        let node = cluster[leader]
        cluster.killAgent(node)
        cluster.run(for: .seconds(10))
        #expect(cluster.leader == nil)
        pause(cluster, false)
        cluster.run(for: .seconds(60))
        #expect(cluster.leader == nil, "\(cluster.story())")
        #expect(cluster.primary == leader)
        // An operator stops it, and its host refuses connections.
        cluster.crashPostgres(node)
        #expect(
            cluster.run(until: { others.contains($0.primary ?? "") }, within: .seconds(30)) != nil,
            "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test(arguments: [false, true])
    func `its only standby waits as well, however long it answers`(isPausedAgain: Bool) throws {
        let (cluster, leader, others) = try calmCluster(2, ttl: .seconds(30))
        pause(cluster, true)
        cluster.killAgent(cluster[leader])
        cluster.run(for: .seconds(40))
        #expect(cluster.leader == nil)
        pause(cluster, false)
        if isPausedAgain {
            cluster.run(for: .seconds(10))
            pause(cluster, true)
            cluster.run(for: .seconds(120))
            pause(cluster, false)
        }
        cluster.run(for: .seconds(600))
        #expect(cluster.leader == nil, "\(cluster.story())")
        #expect(cluster.primary == leader && cluster.said(others[0], "race.unfencedHolder"))
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `a foreign standby with the last leader's name does not end the wait`() throws {
        let (cluster, leader, others) = try paused()
        cluster.strangers = [leader]
        cluster.killAgent(cluster[leader])
        cluster.run(for: .seconds(10))
        pause(cluster, false)
        cluster.run(for: .seconds(60))
        #expect(cluster.leader == nil && cluster.primary == leader, "\(cluster.story())")
        #expect(others.allSatisfy { cluster.said($0, "race.unfencedHolder") })
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test(arguments: [false, true])
    func `the leader's host dies during a pause: another member leads at once only if commits wait`(doWait: Bool)
        throws
    {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(3)) { settings, _ in
            guard doWait else { return }
            settings.synchronous = SynchronousSettings(mode: .quorum, isStrict: false, count: 1)
            settings.bootstrapConfiguration?["synchronous_mode"] = "quorum"
        }
        pause(cluster, true)
        cluster.killHost(cluster[leader])
        cluster.run(for: .seconds(10))
        #expect(cluster.leader == nil)
        pause(cluster, false)
        if !doWait { try order(others[0], cluster) }
        let took = cluster.run(until: { others.contains($0.primary ?? "") }, within: .seconds(10))
        #expect(took != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `after a pause, a primary that cannot get a lease is stopped within T`() throws {
        let (cluster, leader, _) = try paused()
        let node = cluster[leader]
        cluster.fault = { node, effect in
            if node.name == leader, case .store(_, .renew) = effect { return .lost }
            return nil
        }
        cluster.run(for: .seconds(10))
        #expect(node.postgres.isWritable)
        pause(cluster, false)
        cluster.run(for: .seconds(4))
        #expect(!node.postgres.isWritable, "\(cluster.story())")
        cluster.fault = nil
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    @Test(arguments: [true, false])
    func `a switchover or failover to a candidate works during a pause`(isSwitchover: Bool) throws {
        let (cluster, old, others) = try paused(.seconds(10))
        let id = cluster.ask(
            old,
            isSwitchover
                ? .switchover(leader: old, candidate: others[0], scheduledAt: nil) : .failover(candidate: others[0]))
        #expect(cluster.run(until: { $0.primary == others[0] }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(30)) != nil)
        #expect(cluster.answer(id)?.isSuccess == true)
        cluster.run(for: .seconds(20))
        #expect(cluster.primary == others[0], "\(cluster.story())")
        #expect(cluster.leader == others[0])
        #expect(cluster[old].postgres.run?.isReady == true, "\(cluster.story())")
        #expect(cluster.storeCopy.failover?.value == nil)
        pause(cluster, false)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `during a pause, a server that was promoted by hand takes the free leader key`() throws {
        let (cluster, leader, others) = try paused()
        cluster.killHost(cluster[leader])
        cluster.run(for: .seconds(10))
        #expect(cluster.leader == nil)
        cluster[others[0]].postgres.promote(branchNumber: 77)
        cluster.run(for: .seconds(20))
        #expect(cluster.leader == others[0], "\(cluster.story())")
        #expect(cluster.said(others[0], "pause.primaryLeads"))
    }

    private func restart(_ cluster: SimulatedCluster, _ name: String) -> OperatorAnswer? {
        let id = cluster.ask(name, .restart(RestartRequest()))
        cluster.run(until: { $0.answer(id) != nil }, within: .seconds(30))
        return cluster.answer(id)
    }

    @Test func `during a pause, an operator's restart starts a stopped PostgreSQL`() throws {
        let (cluster, leader, others) = try paused(.seconds(10))
        cluster.crashPostgres(cluster[others[0]])
        cluster.crashPostgres(cluster[leader])
        cluster.run(for: .seconds(20))
        #expect(cluster.leader == nil)
        // The standby first: it becomes no primary.
        #expect(restart(cluster, others[0])?.text == "restarted successfully", "\(cluster.story())")
        #expect(cluster[others[0]].postgres.run?.isPrimary == false)
        #expect(restart(cluster, leader)?.text == "restarted successfully", "\(cluster.story())")
        #expect(cluster.run(until: { $0.primary == leader && $0.leader == leader }, within: .seconds(10)) != nil)
        #expect(cluster[leader].callbacks.suffix(2) == ["on_role_change demoted", "on_role_change primary"])
        let id = cluster.ask(leader, .switchover(leader: leader, candidate: others[1], scheduledAt: nil))
        cluster.run(until: { $0.answer(id) != nil }, within: .seconds(30))
        #expect(cluster.answer(id)?.isSuccess == true, "\(cluster.story())")
        #expect(cluster.primary == others[1])
        pause(cluster, false)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a switchover during a pause whose candidate fails leaves every member's PostgreSQL running`() throws {
        let (cluster, leader, others) = try paused(.seconds(10))
        cluster.fault = { node, effect in
            if node.name == others[0], case .startJob(_, .promote) = effect { return .notSent }
            return nil
        }
        let id = cluster.ask(leader, .switchover(leader: leader, candidate: others[0], scheduledAt: nil))
        #expect(cluster.run(until: { $0.answer(id) != nil }, within: .seconds(60)) != nil)
        #expect(cluster.answer(id)?.isSuccess == false)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.primary == leader)
        #expect(cluster.storeCopy.failover?.value == nil)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `during a pause, a restart that cannot begin is answered soon, and no data is replaced for it`() throws {
        let (cluster, leader, others) = try paused(.seconds(10))
        cluster.crashPostgres(cluster[leader])
        cluster.run(for: .seconds(5))
        cluster.ask(others[0], .failover(candidate: others[0]))
        #expect(cluster.run(until: { $0.primary == others[0] }, within: .seconds(30)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(5))
        let data = cluster[leader].postgres.branch
        let answer = restart(cluster, leader)
        #expect(answer?.code == .unavailable, "\(cluster.story())")
        #expect(answer?.text.contains("has diverged from the leader's") == true, "\(answer?.text ?? "no answer")")
        #expect(cluster[leader].postgres.branch == data)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `SIGTERM during a pause leaves PostgreSQL and the leader key alone`() throws {
        let (cluster, leader, _) = try paused()
        cluster.deliver(cluster[leader], .stopAsked)
        cluster.run(for: .seconds(1))
        #expect(cluster[leader].exit?.code == 0)
        #expect(cluster[leader].postgres.isWritable)
        #expect(cluster.said(leader, "stop.paused"))
    }

    @Test func `without a pause, a second primary that was promoted by hand is stopped at once`() throws {
        let (cluster, leader, others) = try calmCluster()
        let node = cluster[others[0]]
        node.postgres.promote(branchNumber: 99)
        cluster.deliver(node, .sample(try #require(node.postgres.sample(at: cluster.now, upstream: nil))))
        cluster.run(for: .milliseconds(100))
        #expect(cluster.said(others[0], "follow.demote"))
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.primary == leader)
    }
}
