import ClusterModel
import Testing

@testable import HighAvailability
@testable import Simulation

/// What a member makes of the results of its health checks. The failovers themselves are among the simulator's schedules.
struct StallStories {
    private func cluster(
        _ change: @escaping (inout MachineSettings) -> Void = { _ in }
    ) throws -> (SimulatedCluster, SimulatedMember, [SimulatedMember]) {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(30)) { settings, _ in
            settings.stallTimeout = .seconds(3)
            settings.ownCheckFailures = 2
            change(&settings)
        }
        return (cluster, cluster[leader], others.map { cluster[$0] })
    }

    /// Reports a finding every 200 ms for so long.
    private func report(
        _ trouble: HealthReport.Trouble, of node: SimulatedMember, in cluster: SimulatedCluster, for time: Duration,
        since: Instant? = nil, progresses: Bool = false
    ) {
        let (began, end) = (since ?? cluster.now, cluster.now + time)
        while cluster.now < end {
            var finding = HealthReport.Finding(trouble, since: began, checkedAt: cluster.now)
            if progresses { finding.progressedAt = cluster.now - .milliseconds(300) }
            cluster.deliver(node, .health(HealthReport([finding])))
            cluster.run(for: .milliseconds(200))
        }
    }

    @Test func `a disk that is slow but makes progress is no stall`() throws {
        let (cluster, leader, _) = try cluster()
        report(.writeHangs("/data"), of: leader, in: cluster, for: .seconds(30), progresses: true)
        #expect(cluster.leader == leader.name)
        #expect(!cluster.said(leader.name, "stall.begin"), "\(cluster.story())")
    }

    @Test func `a leader that stays although it is stalled says so in its key`() throws {
        let (cluster, leader, _) = try cluster()
        for other in cluster.all where other !== leader { cluster.killHost(other) }
        cluster.run(for: .seconds(60))
        cluster.sicken(leader, .diskHangs)
        let isShown = cluster.run(
            until: { $0.store.members[leader.name]?.value.stall == .disabling }, within: .seconds(20))
        #expect(isShown != nil && cluster.leader == leader.name, "\(cluster.story())")
    }

    @Test func `the time for which the agent itself was held up does not count`() throws {
        let (cluster, leader, _) = try cluster()
        report(.noAnswer, of: leader, in: cluster, for: .seconds(1), since: cluster.now - .seconds(10))
        #expect(!cluster.said(leader.name, "stall.giveWay"), "\(cluster.story())")
        report(.noAnswer, of: leader, in: cluster, for: .seconds(2), since: cluster.now - .seconds(11))
        #expect(cluster.said(leader.name, "stall.giveWay"), "\(cluster.story())")
    }

    @Test(arguments: [0, 10]) func `primary_start_timeout limits a recovery after the crash of one backend`(
        limit: Int
    ) throws {
        let (cluster, leader, _) = try cluster { $0.primaryStartTimeout = .seconds(limit) }
        leader.postgres.run?.isReady = false
        cluster.run(for: .milliseconds(10))
        report(.recovering, of: leader, in: cluster, for: .seconds(max(0, limit - 1)), progresses: true)
        #expect(cluster.leader == leader.name, "\(cluster.story())")
        report(.recovering, of: leader, in: cluster, for: .seconds(3), progresses: true)
        #expect(cluster.said(leader.name, "postgres.recovering") && cluster.said(leader.name, "primary.giveWay"))
        #expect(cluster.primary != nil && cluster.primary != leader.name, "\(cluster.story())")
    }

    @Test func `stalls that end before the limit are counted`() throws {
        let (cluster, leader, _) = try cluster()
        for lasts in [700, 1600, 2600] {
            cluster.sicken(leader, .diskHangs)
            cluster.run(for: .milliseconds(lasts))
            cluster.cure(leader)
            cluster.run(for: .seconds(2))
        }
        let health = try #require(leader.machine).status.health
        // The first check after a commit is left out.
        #expect(health.shortStalls.map(\.lasted) == [.milliseconds(1250), .milliseconds(2250)])
        #expect(health.stall == nil && cluster.leader == leader.name)
    }

    @Test func `nothing is started or rewound until the killed processes have exited`() throws {
        let (cluster, leader, _) = try cluster()
        cluster.sicken(leader, .diskHangs)
        cluster.run(for: .seconds(10))
        let jobs = leader.counts["startJob"]
        cluster.restartAgent(leader)
        cluster.run(for: .seconds(60))
        #expect(cluster.primary != nil && cluster.primary != leader.name, "\(cluster.story())")
        #expect(leader.counts["startJob"] == jobs && leader.machine?.status.state == .stopping, "\(cluster.story())")
        cluster.cure(leader)
        #expect(cluster.run(until: { $0.isHealthy($0.all) }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `a failing own check causes a switchover, which loses nothing`() throws {
        let (cluster, leader, _) = try cluster()
        cluster.sicken(leader, .ownCheckFails)
        for _ in 0..<100 {
            cluster.clientsWrite(1000)
            cluster.run(for: .milliseconds(100))
        }
        #expect(cluster.said(leader.name, "switchover.release"), "\(cluster.story())")
        #expect(cluster.leader != leader.name && cluster.clients.lostBytes == 0)
    }

    @Test func `failures of the own check from before a restart of the primary cause no switchover`() throws {
        let (cluster, leader, _) = try cluster()
        for _ in 0..<2 { cluster.deliver(leader, .ownCheckEnded(failure: "exit status 1", beganAt: cluster.now)) }
        cluster.run(for: .seconds(1))
        cluster.crashPostgres(leader)
        cluster.run(for: .seconds(20))
        #expect(cluster.primary == leader.name && !cluster.said(leader.name, "stall.switchover"), "\(cluster.story())")
    }

    @Test func `an own check that fails everywhere moves no leader, and prevents no election`() throws {
        let (cluster, leader, _) = try cluster()
        for member in cluster.all { cluster.sicken(member, .ownCheckFails) }
        cluster.run(for: .seconds(30))
        #expect(leader.machine?.status.health.stall?.stays == "no standby is healthy", "\(cluster.story())")
        cluster.killHost(leader)
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(40)) != nil, "\(cluster.story())")
    }

    @Test func `a tablespace that hangs on all members prevents no election`() throws {
        let (cluster, leader, others) = try cluster()
        var finding = HealthReport.Finding(.writeHangs("/data/pg_tblspc/1"), since: cluster.now, checkedAt: cluster.now)
        finding.isOfTablespace = true
        for second in 0..<50 {
            for member in cluster.all { cluster.deliver(member, .health(HealthReport([finding]))) }
            cluster.run(for: .seconds(1))
            if second == 10 { cluster.killHost(leader) }
        }
        #expect(others.allSatisfy { $0.machine?.status.health.stall?.isExceeded == true })
        #expect(cluster.primary != nil, "\(cluster.story())")
    }

    @Test(arguments: [false, true]) func `a tablespace that hangs costs the leader only if a session waits for it`(
        waits: Bool
    ) throws {
        let (cluster, leader, _) = try cluster()
        var finding = HealthReport.Finding(.writeHangs("/data/pg_tblspc/1"), since: cluster.now, checkedAt: cluster.now)
        (finding.isOfTablespace, finding.awaitedSince) = (true, waits ? cluster.now + .seconds(10) : nil)
        for second in 0..<16 {
            cluster.deliver(leader, .health(HealthReport([finding])))
            cluster.run(for: .seconds(1))
            #expect(cluster.said(leader.name, "stall.giveWay") == (waits && second >= 13), "\(cluster.story())")
        }
        #expect(cluster.said(leader.name, "stall.stays"))
    }

    @Test(arguments: [false, true]) func `an order kills the leader for a tablespace only if a session waits for it`(
        waits: Bool
    ) throws {
        let (cluster, leader, others) = try cluster { $0.stallTimeout = .zero }
        var finding = HealthReport.Finding(.writeHangs("/data/pg_tblspc/1"), since: cluster.now, checkedAt: cluster.now)
        (finding.isOfTablespace, finding.awaitedSince) = (true, waits ? cluster.now : nil)
        for second in 0..<15 {
            if leader.canAcknowledge { cluster.deliver(leader, .health(HealthReport([finding]))) }
            if second == 5 { cluster.ask(others[0].name, .failover(candidate: others[0].name)) }
            cluster.run(for: .seconds(1))
        }
        #expect(cluster.primary == others[0].name, "\(cluster.story())")
        #expect(cluster.said(leader.name, "stall.ordered") == waits, "\(cluster.story())")
    }

    @Test func `an agent that restarts during a stall applies the limit`() throws {
        let (cluster, leader, _) = try cluster()
        cluster.sicken(leader, .serverFrozen)
        cluster.killAgent(leader)
        cluster.start(leader, resume: true)
        cluster.run(for: .seconds(6))
        #expect(cluster.said(leader.name, "stall.giveWay"), "\(cluster.story())")
    }

    @Test func `a member whose query is not answered reports no position`() throws {
        let (cluster, _, others) = try cluster { $0.stallTimeout = .zero }
        cluster.sicken(others[0], .serverFrozen)
        cluster.run(for: .seconds(15))
        let member = try #require(others[0].machine).world.describedMember
        #expect(member.state == .unknown && member.position == nil)
        #expect(others[0].status(askedAt: cluster.now)?.position == nil)
        cluster.cure(others[0])
        cluster.run(for: .seconds(5))
        #expect(others[0].machine?.status.state == .running)
    }

    @Test func `the record of failovers is read back, and counts only for its limit and for ten minutes`() throws {
        let at = WallTime(microseconds: 1_800_000_000_123_456)
        var status = ClusterStatus(optime: LSN(1))
        status.stallFailovers = StallFailovers(count: 2, at: at, limit: .seconds(3))
        #expect(ClusterStatus.read(Array(status.storedValue().serialized().utf8)).status == status)
        let record = try #require(status.stallFailovers)
        #expect(record.count(limit: .seconds(3), at: at + .seconds(599)) == 2)
        #expect(record.count(limit: .seconds(3), at: at + .seconds(601)) == 0)
        #expect(record.count(limit: .seconds(4), at: at) == 0)
    }
}
