import ClusterModel
import HighAvailability
import Simulation
import Testing

/// PostgreSQL waits for a command of the administrator's that never ends, such as one that reads an archive on a dead disk.
struct RecoveryStories {
    private func cluster(_ count: Int) throws -> (SimulatedCluster, leader: String, others: [String]) {
        try calmCluster(count, ttl: .seconds(3)) { settings, _ in
            settings.loopWait = .seconds(1)
            settings.primaryStartTimeout = .seconds(20)
        }
    }

    @Test(arguments: RecoveryCommand.allCases)
    func `a promotion is finished without a command that does not end`(command: RecoveryCommand) throws {
        let (cluster, old, others) = try cluster(2)
        let heir = others[0]
        cluster[heir].postgres.hangingCommand = command
        cluster[heir].callbacks = []
        cluster.killHost(cluster[old])
        #expect(cluster.run(until: { $0.said(heir, "promote.waits") }, within: .seconds(20)) != nil)
        let told = try #require(cluster[heir].machine?.status.recoveryWarning)
        #expect(told.contains(command.rawValue) && told.contains("4242"))
        #expect(cluster.run(until: { $0.primary == heir }, within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(cluster.decisions(heir, "promote.leaveOut").count == 1)
        cluster.run(for: .seconds(5))
        #expect(cluster.primary == heir && cluster.leader == heir, "\(cluster.story())")
        #expect(cluster[heir].callbacks.last == "on_role_change primary", "\(cluster[heir].callbacks)")
        #expect(!cluster[heir].callbacks.dropLast().contains { $0.hasSuffix("primary") }, "\(cluster[heir].callbacks)")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
        // The next start tries the command again.
        #expect(cluster[heir].machine?.world.server.recovery.isPending == false)
    }

