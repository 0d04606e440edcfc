import ClusterModel
import HighAvailability
import Simulation

/// Schedules in which the standbys miss a change, and the store then loses it.
extension FaultSchedule {
    static let missedChanges = [missedPause, undonePause, missedChangeOfSync, missedFailover]

    /// The other agents wait for one lease, because they know that the store has lost data. The former primary does not know.
    /// With placing 1, its successor returns last, and the standby's control file does not show the new timeline. With
    /// placing 2, that standby's agent stops meanwhile.
    private static let missedFailover = FaultSchedule(
        name: "host: the store is emptied after a failover, and the former primary returns without its records",
        placings: 3
    ) { stage in
        let cluster = stage.cluster
        cluster.killHost(stage.old)
        stage.waitForService(otherThan: stage.old, within: 60_000)
        stage.wait(2000)
        let late = stage.others.filter { stage.placing > 0 && cluster.holdsLeaderKey($0) }
        stage.others.forEach(cluster.killHost)
        cluster.emptyStore()
        stage.old.grants = nil
        // As release 0.5.0 has left them. Otherwise the former primary would wait for the last leader in any case.
        for member in stage.others { member.grants?.cluster = nil }
        let early = stage.others.filter { member in !late.contains { $0 === member } }
        early.forEach(cluster.startHost)
        stage.wait(5000)
        cluster.startHost(stage.old)
        stage.wait(5000)
        if stage.placing == 2 { early.forEach(cluster.killAgent) }
        stage.wait(55_000)
        if stage.placing == 2 { early.forEach { cluster.start($0) } }
        late.forEach(cluster.startHost)
        stage.waitForService(otherThan: stage.old, within: 120_000)
    }

    /// With placing 1, a standby's agent restarts as well. With placing 2, the standbys have not heard the leader report the pause.
    private static let missedPause = FaultSchedule(
        name: "host: the standbys miss a pause, the leader's agent stops, and the store is emptied", mode: .off,
        placings: 3
    ) { stage in
        let cluster = stage.cluster
        stage.others.forEach(cluster.freeze)
        cluster.ask(stage.old.name, .patchConfiguration(["pause": true]))
        stage.wait("the guard is suspended", within: .seconds(30)) { _ in stage.old.isUnfenced }
        stage.stopAgent(stage.old)
        stage.wait(100)
        cluster.emptyStore()
        for member in stage.others where stage.placing == 2 {
            member.inbox.removeAll { if case .peer = $0 { true } else { false } }
        }
        stage.others.forEach(cluster.thaw)
        if stage.placing == 1 { cluster.restartAgent(stage.others[0]) }
        cluster.run(until: { $0.all.count(where: \.canAcknowledge) > 1 }, within: .seconds(90))
        if cluster.all.count(where: \.canAcknowledge) > 1 {
            cluster.complain("two members acknowledge after the pause")
        }
        cluster.crashPostgres(stage.old)
        cluster.ask(stage.others[0].name, .failover(candidate: stage.others[0].name))
        stage.waitForService(otherThan: stage.old, within: 60_000)
    }

    /// The store has the same term, so nothing shows that it has gone back.
    private static let undonePause = FaultSchedule(
        name: "host: the standbys hear of a pause only from the leader, and the store goes back", mode: .off,
        placings: 1
    ) { stage in
        let cluster = stage.cluster
        let backup = cluster.store
        stage.others.forEach(cluster.freeze)
        cluster.ask(stage.old.name, .patchConfiguration(["pause": true]))
        stage.wait("the guard is suspended", within: .seconds(30)) { _ in stage.old.isUnfenced }
        stage.wait(100)
        stage.stopAgent(stage.old)
        cluster.setStoreBack(to: backup)
        stage.others.forEach(cluster.thaw)
        cluster.run(until: { $0.all.count(where: \.canAcknowledge) > 1 }, within: .seconds(90))
        if cluster.all.count(where: \.canAcknowledge) > 1 {
            cluster.complain("two members acknowledge after the pause")
        }
    }

    private static let missedChangeOfSync = FaultSchedule(
        name: "host: the standbys miss a change of sync, the store is emptied, and the leader returns slowly",
        mode: .on,
        placings: 1
    ) { stage in
        let cluster = stage.cluster
        stage.others.forEach(cluster.cutStore)
        cluster.cut(stage.old, from: stage.others, oneWay: false)
        stage.wait("sync names no standby", within: .seconds(90)) { $0.store.sync?.value.standbys.isEmpty == true }
        stage.wait(2000)
        cluster.killHost(stage.old)
        cluster.emptyStore()
        stage.others.forEach(cluster.joinStore)
        cluster.join(stage.old)
        stage.wait(3000)
        stage.old.postgres.startTakes = .seconds(10)
        cluster.startHost(stage.old)
        stage.waitForWrites(within: .seconds(120))
    }
}
