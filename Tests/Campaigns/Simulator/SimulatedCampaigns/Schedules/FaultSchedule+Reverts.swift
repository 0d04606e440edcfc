import ClusterModel
import HighAvailability
import Simulation

/// What goes back to a snapshot, and in which circumstances. Each bit of the placing changes one of them.
private struct Revert {
    static let count = 64

    var members: Bool
    var store: Bool
    var archive: Bool
    /// The snapshot is taken, and the abandoned history ends, without a clean stop.
    var isCrash: Bool
    var hasUnloggedTables: Bool
    /// The abandoned history has a switchover.
    var changesLeader: Bool

    init(placing: Int) {
        members = placing & 1 == 0
        store = placing & 2 == 0
        archive = placing & 4 != 0
        isCrash = placing & 8 != 0
        hasUnloggedTables = placing & 16 == 0
        changesLeader = placing & 32 != 0
    }
}

extension FaultSchedule.Stage {
    private static let segmentSize: UInt64 = 1 << 20

    /// Takes a snapshot, lets the cluster go on, and reverts it. All hosts are down afterwards.
    fileprivate func goBack(_ revert: Revert, hosts: [SimulatedMember]) {
        cluster.onLine?("\(revert)")
        cluster.hasCheckpoints = true
        cluster.beginArchiveRecovery(segmentSize: Self.segmentSize, every: .seconds(2))
        for node in cluster.all { node.hasUnloggedTables = revert.hasUnloggedTables }
        write(segments: 2)
        stopHosts(crashing: revert.isCrash)
        let backups = hosts.map { MemberBackup(.host, of: $0) }
        let (store, archive, clients, makers) = (
            cluster.store, cluster.archivedHistory, cluster.clients, cluster.makers
        )

        startHosts(cluster.all)
        awaitHealth()
        write(segments: 2)
        if revert.changesLeader, let leader = cluster.leader {
            cluster.ask(leader, .switchover(leader: leader, candidate: nil, scheduledAt: nil))
            wait(5000)
            write(segments: 2)
        }
        stopHosts(crashing: revert.isCrash)

        if revert.members {
            for case (let node, let backup?) in zip(hosts, backups) { cluster.restore(backup, on: node) }
        }
        if revert.store {
            cluster.stopStore()
            cluster.exchangeStore { $0.setBack(to: store, at: cluster.now) }
        }
        if revert.archive { cluster.archivedHistory = archive }
        // Nothing in the cluster knows of the later commits and promotions any more.
        if revert.members, revert.store {
            cluster.clients = clients
            cluster.makers = makers
        }
    }

    /// Then waits until the WAL is archived and its position is published.
    fileprivate func write(segments: UInt64) {
        cluster.clientsWrite(segments * Self.segmentSize)
        wait(12_000)
    }

    private func stopHosts(crashing: Bool) {
        let standbysFirst =
            cluster.all.filter { !cluster.holdsLeaderKey($0) } + cluster.all.filter(cluster.holdsLeaderKey)
        for node in standbysFirst {
            if !crashing { stopAgent(node) }
            cluster.killHost(node)
        }
        wait(1000)
    }

    fileprivate func startHosts(_ hosts: [SimulatedMember]) {
        for node in hosts {
            cluster.startHost(node)
            wait(cluster.random.below(1500))
        }
    }

    /// A standby that can reach the leader is compared with it before its start. Otherwise it runs until it can.
    fileprivate func returnStandbys(reachingLeader: Bool) {
        if !reachingLeader { cluster.cut(old, from: others, oneWay: false) }
        startHosts(others)
        wait(reachingLeader ? 1000 : 5000)
        for node in others
        where reachingLeader && node.postgres.run != nil && node.postgres.isForked(from: old.postgres) {
            cluster.complain("back in time: \(node.name) is started with the abandoned rows")
        }
        cluster.join(old)
    }

    private func awaitHealth() {
        wait("the cluster is whole again", within: .seconds(120)) { $0.isHealthy($0.all) }
    }

    /// Gives the cluster time to elect a leader, which then writes past the end of the abandoned WAL.
    fileprivate func settleAndJudgeRows() {
        cluster.run(until: { $0.primary != nil || !$0.violations.isEmpty }, within: .seconds(120))
        write(segments: 6)
        cluster.run(until: { $0.isHealthy($0.all) || !$0.violations.isEmpty }, within: .seconds(60))
        if cluster.violations.isEmpty { cluster.judgeRows() }
    }
}

/// Schedules in which hosts, the store and the archive go back to a snapshot.
extension FaultSchedule {
    static let reverts = [revert(.off, "asynchronous"), revert(.quorum, "quorum"), standbysMissTheRevert]

    private static func revert(_ mode: SynchronousSettings.Mode, _ name: String) -> FaultSchedule {
        FaultSchedule(
            name: "back in time: members, store and archive, in \(name) mode", mode: mode, writeEvery: .seconds(1),
            placings: Revert.count
        ) { stage in
            stage.goBack(Revert(placing: stage.placing), hosts: stage.cluster.all)
            stage.startHosts(stage.cluster.all)
            stage.settleAndJudgeRows()
            if stage.cluster.orderFailoverIfNoMemberMayLead() { stage.settleAndJudgeRows() }
        }
    }

    /// Nothing tells the leader that its timeline was continued. In odd placings, it is lost after the standbys have returned.
    private static let standbysMissTheRevert = FaultSchedule(
        name: "back in time: the standbys return with the abandoned WAL", mode: .off, writeEvery: .seconds(1),
        placings: 8
    ) { stage in
        let cluster = stage.cluster
        var revert = Revert(placing: 0)
        revert.archive = true
        revert.hasUnloggedTables = stage.placing & 2 == 0
        stage.configure { settings, _ in settings.maximumLagOnFailover = 1 << 40 }
        stage.goBack(revert, hosts: [stage.old])
        stage.startHosts([stage.old])
        stage.wait("the reverted member leads", within: .seconds(120)) { $0.primary != nil }
        stage.write(segments: 6)
        // In odd placings they notice the fork, and get no new copy yet.
        for node in stage.others where stage.placing & 1 != 0 { node.postgres.cloneEnd = .failed("made to fail") }
        stage.returnStandbys(reachingLeader: stage.placing & 4 != 0)
        if stage.placing & 1 != 0 {
            stage.wait(20_000)
            let forked = stage.others.filter { $0.postgres.isForked(from: stage.old.postgres) }
            cluster.killHost(stage.old)
            for node in stage.others { cluster.restartAgent(node) }
            stage.wait(60_000)
            if let node = forked.first(where: cluster.holdsLeaderKey) {
                cluster.complain("back in time: \(node.name) is elected with the abandoned rows")
            }
            for node in stage.others { node.postgres.cloneEnd = nil }
            stage.startHosts([stage.old])
        }
        stage.settleAndJudgeRows()
    }
}
