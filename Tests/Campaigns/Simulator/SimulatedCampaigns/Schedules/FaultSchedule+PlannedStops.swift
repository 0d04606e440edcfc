import ClusterModel
import HighAvailability
import Simulation

/// Schedules in which agents are stopped and started on purpose while clients write. No acknowledged commit may be lost.
extension FaultSchedule {
    static let plannedStops = [
        wholeCluster(.off, "asynchronous"), wholeCluster(.on, "synchronous"), wholeCluster(.quorum, "quorum"),
        leaderBehindSlowLink, resumedSnapshot, standbyJustBack,
    ]

    /// The placing selects the order of the stops, that of the starts, and whether the last leader's server starts slowly.
    private static func wholeCluster(_ mode: SynchronousSettings.Mode, _ name: String) -> FaultSchedule {
        FaultSchedule(
            name: "planned stop: the whole cluster, in \(name) mode", mode: mode, writeEvery: .milliseconds(100),
            placings: 18
        ) { stage in
            let cluster = stage.cluster
            let orders = [[stage.others, [stage.old]], [cluster.all], [[stage.old], stage.others]]
            for group in orders[stage.placing % 3] {
                for member in group { cluster.deliver(member, .stopAsked) }
                stage.wait("the agents exit", within: .seconds(60)) { _ in !group.contains(where: \.hasMachine) }
                stage.wait(500)
            }
            guard let last = cluster.store.terms.last.flatMap({ cluster.member($0.name) }) else { return }
            let others = cluster.all.filter { $0 !== last }
            let usual = last.postgres.startTakes
            if stage.placing >= 9 { last.postgres.startTakes = .seconds(20) }
            // With asynchronous replication, the last leader may be late only by a moment.
            let delay = [0, 200, mode == .off ? 5000 : 60_000][stage.placing / 3 % 3]
            for member in delay == 0 ? [last] + others : others { cluster.start(member, resume: true) }
            stage.wait(delay)
            if delay > 0 { cluster.start(last, resume: true) }
            stage.wait("a member takes writes", within: .seconds(90)) { $0.primary != nil }
            last.postgres.startTakes = usual
            stage.judgeNoLoss()
        }
    }

    private static let standbyJustBack = FaultSchedule(
        name: "planned stop: the leader, while its only standby returns", members: 2, placings: 2
    ) { stage in
        let standby = stage.others[0]
        stage.stopAgent(standby)
        stage.wait("the standby leaves /sync", within: .seconds(30)) { _ in stage.voters.isEmpty }
        standby.postgres.startTakes = .seconds(stage.placing)
        stage.cluster.start(standby)
        stage.wait("the leader hears of it", within: .seconds(30)) { _ in
            [.starting, .running].contains(stage.old.machine?.world.peers[standby.name]?.state)
        }
        stage.stopAgent(stage.old)
        stage.waitForService(otherThan: stage.old, within: 10_000)
    }

    /// With placing 1, the leader has unlogged tables, and so starts directly.
    private static let leaderBehindSlowLink = FaultSchedule(
        name: "planned stop: the leader, whose standbys lack its last WAL", mode: .off, writeEvery: .milliseconds(100),
        placings: 2
    ) { stage in
        let cluster = stage.cluster
        stage.old.hasUnloggedTables = stage.placing == 1
        for member in stage.others { member.postgres.isReplicationHeld = true }
        stage.wait(1000)
        stage.stopAgent(stage.old)
        stage.wait(10_000)
        cluster.start(stage.old, resume: true)
        stage.wait("a member takes writes", within: .seconds(60)) { $0.primary != nil }
        stage.judgeNoLoss()
    }

    /// The stopped data may be a snapshot, and the timeline may have been continued from it before.
    private static let resumedSnapshot = FaultSchedule(
        name: "planned stop: the leader without the store, whose next agent resumes the session", mode: .off,
        writeEvery: .milliseconds(100), placings: 1
    ) { stage in
        let cluster = stage.cluster
        let timeline = stage.old.postgres.branch.timeline
        stage.others.forEach(stage.stopAgent)
        cluster.stopStore()
        stage.stopAgent(stage.old)
        cluster.startStore(electsLeader: true)
        for member in cluster.all { cluster.start(member, resume: true) }
        stage.wait("a member takes writes", within: .seconds(90)) { $0.primary != nil }
        stage.judgeNoLoss()
        if cluster.primary.map({ cluster[$0].postgres.branch.timeline }) == timeline {
            cluster.complain("the timeline is continued without a check")
        }
    }
}

extension FaultSchedule.Stage {
    fileprivate func judgeNoLoss() {
        let lost = cluster.clients.lostBytes
        if lost > 0 { cluster.complain("a planned stop and start has lost \(lost) acknowledged bytes") }
    }
}
