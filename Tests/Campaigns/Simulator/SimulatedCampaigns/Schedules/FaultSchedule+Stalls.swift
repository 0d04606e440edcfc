import ClusterModel
import HighAvailability
import Simulation

extension FaultSchedule.Stage {
    fileprivate func limitStalls(to limit: Duration?) {
        configure { settings, _ in
            settings.stallTimeout = limit
            settings.ownCheckFailures = 2
        }
        wait(10)
    }

    fileprivate func expectSameLeader(for milliseconds: Int, _ why: String) {
        let term = cluster.store.leaderTerm
        if cluster.run(until: { $0.store.leaderTerm != term }, within: .milliseconds(milliseconds)) != nil {
            cluster.complain("the leader gives way although \(why)")
        }
    }
}

/// Schedules in which PostgreSQL cannot serve clients, while its agent runs.
extension FaultSchedule {
    static let stalls = [
        FaultSchedule(name: "stall: the leader is sick", placings: Sickness.allCases.count) { stage in
            stage.limitStalls(to: .seconds(3))
            stage.cluster.sicken(stage.old, Sickness.allCases[stage.placing])
            stage.expectSameLeader(for: 2900, "the limit is not reached")
            // Only every fifth round of checks has a login.
            stage.waitForWrites(within: .seconds(stage.old.sickness == .loginsFail ? 4 : 2))
            // Its processes may still be there.
            stage.wait(5000)
        },
        FaultSchedule(name: "stall: the leader's disk wakes up during the failover", placings: 16) { stage in
            stage.limitStalls(to: .seconds(3))
            stage.cluster.sicken(stage.old, .diskHangs)
            stage.wait(2950 + stage.placing * 50)
            stage.cluster.cure(stage.old)
            stage.waitForWrites(within: .seconds(3))
        },
        FaultSchedule(name: "stall: many short ones", placings: 1) { stage in
            stage.limitStalls(to: .seconds(3))
            for _ in 0..<10 {
                stage.cluster.sicken(stage.old, .diskHangs)
                stage.expectSameLeader(for: 2000, "the stall is short")
                stage.cluster.cure(stage.old)
                stage.wait(600)
            }
        },
        FaultSchedule(name: "stall: all disks hang, and the leader's recovers last", placings: 1) { stage in
            stage.limitStalls(to: .seconds(3))
            for member in stage.cluster.all { stage.cluster.sicken(member, .diskHangs) }
            stage.expectSameLeader(for: 10_000, "all disks hang")
            for member in stage.others { stage.cluster.cure(member) }
            stage.expectSameLeader(for: 2000, "the other disks have only just recovered")
            stage.cluster.cure(stage.old)
            stage.expectSameLeader(for: 5000, "its disk has recovered")
        },
        FaultSchedule(name: "stall: by default no commit is lost, until a failover is ordered", mode: .off, placings: 4)
        {
            stage in
            let sickness = [Sickness.diskHangs, .postmasterStopped, .serverFrozen, .recoveryHangs][stage.placing]
            if sickness != .postmasterStopped {
                // The standbys have all that the last check has seen, but not the commits after it.
                stage.wait(5)
                stage.old.lastChecked = (stage.cluster.now, stage.others.map(\.postgres.lsn).min() ?? .zero)
                for member in stage.others { member.postgres.isReplicationHeld = true }
                stage.wait(100)
            }
            stage.cluster.sicken(stage.old, sickness)
            stage.expectSameLeader(for: 40_000, "commits would be lost")
            stage.cluster.orderFailover(to: stage.others[0])
            stage.waitForWrites(within: .seconds(3))
        },
        FaultSchedule(name: "stall: by default a standby with all WAL takes over", mode: .off, placings: 1) { stage in
            stage.cluster.sicken(stage.old, .diskHangs)
            stage.expectSameLeader(for: 19_000, "the limit is not reached")
            stage.waitForWrites(within: .seconds(4))
        },
        FaultSchedule(name: "stall: in a pause, or with the limit 0", placings: 2) { stage in
            stage.limitStalls(to: stage.placing == 0 ? .seconds(3) : .zero)
            if stage.placing == 0 {
                stage.cluster.ask(stage.old.name, .patchConfiguration(["pause": true]))
                stage.wait("the guard is suspended", within: .seconds(30)) { _ in stage.old.isUnfenced }
            }
            stage.cluster.sicken(stage.old, .diskHangs)
            stage.expectSameLeader(for: 25_000, "it may only warn")
            stage.cluster.orderFailover(to: stage.others[0])
            stage.waitForService(otherThan: stage.old, within: 15_000)
        },
        FaultSchedule(name: "stall: an operator restarts the stalled primary", placings: 2) { stage in
            stage.cluster.sicken(stage.old, stage.placing == 0 ? .serverFrozen : .postmasterStopped)
            stage.wait(5000)
            stage.cluster.ask(stage.old.name, .restart(RestartRequest()))
            stage.waitForService(otherThan: stage.old, within: 18_000)
        },
        FaultSchedule(name: "stall: the cause follows the leadership", placings: 1) { stage in
            stage.limitStalls(to: .seconds(3))
            for limit in [3000, 6000, 12_000] {
                guard let leader = stage.cluster.leader.flatMap(stage.cluster.member) else { return }
                stage.cluster.sicken(leader, .serverFrozen)
                stage.expectSameLeader(for: limit - 100, "repeated changes must back off")
                stage.waitForService(otherThan: leader, within: 2000)
                stage.wait("all members may lead again", within: .seconds(30)) {
                    $0.store.sync?.value.standbys.count == 2
                }
                stage.wait(6000)
            }
        },
        FaultSchedule(name: "stall: the disk of the synchronous standby hangs", mode: .on, placings: 1) { stage in
            stage.cluster.sicken(stage.voters[0], .diskHangs)
            stage.waitForWrites(within: .seconds(5))
        },
        FaultSchedule(name: "stall: the disk of the only standby hangs", members: 2, mode: .on, placings: 1) { stage in
            stage.limitStalls(to: .seconds(3))
            stage.cluster.sicken(stage.others[0], .diskHangs)
            stage.waitForWrites(within: .seconds(5))
        },
        // In the second placing no other standby may lead, so none can be faster than the frozen one.
        FaultSchedule(name: "stall: the best standby is frozen when the leader is lost", mode: .off, placings: 2) {
            stage in
            let frozen = stage.others[0]
            stage.configure { settings, member in
                if member === frozen { settings.tags.values["failover_priority"] = 2 }
                if member === stage.others[1], stage.placing == 1 { settings.tags.values["nofailover"] = true }
            }
            stage.limitStalls(to: .zero)
            stage.wait(1000)
            stage.cluster.sicken(frozen, .serverFrozen)
            stage.cluster.killHost(stage.old)
            stage.cluster.run(until: { ($0.leader ?? stage.old.name) != stage.old.name }, within: .seconds(40))
            if stage.cluster.leader == frozen.name {
                stage.cluster.complain("\(frozen.name) is elected by an old sample")
            } else if stage.placing == 0, stage.cluster.leader != stage.others[1].name {
                stage.cluster.complain("no member leads although \(stage.others[1].name) could")
            }
        },
    ]
}
