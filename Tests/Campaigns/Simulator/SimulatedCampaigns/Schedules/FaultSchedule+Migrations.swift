import ClusterModel
import HighAvailability
import Simulation

/// Schedules in which the leader moves to another store or to another session, and something fails at the switch.
extension FaultSchedule {
    static let migrations = [
        unknownCutOver, newStoreLostAtCutOver, shorterNewLease, standbyMissesCutOver, leaderMissesCutOver, unknownMove,
        shortenedSession, shortenedAtCutOver, resumedSession,
    ]

    private static let unknownCutOver = FaultSchedule(
        name: "migration: the outcome of the cut-over is unknown", mode: .off, placings: 2
    ) { stage in
        stage.migrate(cutOver: stage.placing == 0 ? .lost : .answerLost)
        if stage.placing == 1 {
            stage.wait("the cluster moves", within: .seconds(1)) { $0.ruling == 1 }
            stage.cluster.cutOne(stage.old, 0)
        }
        stage.wait(stage.placing == 0 ? 5000 : 35_000)
    }

    private static let newStoreLostAtCutOver = FaultSchedule(
        name: "migration: the leader loses the new store during the cut-over", mode: .off, placings: 1
    ) { stage in
        stage.migrate(cutOver: .answerLost)
        // The old store still renews the lease, but does not show what has happened.
        stage.cluster.fault = { member, effect in
            guard member === stage.old, case .store(_, .read) = effect else { return nil }
            return .lost
        }
        stage.cluster.cutOne(stage.old, 1)
        stage.wait(35_000)
    }

    private static let shorterNewLease = FaultSchedule(
        name: "migration: the new store grants a shorter lease", mode: .off, placings: 1
    ) { stage in
        stage.cluster.migrate()
        stage.cluster.stores[1].longest = .seconds(10)
        stage.wait(35_000)
    }

    private static let standbyMissesCutOver = FaultSchedule(
        name: "migration: a standby's agent is frozen during the cut-over", mode: .off, placings: 1
    ) { stage in
        let cluster = stage.cluster
        let standby = stage.others[0]
        stage.migrate(cutOver: nil)
        cluster.freeze(standby)
        stage.wait(500)
        cluster.thaw(standby)
        stage.wait("all members use the new store", within: .seconds(3)) { $0.all.allSatisfy { $0.home == 1 } }
    }

    private static let leaderMissesCutOver = FaultSchedule(
        name: "migration: the leader's agent dies at the cut-over", mode: .off, placings: 1
    ) { stage in
        let cluster = stage.cluster
        stage.migrate(cutOver: .answerLost)
        stage.wait("the cluster moves", within: .seconds(1)) { $0.ruling == 1 }
        let terms = cluster.stores[0].terms.count
        cluster.killAgent(stage.old)
        cluster.start(stage.old)
        stage.wait(45_000)
        // The key of the former term has expired by now, unless it was moved to another session.
        if cluster.stores[0].terms.count > terms || cluster.stores[0].leader != nil {
            cluster.complain("a member takes the leader key in the store that the cluster has left")
        }
    }

    private static let unknownMove = FaultSchedule(
        name: "session: it is unknown which one has the leader key", mode: .off, placings: 2
    ) { stage in
        var isSent = false
        stage.cluster.fault = { member, effect in
            guard member === stage.old, case .store(_, let request) = effect else { return nil }
            if case .commit(_, let change) = request, change.writes.contains(.moveLeader), !isSent {
                isSent = true
                return .answerLost
            }
            // The leader does not find out before its term ends.
            return isSent && stage.placing == 1 ? .lost : nil
        }
        stage.cluster.change(ttl: .seconds(20))
        stage.wait("the leader moves its key", within: .seconds(30)) { _ in isSent }
        stage.wait(stage.placing == 0 ? 3000 : 25_000)
    }

    private static let shortenedSession = FaultSchedule(
        name: "session: the store shortens it, and the leader's agent freezes", mode: .off, placings: 1
    ) { stage in
        let cluster = stage.cluster
        cluster.store.model = .zooKeeper(tick: .milliseconds(500))
        cluster.limitSessions(to: .seconds(10))
        cluster.reconnect(stage.old)
        cluster.freeze(stage.old)
        stage.waitForService(otherThan: stage.old, within: 20_000)
    }

    /// The old store confirms no renewal afterwards, but the new one does.
    private static let shortenedAtCutOver = FaultSchedule(
        name: "migration: the old store shortens the session while the cut-over is delayed", mode: .off, placings: 1
    ) { stage in
        let cluster = stage.cluster
        cluster.store.model = .zooKeeper(tick: .milliseconds(500))
        stage.migrate(cutOver: .late(.seconds(25)))
        // Both stores renew the lease once.
        stage.wait(8000)
        cluster.fault = { member, effect in
            guard member === stage.old, case .store(let link, .renew) = effect else { return nil }
            return link == member.machine?.world.store.id ? .lost : nil
        }
        cluster.limitSessions(to: .seconds(20))
        cluster.reconnect(stage.old)
        stage.wait(25_000)
        cluster.fault = nil
        stage.waitForWrites(within: .seconds(60))
    }

    private static let resumedSession = FaultSchedule(
        name: "session: the leader is lost when its agent has just resumed it", mode: .off, placings: 1
    ) { stage in
        let cluster = stage.cluster
        cluster.store.model = .zooKeeper(tick: .milliseconds(500))
        cluster.killAgent(stage.old)
        cluster.start(stage.old, resume: true)
        stage.wait("the session is resumed", within: .seconds(5)) { _ in stage.old.facts[0]?.isResumed == true }
        cluster.killHost(stage.old)
        stage.waitForService(otherThan: stage.old, within: 35_000)
    }
}

extension FaultSchedule.Stage {
    /// Begins a migration, and waits until the leader has sent its cut-over.
    fileprivate func migrate(cutOver mishap: SimulatedCluster.Mishap?) {
        var isSent = false
        cluster.fault = { _, effect in
            guard case .store(_, .commit(_, let change)) = effect, cluster.isCutOver(change) else { return nil }
            isSent = true
            return mishap
        }
        cluster.migrate()
        wait("the cut-over is sent", within: .seconds(30)) { _ in isSent }
        cluster.fault = nil
    }
}
