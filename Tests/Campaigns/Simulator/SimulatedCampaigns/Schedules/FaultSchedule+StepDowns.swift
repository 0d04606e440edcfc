import ClusterModel
import HighAvailability
import Simulation

extension FaultSchedule.Stage {
    fileprivate func limitWaits() {
        configure { settings, _ in
            settings.primaryStartTimeout = .seconds(15)
            settings.stallTimeout = .seconds(10)
            settings.ownCheckFailures = 2
            settings.minimumFreeSpace = 1 << 30
        }
        wait(100)
    }

    fileprivate func forbidPromotions() {
        configure { settings, member in
            if member !== old { settings.tags.values["nofailover"] = true }
        }
        wait(12_000)
    }

    /// Loses the leader's host, and returns the member that has just taken the leader key.
    fileprivate func electSuccessor() -> SimulatedMember? {
        cluster.killHost(old)
        wait("another member takes the leader key", within: .seconds(40)) { ($0.leader ?? old.name) != old.name }
        return cluster.leader.flatMap(cluster.member)
    }

    /// Loses a standby, and with it the vote that each of the others would need.
    @discardableResult
    fileprivate func loseVoter(beside leader: SimulatedMember) -> SimulatedMember {
        let voter = others.last { $0 !== leader } ?? old
        cluster.killHost(voter)
        return voter
    }

    fileprivate func expectStay(for seconds: Int) {
        let term = cluster.store.leaderTerm
        wait(seconds * 1000)
        if cluster.store.leaderTerm != term || cluster.store.leader == nil { cluster.complain("the term has ended") }
    }

    /// The leader stays while a vote is missing, and is replaced when the voter is back.
    fileprivate func expectStayUntilVoterReturns(_ leader: SimulatedMember, for seconds: Int = 45) {
        let voter = loseVoter(beside: leader)
        expectStay(for: seconds)
        cluster.startHost(voter)
        waitForService(otherThan: leader, within: 20_000)
        leader.postgres.startFailures = 0
        leader.postgres.replayTakes = .zero
    }
}

/// One schedule for each cause of a step-down, while no other member could be elected.
extension FaultSchedule {
    static let stepDowns = withoutVotes + withoutSuccessor

    private static let withoutVotes = [
        // The second placing kills the postmaster.
        FaultSchedule(name: "step-down: a slow recovery ends in place", placings: 2) { stage in
            stage.limitWaits()
            stage.old.postgres.replayTakes = .seconds(60)
            if stage.placing == 0 {
                stage.cluster.crashBackend(stage.old)
            } else {
                stage.cluster.crashPostgres(stage.old)
            }
            stage.wait(1000)
            stage.loseVoter(beside: stage.old)
            stage.expectStay(for: 58)
            stage.wait("the leader has recovered", within: .seconds(5)) { _ in stage.old.canAcknowledge }
            stage.old.postgres.replayTakes = .zero
        },
        FaultSchedule(name: "step-down: a slow recovery outlasts the loss of a voter", placings: 1) { stage in
            stage.limitWaits()
            stage.old.postgres.replayTakes = .seconds(200)
            stage.cluster.crashPostgres(stage.old)
            stage.expectStayUntilVoterReturns(stage.old)
        },
        FaultSchedule(name: "step-down: a slow recovery in failsafe mode", hasFailsafe: true, placings: 1) { stage in
            stage.limitWaits()
            for member in stage.cluster.all { stage.cluster.cutStore(member) }
            stage.wait(40_000)
            stage.old.postgres.replayTakes = .seconds(40)
            stage.cluster.crashBackend(stage.old)
            stage.wait("the leader has recovered", within: .seconds(45)) { _ in stage.old.canAcknowledge }
            stage.old.postgres.replayTakes = .zero
        },
        FaultSchedule(name: "step-down: a slow restart", placings: 1) { stage in
            stage.limitWaits()
            stage.old.postgres.replayTakes = .seconds(200)
            stage.cluster.ask(stage.old.name, .restart(RestartRequest(timeout: .seconds(15))))
            stage.wait("PostgreSQL stops", within: .seconds(10)) { _ in !stage.old.canAcknowledge }
            stage.expectStayUntilVoterReturns(stage.old)
        },
        FaultSchedule(name: "step-down: a pause begins during a slow recovery", placings: 1) { stage in
            stage.limitWaits()
            stage.old.postgres.replayTakes = .seconds(40)
            stage.cluster.crashPostgres(stage.old)
            stage.wait(1000)
            stage.cluster.ask(stage.old.name, .patchConfiguration(["pause": true]))
            stage.wait("the leader has recovered", within: .seconds(45)) { _ in stage.old.canAcknowledge }
            stage.old.postgres.replayTakes = .zero
        },
        FaultSchedule(name: "step-down: a stall", placings: 1) { stage in
            stage.limitWaits()
            stage.cluster.sicken(stage.old, .serverFrozen)
            stage.expectStayUntilVoterReturns(stage.old)
        },
        FaultSchedule(name: "step-down: a start that hangs", placings: 1) { stage in
            stage.limitWaits()
            stage.old.postgres.startTakes = .seconds(100)
            stage.cluster.crashPostgres(stage.old)
            stage.expectStayUntilVoterReturns(stage.old)
        },
        // In the second placing, its disk is full.
        FaultSchedule(name: "step-down: starts that fail", placings: 2) { stage in
            stage.limitWaits()
            stage.old.postgres.startTakes = .seconds(12)
            stage.cluster.crashPostgres(stage.old)
            let voter = stage.loseVoter(beside: stage.old)
            stage.wait(10_000)
            if stage.placing == 1 {
                stage.cluster.deliver(stage.old, .diskMeasured([FreeSpace(path: "/data", bytes: 0, holdsWAL: true)]))
            }
            stage.old.postgres.startTakes = .milliseconds(100)
            stage.old.postgres.startFailures = 1000
            stage.cluster.crashPostgres(stage.old)
            stage.expectStay(for: 40)
            stage.cluster.startHost(voter)
            stage.waitForService(otherThan: stage.old, within: 20_000)
            stage.old.postgres.startFailures = 0
            stage.cluster.reportHost(of: stage.old)
        },
        FaultSchedule(name: "step-down: a command of the promotion hangs", members: 5, placings: 1) { stage in
            stage.limitWaits()
            for member in stage.others { member.postgres.hangingCommand = .end }
            guard let next = stage.electSuccessor() else { return }
            stage.loseVoter(beside: next)
            stage.expectStay(for: 29)
            stage.wait("it is promoted without the command", within: .seconds(25)) { _ in next.canAcknowledge }
            for member in stage.others { member.postgres.hangingCommand = nil }
        },
        FaultSchedule(name: "step-down: a new leader's standby does not come up", members: 5, placings: 1) { stage in
            stage.limitWaits()
            guard let next = stage.electSuccessor() else { return }
            next.postgres.startTakes = .seconds(60)
            stage.cluster.crashPostgres(next)
            stage.loseVoter(beside: next)
            stage.expectStay(for: 55)
            next.postgres.startTakes = .milliseconds(100)
            stage.wait("it is promoted", within: .seconds(20)) { _ in next.canAcknowledge }
        },
    ]

