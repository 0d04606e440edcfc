import ClusterModel
import HighAvailability
import Simulation

/// Schedules in which a member that matters is silent, and no time may pass for evidence.
extension FaultSchedule {
    static let silences = [
        formerPrimaryFirst, revertedLeader, replacedBeforeLoss, orderWithinLease, newHostBesideData, primaryOfPause,
        isolatedLeader, longDelay,
    ]

    /// With placing 1, a standby that has missed the failover answers the former primary. With placing 2, the other members answer
    /// without their records. With placing 3, that standby is the first instead, and the last leader has acknowledged commits alone.
    /// With placing 4, only the last leader is missing. With placing 5, the others first return without their disks.
    private static let formerPrimaryFirst = FaultSchedule(
        name: "silence: the store is emptied after a failover, and the former primary returns first",
        writeEvery: .milliseconds(200), placings: 6
    ) { stage in
        let cluster = stage.cluster
        cluster.killHost(stage.old)
        stage.waitForService(otherThan: stage.old, within: 60_000)
        stage.wait(5000)
        let standby = stage.others.filter { !cluster.holdsLeaderKey($0) }
        let last = stage.others.filter(cluster.holdsLeaderKey)
        standby.forEach(cluster.killHost)
        stage.wait(40_000)
        last.forEach(cluster.killHost)
        cluster.emptyStore()
        if stage.placing == 1 { for member in standby { member.grants = stage.old.grants } }
        if stage.placing == 2 { for member in stage.others { member.grants = nil } }
        let disks = stage.placing == 5 ? stage.others.map { ($0, $0.postgres, $0.grants, $0.marker) } : []
        for (member, _, _, _) in disks { (member.postgres, member.grants, member.marker) = (ModelPostgres(), nil, nil) }
        let both = [stage.old] + standby
        let first = [[stage.old], both, cluster.all, standby, both, [stage.old]][stage.placing]
        first.forEach(cluster.startHost)
        stage.wait(disks.isEmpty ? 0 : 5000)
        for (member, _, _, _) in disks { cluster.startHost(member) }
        stage.wait(200_000)
        if let leader = cluster.leader { cluster.complain("\(leader) has taken a cluster back on a guess") }
        for (member, postgres, grants, marker) in disks {
            cluster.killHost(member)
            (member.postgres, member.grants, member.marker) = (postgres, grants, marker)
        }
        cluster.all.filter(\.isHostDown).forEach(cluster.startHost)
        stage.wait(5000)
        if stage.placing == 2 { for member in last { cluster.ask(member.name, .failover(candidate: member.name)) } }
        stage.waitForService(otherThan: stage.old, within: 120_000)
    }

    /// With placing 1, the standbys start later than the leader.
    private static let revertedLeader = FaultSchedule(
        name: "silence: the store is emptied, and the last leader returns as a snapshot",
        writeEvery: .milliseconds(200),
        placings: 2
    ) { stage in
        let cluster = stage.cluster
        var snapshot = stage.old.postgres
        snapshot.crash()
        stage.wait(5000)
        cluster.all.forEach(cluster.killHost)
        cluster.emptyStore()
        stage.old.postgres = snapshot
        cluster.startHost(stage.old)
        stage.wait(stage.placing * 20_000)
        stage.others.forEach(cluster.startHost)
        stage.wait(200_000)
        if let leader = cluster.leader { return cluster.complain("\(leader) leads beside members with later WAL") }
        cluster.ask(stage.others[0].name, .failover(candidate: stage.others[0].name))
        stage.waitForService(otherThan: stage.old, within: 60_000)
    }

    private static let replacedBeforeLoss = FaultSchedule(
        name: "silence: the store is emptied after a takeover, within the old leader's lease",
        writeEvery: .milliseconds(200),
        placings: 1
    ) { stage in
        let cluster = stage.cluster
        cluster.cutStore(stage.old)
        cluster.cut(stage.old, from: stage.others, oneWay: false)
        stage.waitForService(otherThan: stage.old, within: 6000)
        stage.wait(2000)
        stage.others.forEach(cluster.killHost)
        cluster.emptyStore()
        stage.wait(2000)
        cluster.joinStore(stage.old)
        cluster.join(stage.old)
        stage.wait(100_000)
        if let leader = cluster.leader { return cluster.complain("\(leader) has taken a cluster back on a guess") }
        stage.others.forEach(cluster.startHost)
        stage.waitForService(otherThan: stage.old, within: 120_000)
    }

