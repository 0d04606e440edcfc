import ClusterModel
import HighAvailability
import Simulation

extension FaultSchedule.Stage {
    /// No crash recovery is waited for, and every start and promotion replays WAL for so long.
    fileprivate func beImpatient(replay: Duration = .zero) {
        configure { settings, _ in settings.primaryStartTimeout = .zero }
        for member in cluster.all { member.postgres.replayTakes = replay }
        wait(100)
    }

    /// Crashes the leader, waits until it follows the next one, and returns that.
    fileprivate func failOverForCrash() -> SimulatedMember? {
        cluster.crashPostgres(old)
        waitForService(otherThan: old, within: 20_000)
        wait("the former primary rejoins", within: .seconds(60)) { $0.isHealthy($0.all) }
        wait(12_000)
        return cluster.leadingPrimary
    }

    fileprivate func expect(_ what: String, _ isSo: Bool) {
        if !isSo { cluster.complain(what) }
    }
}

/// Schedules in which a remedy could cost more than the fault.
extension FaultSchedule {
    static let crashes = [
        repeatedCrash, crashAfterLongRejoin, noRecovery, longPromotion, longRestart, fatalCommand, lastMemberHangs,
        twoRewinds, staleHistory, sharedLoginFailure, crowdedPrimary,
    ]

    /// The second placing kills the postmaster, and the third lets each recovery take longer than any standstill may.
    private static let repeatedCrash = FaultSchedule(name: "crash: the same query crashes each leader", placings: 3) {
        stage in
        let cluster = stage.cluster
        stage.beImpatient(replay: .seconds(3))
        guard let next = stage.failOverForCrash() else { return }
        if stage.placing == 2 { next.postgres.replayTakes = .seconds(50) }
        for _ in 0..<5 {
            if stage.placing == 1 { cluster.crashPostgres(next) } else { cluster.crashBackend(next) }
            stage.wait("the leader recovers in place", within: .seconds(60)) { _ in next.canAcknowledge }
            stage.wait(2000)
        }
        stage.expect("the crashes have caused another failover", cluster.leader == next.name)
        next.postgres.replayTakes = .seconds(3)
        stage.wait(600_000)
        cluster.crashPostgres(next)
        stage.waitForService(otherThan: next, within: 20_000)
    }

    private static let crashAfterLongRejoin = FaultSchedule(
        name: "crash: the former primary is still being rewound after ten minutes", placings: 1
    ) { stage in
        stage.beImpatient()
        stage.old.postgres.rewindTakes = .seconds(700)
        stage.cluster.crashPostgres(stage.old)
        stage.waitForService(otherThan: stage.old, within: 20_000)
        guard let next = stage.cluster.leadingPrimary else { return }
        stage.wait(650_000)
        next.postgres.replayTakes = .seconds(15)
        stage.cluster.crashPostgres(next)
        stage.wait(20_000)
        stage.expect("the crash has caused another failover", next.canAcknowledge)
    }

    /// PostgreSQL does not start, its start hangs, or the postmaster's own recovery does.
    private static let noRecovery = FaultSchedule(
        name: "crash: the next leader of two does not recover", members: 2, mode: .off, placings: 3
    ) { stage in
        stage.beImpatient()
        guard let next = stage.failOverForCrash() else { return }
        if stage.placing == 0 { next.postgres.startFailures = 1000 } else { next.postgres.startTakes = .seconds(90) }
        if stage.placing == 2 { stage.cluster.sicken(next, .recoveryHangs) } else { stage.cluster.crashPostgres(next) }
        stage.waitForService(otherThan: next, within: 45_000)
    }

    /// In the second placing, the agent is restarted meanwhile.
    private static let longPromotion = FaultSchedule(name: "crash: a promotion replays WAL for minutes", placings: 2) {
        stage in
        let cluster = stage.cluster
        stage.beImpatient(replay: .seconds(130))
        cluster.killHost(stage.old)
        stage.wait("a standby is promoted", within: .seconds(40)) {
            $0.all.contains { $0.postgres.run?.isPromoting == true }
        }
        guard let next = cluster.leader.flatMap(cluster.member) else { return }
        if stage.placing == 1 {
            cluster.killAgent(next)
            cluster.start(next, resume: true)
        }
        stage.wait("the first candidate is promoted", within: .seconds(140)) { _ in next.canAcknowledge }
    }

