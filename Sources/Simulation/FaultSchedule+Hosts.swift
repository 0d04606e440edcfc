import ClusterModel
import HighAvailability

extension FaultSchedule.Stage {
    /// Changes a setting on every member.
    fileprivate func configure(_ change: (inout MachineSettings, SimulatedMember) -> Void) {
        for member in cluster.all {
            var settings = member.settings
            change(&settings, member)
            member.settings = settings
            cluster.deliver(member, .settings(settings))
        }
    }

    fileprivate func stopAgent(_ member: SimulatedMember) {
        cluster.deliver(member, .stopAsked)
        wait("the agent of \(member.name) exits", within: .seconds(60)) { _ in !member.hasMachine }
    }

    /// Waits until some member has acknowledged writes for five seconds.
    fileprivate func waitForWrites(within limit: Duration) {
        var refusedAt = cluster.now
        wait("clients can write", within: limit + .seconds(5)) { cluster in
            if !cluster.all.contains(where: { $0.canAcknowledge && cluster.isAcknowledged(by: $0) }) {
                refusedAt = cluster.now
            }
            return cluster.now - refusedAt >= .seconds(5)
        }
    }
}

/// Schedules in which a disk fails, data goes back in time, or an operator is in the middle of something.
extension FaultSchedule {
    static let hosts = [
        restartInPause, hangingStateDirectory, restoredStandby, restoredLeader, nearStandbyReturns, fullStateDirectory,
        unlistedStandby, mistakenTTL,
    ]

    private static let restartInPause = FaultSchedule(
        name: "host: a standby's agent restarts in a pause while the leader's agent is down", mode: .off, placings: 2
    ) { stage in
        let cluster = stage.cluster
        cluster.ask(stage.old.name, .patchConfiguration(["pause": true]))
        stage.wait("the guard is suspended", within: .seconds(30)) { _ in stage.old.isUnfenced }
        if stage.placing == 0 { stage.stopAgent(stage.old) } else { cluster.killAgent(stage.old) }
        stage.wait("the leader key expires", within: .seconds(60)) { $0.store.leader == nil }
        cluster.restartAgent(stage.others[0])
        stage.wait(3000)
        cluster.takeBackPause()
        cluster.run(until: { $0.all.count(where: \.canAcknowledge) > 1 }, within: .seconds(70))
        if cluster.all.count(where: \.canAcknowledge) > 1 {
            cluster.complain("two members acknowledge after the pause")
        }
    }

    private static let hangingStateDirectory = FaultSchedule(
        name: "host: the leader's state_dir hangs, and its agent dies", mode: .off, placings: 2
    ) { stage in
        stage.cluster.setStateDisk(of: stage.old, .hanging)
        stage.wait(100 + stage.placing * 9000)
        stage.cluster.killAgent(stage.old)
        stage.waitForService(otherThan: stage.old, within: 40_000)
    }

    private static let restoredStandby = FaultSchedule(
        name: "host: a synchronous standby is restored from a backup, and starts first", members: 2, mode: .on,
        placings: 2
    ) { stage in
        stage.configure { settings, _ in settings.synchronous.isStrict = true }
        restore(stage.others[0], in: stage)
    }

    private static let restoredLeader = FaultSchedule(
        name: "host: the last leader is restored from a backup, and starts first", members: 2, mode: .on, placings: 2
    ) { stage in
        // Otherwise the limit for asynchronous replication keeps it from leading.
        stage.configure { settings, _ in settings.maximumLagOnFailover = 1 << 40 }
        restore(stage.old, in: stage)
    }

    /// All hosts go down, and this one returns first, with old data. It must wait for the others.
    private static func restore(_ member: SimulatedMember, in stage: Stage) {
        let cluster = stage.cluster
        guard let backup = MemberBackup(stage.placing == 0 ? .data(asStandby: true) : .host, of: member) else {
            return cluster.complain("\(member.name) has no data")
        }
        // Long enough for the leader to publish its position.
        stage.wait(25_000)
        for other in cluster.all { cluster.killHost(other) }
        cluster.restore(backup, on: member)
        cluster.startHost(member)
        stage.wait(70_000)
        if member.postgres.run?.isPrimary == true { cluster.complain("\(member.name) leads with restored data") }
    }

    private static let nearStandbyReturns = FaultSchedule(
        name: "host: a standby in the leader's zone returns while the other zone is stalled", placings: 1
    ) { stage in
        let (cluster, near, far) = (stage.cluster, stage.others[0], stage.others[1])
        stage.configure { settings, member in
            settings.tags.values["zone"] = member === far ? "west" : "east"
            settings.synchronous.count = 2
            settings.synchronous.isZoneStrict = true
        }
        stage.wait("commits wait for both standbys", within: .seconds(60)) { _ in
            stage.old.postgres.standbyNames.number == 2
        }
        stage.stopAgent(near)
        stage.wait("commits wait for one standby", within: .seconds(60)) { _ in
            stage.old.postgres.standbyNames.names.count == 1
        }
        stage.wait(3000)
        far.postgres.isReplicationHeld = true
        stage.wait(100)
        cluster.start(near)
        if cluster.run(until: { $0.isAcknowledged(by: stage.old) }, within: .seconds(30)) != nil {
            cluster.complain("\(stage.old.name) acknowledges commits that the other zone lacks")
        }
    }

    private static let fullStateDirectory = FaultSchedule(
        name: "host: the leadership moves to a standby whose state_dir is full", placings: 3
    ) { stage in
        let (cluster, candidate) = (stage.cluster, stage.others[0])
        stage.configure { settings, member in
            if member === candidate { settings.tags.values["failover_priority"] = 2 }
        }
        stage.wait(1000)
        cluster.setStateDisk(of: candidate, .full)
        switch stage.placing {
        case 0:
            cluster.ask(
                stage.old.name, .switchover(leader: stage.old.name, candidate: candidate.name, scheduledAt: nil))
        case 1: stage.stopAgent(stage.old)
        default: cluster.killHost(stage.old)
        }
        stage.waitForWrites(within: .seconds(45))
    }

    private static let unlistedStandby = FaultSchedule(
        name: "host: an operator orders a failover to a standby that the failsafe list lacks", members: 2, mode: .off,
        hasFailsafe: true, placings: 1
    ) { stage in
        let (cluster, standby) = (stage.cluster, stage.others[0])
        stage.stopAgent(standby)
        stage.wait("the leader removes the standby from the list", within: .seconds(60)) {
            $0.store.failsafe?.value[standby.name] == nil
        }
        cluster.killHost(stage.old)
        cluster.start(standby)
        stage.wait(40_000)
        if !cluster.orderFailoverIfNoMemberMayLead() { cluster.complain("a member leads that the list lacks") }
        stage.waitForWrites(within: .seconds(45))
    }

    private static let mistakenTTL = FaultSchedule(
        name: "host: ttl is far too long, and is corrected", members: 2, mode: .off, placings: 2
    ) { stage in
        let cluster = stage.cluster
        // The store grants any lifetime.
        cluster.store.longest = .seconds(400 * 86_400)
        cluster.begin(Fault(.mistakenTTL, at: .zero, lasts: .seconds(20), target: 0, choice: UInt64(stage.placing)))
        if cluster.run(until: { _ in !stage.old.canAcknowledge }, within: .seconds(60)) != nil {
            cluster.complain("\(stage.old.name) stops because ttl has changed")
        }
        // The usual lease is in effect again.
        cluster.killHost(stage.old)
        stage.waitForService(otherThan: stage.old, within: 40_000)
    }
}
