import ClusterModel
import HighAvailability
import Simulation

extension FaultSchedule.Stage {
    private var record: RestoreRecord? { cluster.store.promotions?.value.restore }

    /// Restores to a moment ago, and returns when the cut-over has been requested.
    func requestRestore(on node: SimulatedMember, of data: ModelPostgres? = nil) {
        wait(200)
        cluster.restoreInPlace(data ?? cluster.recovered(on: node, back: 40_000), on: node)
        waitFor(.requested)
    }

    fileprivate func waitFor(_ state: RestoreRecord.State, within seconds: Int = 5) {
        wait("the restore is \(state.rawValue)", within: .seconds(seconds)) { _ in record?.state == state }
    }

    /// The members with the old history stop at once, and all stream again.
    fileprivate func expectQuickEnd() {
        waitFor(.committed)
        let term = cluster.store.leaderTerm
        wait("the standbys stop serving the old history", within: .milliseconds(500)) { cluster in
            !cluster.all.contains { cluster.lacksRestore($0) && $0.postgres.run != nil }
        }
        wait("the cluster is healthy", within: .seconds(30)) { $0.isHealthy($0.all) }
        if cluster.store.leaderTerm != term { cluster.complain("the cut-over has caused a failover") }
    }

    /// One of several faults, after one of the member's decisions, for less or more than a lease.
    fileprivate func disturb(_ node: SimulatedMember, steps: Int, _ kinds: [FaultKind]) {
        let step = placing % steps
        let kind = kinds[(placing / steps * 2 + placing % steps) % kinds.count]
        let first = cluster.lines.count
        cluster.run(until: { $0.lines[first...].count { $0.node == node.name } >= step }, within: .seconds(3))
        let lasts: Duration = placing % 3 == 0 ? .seconds(40) : .seconds(2)
        cluster.begin(Fault(kind, at: .zero, lasts: lasts, target: node.index, choice: UInt64(1 + placing % 5)))
        wait(Int(lasts.milliseconds) + 2000)
    }

    /// The sealed data disappears after it was checked.
    fileprivate func loseRecoveredData(on node: SimulatedMember) {
        requestRestore(on: node)
        waitFor(.committed)
        node.restorePlace.sealed = nil
    }
}

/// Schedules about the cut-over of an in-place restore.
extension FaultSchedule {
    private static let disturbances: [FaultKind] = [.killAgent, .killHost, .storeOutage, .cutHost]

    static let restores =
        [SynchronousSettings.Mode.off, .on, .quorum].map(restoreAndUndo) + [
            FaultSchedule(name: "restore: a fault at each step on a standby", mode: .on, placings: 26 * 2) { stage in
                let node = stage.bystanders[0]
                stage.requestRestore(on: node)
                stage.disturb(node, steps: 26, disturbances)
            },
            FaultSchedule(name: "restore: a fault at each step on the leader", mode: .off, placings: 14 * 2) { stage in
                stage.requestRestore(on: stage.old)
                stage.disturb(stage.old, steps: 14, disturbances)
            },
            FaultSchedule(name: "restore: the store is lost in failsafe mode", hasFailsafe: true, placings: 14) {
                stage in
                stage.requestRestore(on: stage.old)
                stage.disturb(stage.old, steps: 14, [.storeOutage])
            },
            lostCommitAnswer, slowStart, noRoom, behind, lostMember, lateCancel, overtaken,
        ]

    /// On the leader, and on a standby that is not synchronous if there is one.
    private static func restoreAndUndo(_ mode: SynchronousSettings.Mode) -> FaultSchedule {
        FaultSchedule(name: "restore: and undo, with synchronous_mode \(mode)", mode: mode, placings: 2) { stage in
            let node = stage.placing == 0 ? stage.old : stage.bystanders.first ?? stage.others[0]
            stage.requestRestore(on: node)
            stage.expectQuickEnd()
            guard let former = stage.cluster.formerData(on: node) else { return }
            stage.wait(3000)
            stage.requestRestore(on: node, of: former)
            stage.expectQuickEnd()
            if stage.cluster.all.contains(where: { $0.postgres.end(ofBranch: former.branch.number) != former.lsn }) {
                stage.cluster.complain("a member lacks the former data after the undo")
            }
        }
    }

    /// The leader goes on by grants, and cannot know whether the store has committed the cut-over.
    private static let lostCommitAnswer = FaultSchedule(
        name: "restore: the store is lost with its answer", hasFailsafe: true, placings: 2
    ) { stage in
        let node = stage.old
        stage.cluster.fault = { _, effect in
            guard case .store(_, .commit(_, let change)) = effect, change.writes.count > 3 else { return nil }
            return .answerLost
        }
        stage.requestRestore(on: node)
        stage.waitFor(.committed)
        stage.cluster.stopStore()
        if stage.placing == 1 { stage.cluster.restartAgent(node) }
        stage.wait(50_000)
    }