    private static let longRestart = FaultSchedule(name: "crash: a planned restart takes minutes", placings: 1) {
        stage in
        stage.beImpatient(replay: .seconds(130))
        stage.old.postgres.stopTakes = .seconds(80)
        stage.cluster.ask(stage.old.name, .restart(RestartRequest()))
        stage.wait(90_000)
        stage.wait("the restart ends", within: .seconds(140)) { _ in stage.old.canAcknowledge }
        stage.old.postgres.stopTakes = .milliseconds(50)
    }

    private static let fatalCommand = FaultSchedule(
        name: "crash: a command of the recovery makes every promotion exit", placings: 3
    ) { stage in
        stage.beImpatient()
        let commands: [Set<RecoveryCommand>] = [[.restore], [.end], [.restore, .end]]
        for member in stage.others { member.postgres.fatalCommands = commands[stage.placing] }
        stage.cluster.killHost(stage.old)
        stage.waitForService(otherThan: stage.old, within: 10_000)
    }

    /// In the second placing, the crash of one process makes the standby forget the signal.
    private static let lastMemberHangs = FaultSchedule(
        name: "crash: the promotion of the last member hangs", members: 2, mode: .off, placings: 2
    ) { stage in
        let last = stage.others[0]
        if stage.placing == 0 {
            last.postgres.hasFrozenReceiver = true
        } else {
            last.postgres.replayTakes = .seconds(4)
        }
        stage.cluster.killHost(stage.old)
        stage.wait("it is promoted", within: .seconds(40)) { _ in last.postgres.run?.isPromoting == true }
        if stage.placing == 1 {
            last.postgres.run?.isPromoting = false
            last.postgres.run?.workLeft = .zero
        }
        stage.waitForService(otherThan: stage.old, within: 45_000)
    }

    /// The two start at the same moment, or one a little earlier.
    private static let twoRewinds = FaultSchedule(
        name: "crash: two members have to be rewound", mode: .off, placings: 4
    ) {
        stage in
        let cluster = stage.cluster
        let heir = stage.others[0]
        let diverged = [stage.old, stage.others[1]]
        heir.postgres.isReplicationHeld = true
        stage.wait(100)
        for member in diverged { cluster.killHost(member) }
        stage.waitForService(otherThan: stage.old, within: 45_000)
        heir.postgres.isReplicationHeld = false
        for member in stage.placing % 2 == 0 ? diverged : diverged.reversed() {
            member.postgres.rewindTakes = .seconds(20)
            cluster.startHost(member)
            stage.wait(stage.placing / 2 * 3)
        }
        stage.wait("both rejoin", within: .seconds(60)) { cluster in
            let rewinding = diverged.count { if case .rewind? = $0.job?.job { true } else { false } }
            stage.expect("two members are rewound at once", rewinding < 2)
            return cluster.isHealthy(cluster.all)
        }
    }

    /// The store has the history of a leader that has left timeline 1 earlier. The new leader cannot replace it yet.
    private static let staleHistory = FaultSchedule(
        name: "crash: a standby starts while the store has another leader's history", mode: .off, placings: 1
    ) { stage in
        let cluster = stage.cluster
        let heir = stage.others[0]
        let standby = stage.others[1]
        for member in [stage.old, standby] { cluster.killHost(member) }
        stage.waitForService(otherThan: stage.old, within: 45_000)
        stage.wait(2000)
        cluster.cutStore(heir)
        let row = TimelineHistory.Row(timeline: Timeline(1), switchLSN: LSN(1 << 20), reason: "no recovery target")
        cluster.store.writeByHand(.putHistory(TimelineHistory(rows: [row])))
        cluster.startHost(standby)
        stage.wait("the standby follows", within: .seconds(10)) { _ in standby.postgres.isStreaming }
    }

    /// The standbys' own checks have not noticed yet.
    private static let sharedLoginFailure = FaultSchedule(name: "crash: logins fail on all members", placings: 1) {
        stage in
        let cluster = stage.cluster
        for member in stage.others {
            member.sickness = .loginsFail
            member.sickenedInstance = member.instance
        }
        cluster.sicken(stage.old, .loginsFail)
        stage.wait(60_000)
        stage.expect("the primary is replaced although no member does better", stage.old.canAcknowledge)
        cluster.cure(stage.others[1])
        stage.waitForService(otherThan: stage.old, within: 10_000)
    }

    private static let crowdedPrimary = FaultSchedule(
        name: "crash: a new agent finds no free connection on the primary", placings: 1
    ) { stage in
        stage.beImpatient()
        stage.old.postgres.run?.isFull = true
        stage.cluster.killAgent(stage.old)
        stage.cluster.start(stage.old, resume: true)
        stage.wait(120_000)
        stage.expect("a primary that commits is stopped", stage.old.canAcknowledge)
        stage.old.postgres.run?.isFull = false
    }
}