    @Test func `another member takes over if only the archive may have the last WAL`() throws {
        let (cluster, old, others) = try cluster(3)
        for name in others { cluster[name].postgres.isCutOff = true }
        cluster.run(for: .seconds(12))
        for name in others { cluster[name].postgres.hangingCommand = .restore }
        cluster.killHost(cluster[old])
        for name in others { cluster[name].postgres.isCutOff = false }
        let hasBegun = cluster.run(until: { $0.saidAnywhere("promote.waits") }, within: .seconds(20))
        try #require(hasBegun != nil, "\(cluster.story())")
        let first = try #require(cluster.leader)
        let other = try #require(others.first { $0 != first })
        cluster[other].postgres.hangingCommand = nil
        #expect(cluster.run(until: { $0.primary == other }, within: .seconds(40)) != nil, "\(cluster.story())")
        #expect(cluster.said(first, "primary.giveWay") && !cluster.saidAnywhere("promote.leaveOut"))
        // The first one streams in the end, although its archive still does not answer.
        #expect(
            cluster.run(until: { $0[first].postgres.isStreaming }, within: .seconds(120)) != nil, "\(cluster.story())")
        #expect(cluster.said(first, "recovery.waits") && cluster.said(first, "recovery.leaveOut"))
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `a cluster whose archive does not answer starts again`() throws {
        let (cluster, _, _) = try cluster(2)
        for member in cluster.all {
            cluster.killHost(member)
            member.postgres.hangingCommand = .restore
        }
        cluster.run(for: .seconds(5))
        for member in cluster.all { cluster.startHost(member) }
        #expect(cluster.run(until: { $0.isHealthy(2) }, within: .seconds(200)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test(arguments: [0, 1])
    func `a diverged standby that never accepts connections is repaired`(historyRows: Int) throws {
        let (cluster, old, others) = try calmCluster(4, ttl: .seconds(3)) { settings, _ in
            settings.maxTimelinesHistory = historyRows
        }
        let standby = cluster[others[0]]
        for name in others.dropFirst() { cluster.killHost(cluster[name]) }
        cluster.write(50_000)
        cluster.run(for: .seconds(1))
        for member in [cluster[old], standby] { cluster.killHost(member) }
        for name in others.dropFirst() { cluster.startHost(cluster[name]) }
        cluster.run(for: .seconds(20))
        cluster.killHost(cluster[try #require(cluster.primary)])
        cluster.run(for: .seconds(20))
        let third = cluster[try #require(cluster.primary)]
        let isEndKept = cluster.store.history?.value.rows.first?.timeline == Timeline(1)
        try #require(isEndKept == (historyRows == 0), "\(cluster.story())")
        // The standby starts while there is no leader.
        cluster.killHost(third)
        cluster.run(for: .seconds(5))
        standby.postgres.hangingCommand = .restore
        cluster.startHost(standby)
        cluster.run(for: .seconds(1))
        cluster.startHost(third)
        try #require(
            cluster.run(
                until: { $0.said(standby.name, "follow.diverged") || standby.postgres.run?.isReady == true },
                within: .seconds(30)) != nil, "\(cluster.story())")
        #expect(standby.postgres.run?.isReady != true, "\(cluster.story())")
        standby.postgres.hangingCommand = nil
        #expect(cluster.run(until: { $0.isHealthy(2) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.violations)")
    }

    @Test func `a standby gets a command back that has made it exit`() throws {
        let (cluster, _, others) = try cluster(2)
        let standby = cluster[others[0]]
        standby.postgres.fatalCommands = [.restore]
        try #require(cluster.exitsByCommand(standby))
        #expect(cluster.run(until: { $0.said(standby.name, "recovery.retry") }, within: .seconds(10)) != nil)
        cluster.run(for: .seconds(30))
        #expect(cluster.decisions(standby.name, "recovery.retry").count == 1, "\(cluster.story())")
        #expect(standby.machine?.status.recoveryWarning == nil && cluster.isHealthy(2))
        #expect(cluster.exitsByCommand(standby), "PostgreSQL still lacks the command")
    }

    @Test func `a standby whose exit is explained only after its next start can be promoted`() throws {
        let (cluster, old, others) = try cluster(2)
        cluster.deliver(cluster[others[0]], .exitExplained(.command(.restore, file: nil, why: "exit code 255")))
        cluster.run(for: .seconds(20))
        cluster.killHost(cluster[old])
        #expect(cluster.run(until: { $0.primary == others[0] }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(!cluster.said(others[0], "promote.stuck") && !cluster.said(others[0], "recovery.stopping"))
    }

    @Test func `so can one that is elected before it has got the command back`() throws {
        let (cluster, old, others) = try cluster(2)
        cluster.killHost(cluster[old])
        cluster.run(for: .seconds(1))
        cluster.deliver(cluster[others[0]], .exitExplained(.command(.restore, file: nil, why: "exit code 255")))
        #expect(cluster.run(until: { $0.primary == others[0] }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(!cluster.said(others[0], "recovery.stopping"), "\(cluster.story())")
    }

    @Test func `an agent can be stopped while its promotion waits`() throws {
        let (cluster, old, others) = try cluster(2)
        cluster[others[0]].postgres.hangingCommand = .restore
        cluster.killHost(cluster[old])
        try #require(cluster.run(until: { $0.said(others[0], "promote.waits") }, within: .seconds(20)) != nil)
        cluster.deliver(cluster[others[0]], .stopAsked)
        #expect(cluster.run(until: { $0[others[0]].exit != nil }, within: .seconds(15)) != nil, "\(cluster.story())")
        #expect(cluster[others[0]].exit?.code == 0 && cluster[others[0]].postgres.run == nil)
    }

    /// Whatever a job waits for, such as a dead disk.
    @Test func `an agent can be stopped while a job does not end`() throws {
        let (cluster, leader, others) = try cluster(2)
        cluster[others[0]].clingsToJobs = true
        cluster[others[0]].postgres.startTakes = .seconds(100_000)
        cluster.ask(others[0], .restart(RestartRequest()))
        cluster.run(for: .seconds(10))
        cluster.deliver(cluster[others[0]], .stopAsked)
        #expect(cluster.run(until: { $0[others[0]].exit != nil }, within: .seconds(40)) != nil, "\(cluster.story())")
        #expect(cluster.said(others[0], "stop.abandonJob") && cluster.primary == leader)
    }

    @Test(arguments: [false, true])
    func `a command that hangs is left out only if the standby can stream, and only until it does`(isNoStream: Bool)
        throws
    {
        let (cluster, _, others) = try cluster(2)
        let standby = cluster[others[0]]
        standby.settings.tags = Tags(["nostream": .bool(isNoStream)])
        cluster.deliver(standby, .settings(standby.settings))
        cluster.run(for: .seconds(5))
        cluster.deliver(standby, .recoveryCalls(RecoveryCall(.restore, process: 4242)))
        cluster.run(for: .seconds(400))
        #expect(cluster.said(standby.name, "recovery.waits"), "\(cluster.story())")
        for rule: RuleCode in ["recovery.leaveOut", "recovery.retry"] {
            #expect(cluster.decisions(standby.name, rule).count == (isNoStream ? 0 : 1), "\(cluster.story())")
        }
        #expect(standby.machine?.jobInputs.leftOut == [])
    }
}