    private static let withoutSuccessor = [
        // The last primary is gone, and the leader has its last commits. The other member has been stopped since before them.
        FaultSchedule(name: "step-down: only a stale standby is left", mode: .off, placings: 1) { stage in
            let cluster = stage.cluster
            let stale = stage.old
            stage.limitWaits()
            guard let primary = stage.electSuccessor() else { return }
            cluster.startHost(stale)
            stage.wait("all members follow", within: .seconds(60)) { $0.isHealthy($0.all) }
            stage.wait(3000)
            stale.cannotStartGuard = true
            cluster.killHost(stale)
            cluster.startHost(stale)
            stage.wait(3000)
            cluster.killHost(primary)
            stage.wait("another member takes the leader key", within: .seconds(40)) {
                ($0.leader ?? primary.name) != primary.name
            }
            guard let next = cluster.leader.flatMap(cluster.member) else { return }
            next.postgres.startFailures = 1000
            cluster.crashPostgres(next)
            stage.expectStay(for: 60)
            next.postgres.startFailures = 0
            stale.cannotStartGuard = false
            cluster.restartAgent(stale)
        },
        FaultSchedule(name: "step-down: health_check fails", members: 2, mode: .off, placings: 1) { stage in
            stage.limitWaits()
            stage.forbidPromotions()
            stage.cluster.sicken(stage.old, .ownCheckFails)
            stage.expectStay(for: 30)
        },
        FaultSchedule(name: "step-down: the disk is nearly full", members: 2, mode: .off, placings: 1) { stage in
            stage.limitWaits()
            stage.forbidPromotions()
            stage.old.isShortOfSpace = true
            stage.cluster.reportHost(of: stage.old)
            stage.expectStay(for: 30)
        },
        FaultSchedule(name: "step-down: commits are blocked", members: 2, mode: .on, isStrict: true, placings: 1) {
            stage in
            stage.forbidPromotions()
            stage.cluster.cut(stage.others[0], from: [stage.old], oneWay: false)
            stage.expectStay(for: 60)
        },
        FaultSchedule(
            name: "step-down: a standby leader does not start", members: 2, mode: .off, isStandbyCluster: true,
            placings: 1
        ) { stage in
            stage.forbidPromotions()
            stage.old.postgres.startFailures = 1000
            stage.cluster.crashPostgres(stage.old)
            stage.expectStay(for: 30)
            stage.old.postgres.startFailures = 0
        },
    ]
}
