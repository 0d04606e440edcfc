import ClusterModel
import Testing

@testable import HighAvailability
@testable import Simulation

/// Operators who start, stop and promote PostgreSQL past the agent.
struct HandStories {
    private func pause(_ cluster: SimulatedCluster, _ on: Bool) {
        cluster.store.setConfiguration("pause", .bool(on))
        cluster.signalAll()
        cluster.run(for: .seconds(1))
    }

    @Test(arguments: [false, true])
    func `PostgreSQL restarted by hand on the leader, again and again: nothing changes about who leads`(isPaused: Bool)
        throws
    {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(6))
        if isPaused { pause(cluster, true) }
        for _ in 0..<8 {
            cluster.shutDownByHand(leader)
            cluster.run(for: .milliseconds(120))
            cluster.startedByHand(leader)
            cluster.run(for: .seconds(4))
            #expect(cluster.primary == leader, "\(cluster.story())")
            #expect(cluster[leader].machine?.status.state == .running)
        }
        #expect(cluster.store.terms.count == 1, "\(cluster.story())")
        if isPaused {
            #expect(cluster[leader].machine?.status.guardCoverage == .unfenced)
            pause(cluster, false)
        }
        cluster.run(for: .seconds(20))
        #expect(cluster.isHealthy(3), "\(cluster.story())")
        #expect(cluster[leader].machine?.status.guardCoverage == .adopted)
        #expect(cluster.store.terms.count == 1, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `the agent's own start is overtaken by an operator's: no failure is counted`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(6))
        for _ in 0..<6 {
            // After a crash the agent does not wait for anybody.
            cluster.crashPostgres(cluster[leader])
            cluster.run(for: .milliseconds(6))
            cluster.startedByHand(leader)
            cluster.run(for: .milliseconds(5))
            if let job = cluster[leader].job {
                cluster[leader].job = nil
                cluster.deliverInOrder(cluster[leader], .jobEnded(job.id, .overtaken))
            }
            cluster.run(for: .seconds(5))
            #expect(cluster[leader].machine?.world.jobs.failures == 0)
        }
        #expect(cluster.said(leader, "job.overtaken"), "\(cluster.story())")
        #expect(cluster.primary == leader, "\(cluster.story())")
        #expect(cluster.store.terms.count == 1, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a former primary that is started by hand while another member leads never accepts a write`() throws {
        let (cluster, old, others) = try calmCluster(ttl: .seconds(6))
        let node = cluster[old]
        cluster.ask(old, .switchover(leader: old, candidate: others[0], scheduledAt: nil))
        #expect(cluster.run(until: { _ in node.postgres.run == nil }, within: .seconds(10)) != nil)
        cluster.startedByHand(old)
        var wasWritable = false
        cluster.run(
            until: { cluster in
                wasWritable = wasWritable || node.postgres.isWritable && cluster.leader != old
                return cluster.isHealthy(3)
            }, within: .seconds(30))
        #expect(!wasWritable, "\(cluster.story())")
        #expect(cluster.isHealthy(3), "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a server that an operator stopped during a pause stays down, and its leader key is free after a while`()
        throws
    {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(6))
        pause(cluster, true)
        cluster.shutDownByHand(leader)
        cluster.run(for: .seconds(5))
        #expect(cluster.leader == leader, "\(cluster.story())")
        #expect(cluster[leader].machine?.status.state == .stopped)
        cluster.run(for: .seconds(15))
        #expect(cluster.leader == nil, "\(cluster.story())")
        #expect(cluster[leader].postgres.run == nil)
        // It is started again long after, still in the pause.
        cluster.startedByHand(leader)
        cluster.run(for: .seconds(5))
        #expect(cluster.leader == leader, "\(cluster.story())")
        pause(cluster, false)
        cluster.run(for: .seconds(20))
        #expect(cluster.isHealthy(3) && cluster.primary == leader, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a primary without a lease whose crash recovery outlasts the guard's patience accepts no write`() throws
    {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(6))
        let node = cluster[leader]
        pause(cluster, true)
        // Its next agent knows of the pause only from its disk, so the guard is not told, and the agent stops nothing.
        cluster.killHost(node)
        cluster.cutStore(node)
        cluster.startHost(node)
        cluster.run(for: .seconds(1))
        node.postgres.startTakes = .seconds(8)
        cluster.startByHand(node)
        try #require(node.postgres.run?.isPrimary == true)
        #expect(
            cluster.run(until: { $0[leader].postgres.isWritable }, within: .seconds(20)) == nil, "\(cluster.story())")
        #expect(cluster.said(leader, "guard.stopping"), "\(cluster.story())")
    }

    @Test func `a standby promoted by hand is stopped, and its timeline is known as nobody's`() throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(6))
        let node = cluster[others[0]]
        cluster.promoteByHand(node)
        let isKnown = cluster.run(until: { $0.said(node.name, "postgres.promotedByHand") }, within: .seconds(5))
        #expect(isKnown != nil, "\(cluster.story())")
        cluster.run(for: .milliseconds(50))
        #expect(node.marker == PromotionMarker(timeline: Timeline(2), origin: .byHand))
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.primary == leader)
        #expect(cluster.said(node.name, "rejoin.rewind"), "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    /// A cold copy of a primary keeps that primary's `pg_control` until its start as a standby has succeeded.
    @Test(arguments: [false, true])
    func `a standby that ends before its first sample was promoted only if standby.signal is gone`(isGone: Bool) throws
    {
        let (cluster, _, others) = try calmCluster(ttl: .seconds(6))
        let node = cluster[others[0]]
        var machine = try #require(node.machine)
        var control = try #require(node.postgres.control)
        control.state = .shutDown
        control.timeline = Timeline(2)
        let moment = machine.world.moment
        _ = machine.handle(.server(.found(FoundServer(pid: 2, isStandby: true, isStarting: true))), at: moment)
        if !isGone { _ = machine.handle(.endedAsStandby, at: moment) }
        _ = machine.handle(.server(.down(.initialized(control), exit: nil)), at: moment)
        #expect((machine.world.lineage.marker?.origin == .byHand) == isGone)
    }

    @Test func `data from a promotion by hand stays untouched until state_dir has recorded that`() throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(6))
        let node = cluster[others[0]]
        cluster.killHost(cluster[others[1]])
        cluster.setStateDisk(of: node, .full)
        cluster.promoteByHand(node)
        cluster.killHost(cluster[leader])
        cluster.run(for: .seconds(30))
        #expect(node.postgres.run == nil, "\(cluster.story())")
        #expect(node.machine?.standing?.text.contains("recorded in state_dir") == true, "\(cluster.story())")
        cluster.setStateDisk(of: node, .working)
        #expect(cluster.run(until: { _ in node.postgres.run != nil }, within: .seconds(30)) != nil)
        #expect(node.marker == PromotionMarker(timeline: Timeline(2), origin: .byHand))
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a server that was started by hand with another configuration file is restarted with ours`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(6))
        cluster.shutDownByHand(leader)
        cluster.startedByHand(leader)
        cluster.run(for: .seconds(2))
        let node = cluster[leader]
        var sample = try #require(node.postgres.sample(at: cluster.now, upstream: nil))
        sample.pendingRestart = [
            "config_file": ["old_value": "/etc/postgresql.conf", "new_value": "/data/postgresql.conf"]
        ]
        cluster.deliver(node, .sample(sample))
        cluster.run(for: .seconds(5))
        #expect(cluster.said(leader, "restart.otherFile"), "\(cluster.story())")
        #expect(cluster.isHealthy(3) && cluster.primary == leader, "\(cluster.story())")
        #expect(node.machine?.status.guardCoverage == .guarded)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a server that is started by hand on data that is being replaced is stopped`() throws {
        let (cluster, _, others) = try calmCluster(ttl: .seconds(6))
        let node = cluster[others[0]]
        cluster.ask(node.name, .reinitialize(force: false, fromLeader: false))
        #expect(cluster.run(until: { _ in node.job?.job.isDataCopy == true }, within: .seconds(10)) != nil)
        cluster.startedByHand(node.name)
        cluster.run(for: .milliseconds(50))
        #expect(cluster.said(node.name, "fence.dataInWork"), "\(cluster.story())")
        #expect(node.postgres.run == nil)
        #expect(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    /// However a release comes about, it passes `HAMachine.release`.
    @Test func `the leader key is not released while a PostgreSQL may accept writes, whoever started it`() throws {
        let (cluster, leader, _) = try calmCluster(ttl: .seconds(6))
        var machine = try #require(cluster[leader].machine)
        let moment = Moment(now: machine.world.now, wall: machine.world.wall)
        func release(_ machine: HAMachine) -> [Effect] {
            var machine = machine
            machine.reaction = Reaction()
            _ = machine.perform(.release)
            return machine.reaction.effects
        }
        func isRelease(_ effect: Effect) -> Bool {
            if case .store(_, .release) = effect { true } else { false }
        }
        #expect(!release(machine).contains(where: isRelease))
        let data = try #require(cluster[leader].postgres.control)
        machine.world.server.ended(.initialized(data), exit: nil, mayReturn: false, at: moment.now)
        #expect(release(machine).contains(where: isRelease))
        machine.world.server.started(
            isAdopted: true, found: FoundServer(pid: 7, isStandby: false, isStarting: true), at: moment.now)
        machine.world.server.allowWrites(true)
        #expect(!release(machine).contains(where: isRelease))
    }
}

extension SimulatedCluster {
    /// `pg_ctl stop`.
    func shutDownByHand(_ name: String) {
        let node = self[name]
        node.postgres.beginCleanStop()
        replicate()
        node.postgres.endCleanStop()
        silent(node, exit: "exited with status 0")
    }

    /// `pg_ctl start`, which was faster than the agent. The agent notices it at once.
    fileprivate func startedByHand(_ name: String) {
        let node = self[name]
        guard node.postgres.run == nil, let control = node.postgres.control else { return }
        let isPrimary = control.state != .shutDownInRecovery && control.state != .inArchiveRecovery
        let started = newBranch()
        node.postgres.run = .init(isPrimary: isPrimary, isAdopted: true, isReady: false, started: started)
        node.postgres.state = isPrimary ? .inProduction : .inArchiveRecovery
        adopt(node)
        deliverInOrder(
            node, .server(.found(FoundServer(pid: 2, isStandby: !isPrimary, isStarting: true))), after: .milliseconds(2)
        )
        after(node.postgres.startTakes) { [unowned node] in
            if node.postgres.run?.started == started { node.postgres.run?.isReady = true }
        }
    }
}