    /// The checks of every step find a second writer.
    private static let orderWithinLease = FaultSchedule(
        name: "silence: the store is emptied, and a failover is ordered while the leader's lease lasts", mode: .off,
        placings: 1
    ) { stage in
        let cluster = stage.cluster
        stage.configure { settings, _ in settings.takeoverAfter = nil }
        stage.wait(1000)
        cluster.cutStore(stage.old)
        cluster.cut(stage.old, from: stage.others, oneWay: false)
        cluster.emptyStore()
        stage.wait(4000)
        cluster.ask(stage.others[0].name, .failover(candidate: stage.others[0].name))
        stage.waitForService(otherThan: stage.old, within: 60_000)
    }

    private static let newHostBesideData = FaultSchedule(
        name: "silence: the store is emptied, and the leader's host returns without its disk", members: 2,
        writeEvery: .seconds(1), placings: 1
    ) { stage in
        let cluster = stage.cluster
        let survivor = stage.others[0]
        cluster.all.forEach(cluster.killHost)
        cluster.emptyStore()
        stage.old.postgres = ModelPostgres()
        stage.old.marker = nil
        // Only the member key shows that there was a cluster.
        for member in cluster.all { member.grants = nil }
        stage.wait(3000)
        cluster.startHost(survivor)
        stage.wait("it has a member key", within: .seconds(10)) { $0.store.members[survivor.name] != nil }
        cluster.startHost(stage.old)
        stage.wait(100_000)
        if cluster.store.initialize != nil { return cluster.complain("a new cluster is created beside the data") }
        cluster.ask(survivor.name, .failover(candidate: survivor.name))
        stage.waitForService(otherThan: stage.old, within: 60_000)
    }

    /// The checks of every step find a second writer. Once the primary's host refuses connections, the election goes on.
    private static let primaryOfPause = FaultSchedule(
        name: "silence: the primary of a pause is cut off, and the pause ends", mode: .off, writeEvery: .seconds(1),
        placings: 1
    ) { stage in
        let cluster = stage.cluster
        cluster.ask(stage.old.name, .patchConfiguration(["pause": true]))
        stage.wait("the guard is suspended", within: .seconds(30)) { _ in stage.old.isUnfenced }
        stage.wait(11_000)
        cluster.cutStore(stage.old)
        cluster.cut(stage.old, from: stage.others, oneWay: false)
        stage.wait(40_000)
        cluster.ask(stage.others[0].name, .patchConfiguration(["pause": .null]))
        stage.wait(200_000)
        cluster.killAgent(stage.old)
        cluster.crashPostgres(stage.old)
        cluster.join(stage.old)
        stage.waitForService(otherThan: stage.old, within: 20_000)
    }

    /// The placing moves the cut between two heartbeats.
    private static let isolatedLeader = FaultSchedule(
        name: "silence: the leader reaches nobody, and stops before a standby is promoted", placings: 8
    ) { stage in
        stage.wait(stage.placing * 45)
        stage.isolateLeader(replacedWithin: .seconds(5))
    }

    /// The placing moves the cut between two renewals of the lease.
    private static let longDelay = FaultSchedule(
        name: "silence: heartbeats are more frequent than a long delay asks for", writeEvery: .seconds(1), placings: 4
    ) { stage in
        stage.configure { settings, _ in settings.takeoverAfter = .seconds(12) }
        stage.wait(11_000 + stage.placing * 2500)
        stage.isolateLeader(replacedWithin: .seconds(20))
    }
}

extension FaultSchedule.Stage {
    fileprivate func isolateLeader(replacedWithin limit: Duration) {
        cluster.cutStore(old)
        cluster.cut(old, from: others, oneWay: false)
        wait("a standby is promoted", within: limit) { _ in others.contains { $0.postgres.run?.isPrimary == true } }
        if old.servesNewClients { cluster.complain("\(old.name) still answers beside the new primary") }
    }
}