    private static let slowStart = FaultSchedule(name: "restore: the restored data starts slowly", placings: 1) {
        stage in
        stage.old.postgres.startTakes = .seconds(15)
        stage.requestRestore(on: stage.old)
        stage.expectQuickEnd()
    }

    /// The restoring host could be lost at any moment, so one of the standbys must have data throughout.
    private static let noRoom = FaultSchedule(
        name: "restore: no standby has room for a second copy", mode: .off, placings: 2
    ) { stage in
        for member in stage.others { member.postgres.lacksRoom = true }
        stage.requestRestore(on: stage.old)
        stage.waitFor(.committed)
        if stage.placing == 1 {
            // A standby that is lost without its data does not free the other one to remove its own.
            stage.wait("a standby removes its data", within: .seconds(30)) { _ in
                stage.others.contains { $0.postgres.identifier == nil }
            }
            for member in stage.others where member.postgres.identifier == nil {
                stage.cluster.begin(Fault(.killHost, at: .zero, lasts: .seconds(90), target: member.index, choice: 1))
            }
        }
        var isUnprotected = false
        stage.wait("all standbys have a new copy", within: .seconds(200)) { cluster in
            if stage.others.allSatisfy({ $0.postgres.identifier == nil }) { isUnprotected = true }
            return cluster.isHealthy(cluster.all) && !cluster.all.contains(where: cluster.lacksRestore)
        }
        if isUnprotected { stage.cluster.complain("all standbys are without data at the same time") }
    }

    private static let behind = FaultSchedule(
        name: "restore: a standby has not reached the target", mode: .off, placings: 1
    ) { stage in
        let late = stage.others[0]
        late.postgres.isReplicationHeld = true
        stage.wait(3000)
        stage.requestRestore(on: stage.old, of: stage.cluster.recovered(on: stage.old, back: 0))
        stage.wait("the standby is started for the restored history", within: .seconds(30)) {
            $0.store.view(at: .distantPast).member(late.name)?.replaysToRestore != nil
        }
        late.postgres.isReplicationHeld = false
        stage.wait("the cluster is healthy", within: .seconds(30)) { $0.isHealthy($0.all) && !$0.lacksRestore(late) }
        if stage.cluster.said(late.name, "rejoin.clone") {
            stage.cluster.complain("a standby behind the target loses its data")
        }
    }

    /// No other member leads until an operator goes back to the old history.
    private static let lostMember = FaultSchedule(
        name: "restore: the restored data is lost after the commit point", mode: .off, placings: 3
    ) { stage in
        let heir = stage.others[0]
        // Only the restore keeps these standbys from leading: they have nothing beyond its target.
        for member in stage.others where stage.placing == 2 { member.postgres.isReplicationHeld = true }
        stage.loseRecoveredData(on: stage.old)
        if stage.placing > 0 { stage.cluster.killHost(stage.old) }
        stage.wait(45_000)
        stage.cluster.ask(heir.name, .failover(candidate: heir.name))
        stage.waitForService(otherThan: stage.old, within: 15_000)
    }

    /// ZooKeeper does not notify the leader of the cancellation.
    private static let lateCancel = FaultSchedule(name: "restore: cancelled during the stop", mode: .off, placings: 1) {
        stage in
        stage.cluster.store.model = .zooKeeper(tick: .seconds(2))
        stage.old.postgres.stopTakes = .milliseconds(300)
        stage.requestRestore(on: stage.old)
        stage.wait("the leader stops", within: .seconds(1)) { $0.said(stage.old.name, "restore.stop") }
        let id = stage.cluster.store.promotions?.value.restore?.id ?? ""
        stage.cluster.ask(stage.others[0].name, .restore(.cancel(id)))
        stage.waitFor(.cancelled)
        stage.waitForWrites(within: .seconds(2))
    }

    private static let overtaken = FaultSchedule(name: "restore: a switchover after the reservation", placings: 1) {
        stage in
        let node = stage.old
        stage.cluster.restoreInPlace(stage.cluster.recovered(on: node, back: 0), on: node, sealTakes: .seconds(10))
        stage.wait(1000)
        stage.cluster.ask(node.name, .switchover(leader: node.name, candidate: nil, scheduledAt: nil))
        stage.wait(20_000)
        if stage.cluster.restoredBranch != nil { stage.cluster.complain("a stale restore is committed") }
    }
}
