import ClusterModel
import HighAvailability
import Simulation

extension FaultSchedule.Stage {
    /// Changes a setting on every member.
    func configure(_ change: (inout MachineSettings, SimulatedMember) -> Void) {
        for member in cluster.all {
            var settings = member.settings
            change(&settings, member)
            member.settings = settings
            cluster.deliver(member, .settings(settings))
        }
    }

    func stopAgent(_ member: SimulatedMember) {
        cluster.deliver(member, .stopAsked)
        wait("the agent of \(member.name) exits", within: .seconds(60)) { _ in !member.hasMachine }
    }

    /// Waits until some member has acknowledged writes for five seconds.
    func waitForWrites(within limit: Duration) {
        var refusedAt = cluster.now
        wait("clients can write", within: limit + .seconds(5)) { cluster in
            if !cluster.all.contains(where: { $0.servesNewClients && cluster.isAcknowledged(by: $0) }) {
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
        hangingRestart, hangingCandidate, unlistedStandby, unreachableRewindSource, shortHistory, strictLeaderIsCutOff,
        leaderLosesItsGuard, standbyGuardIsFrozen, mistakenTTL, lateCutOver, storeLostInPause, restartAfterSetBack,
        storeLostInPromotion, promotedBeforeStoreLoss, replacedInPause, everythingRestarts,
    ]

    private static let everythingRestarts = FaultSchedule(
        name: "host: everything restarts, and the leader stops last", mode: .off, placings: 3
    ) { stage in
        let cluster = stage.cluster
        cluster.stopStore()
        for member in stage.others { cluster.killHost(member) }
        stage.wait(1000)
        if stage.placing == 2 { cluster.killHost(stage.old) } else { stage.stopAgent(stage.old) }
        // The guard ends with an agent that has stopped PostgreSQL.
        cluster.killGuard(stage.old)
        cluster.startStore(electsLeader: true)
        for member in stage.others { cluster.startHost(member) }
        if stage.placing == 2 {
            cluster.startHost(stage.old)
        } else {
            cluster.start(stage.old, resume: stage.placing == 0)
        }
        stage.waitForWrites(within: .seconds(60))
        if cluster.said(stage.old.name, "rejoin.rewind") {
            cluster.complain(
                "the last commits of \(stage.old.name) are lost, although it was back before its key expired")
        }
    }

    private static let replacedInPause = FaultSchedule(
        name: "host: agents are replaced in a pause, and cannot resume their sessions", mode: .off, placings: 2
    ) { stage in
        let cluster = stage.cluster
        let standby = stage.others[0]
        cluster.ask(stage.old.name, .patchConfiguration(["pause": true]))
        stage.wait("the guard is suspended", within: .seconds(30)) { _ in stage.old.isUnfenced }
        stage.wait(1000)
        if stage.placing == 0 { cluster.promoteByHand(standby) }
        stage.wait(3000)
        for member in [standby, stage.old] {
            cluster.restartAgent(member, resume: false)
            stage.wait(2000)
        }
        cluster.takeBackPause()
        stage.waitForWrites(within: .seconds(60))
    }

    private static let promotedBeforeStoreLoss = FaultSchedule(
        name: "host: a standby is promoted by hand, the store is emptied, and its agent restarts", mode: .on,
        placings: 3
    ) { stage in
        let cluster = stage.cluster
        let promoted = stage.bystanders[0]
        cluster.ask(stage.old.name, .patchConfiguration(["pause": true]))
        stage.wait("the guard is suspended", within: .seconds(30)) { _ in stage.old.isUnfenced }
        stage.wait(11_000)
        cluster.promoteByHand(promoted)
        stage.wait(3000)
        // In the last placing, the agent still knows what `/sync` was.
        if stage.placing < 2 { cluster.killAgent(promoted) }
        for member in cluster.all where member !== promoted { cluster.killHost(member) }
        cluster.emptyStore()
        stage.wait(40_000)
        // Otherwise the cached configurations still have the pause.
        for member in cluster.all where stage.placing == 1 { member.cachedConfiguration?["pause"] = nil }
        if stage.placing < 2 { cluster.start(promoted) }
        stage.wait(1000)
        cluster.takeBackPause()
        stage.wait(100_000)
        if cluster.leader == promoted.name { cluster.complain("\(promoted.name) leads without acknowledged commits") }
        for member in cluster.all where member !== promoted { cluster.startHost(member) }
        stage.wait(20_000)
        if cluster.leader == nil { cluster.ask(stage.old.name, .failover(candidate: stage.old.name)) }
        stage.waitForWrites(within: .seconds(60))
    }

    private static let storeLostInPromotion = FaultSchedule(
        name: "host: a new leader loses the store for good during its promotion", hasFailsafe: true, placings: 2
    ) { stage in
        let cluster = stage.cluster
        let next = stage.others[0]
        // In strict mode `sync` still names the former leader during the promotion.
        if stage.placing == 1 {
            stage.configure { settings, _ in settings.synchronous.isStrict = true }
            stage.wait(5000)
        }
        cluster.ask(stage.old.name, .switchover(leader: stage.old.name, candidate: next.name, scheduledAt: nil))
        stage.wait("the promotion begins", within: .seconds(10)) { _ in next.guardian.hasPromoted }
        stage.wait(40)
        cluster.cutStore(next)
        stage.waitForWrites(within: .seconds(90))
    }

    private static let storeLostInPause = FaultSchedule(
        name: "host: the leader loses the store for good during a pause", placings: 2
    ) { stage in
        let cluster = stage.cluster
        cluster.ask(stage.old.name, .patchConfiguration(["pause": true]))
        stage.wait("the guard is suspended", within: .seconds(30)) { _ in stage.old.isUnfenced }
        cluster.cutStore(stage.old)
        stage.wait("the leader key expires", within: .seconds(60)) { $0.store.leader == nil }
        // The voters leave its stream while it is unreachable.
        if stage.placing == 1 { cluster.freeze(stage.old) }
        cluster.takeBackPause()
        stage.wait(5000)
        if stage.placing == 1 { cluster.thaw(stage.old) }
        stage.waitForWrites(within: .seconds(15))
    }

    private static let restartAfterSetBack = FaultSchedule(
        name: "host: the store goes back to an earlier leader, and all agents restart", members: 2, mode: .on,
        placings: 1
    ) { stage in
        let cluster = stage.cluster
        let second = stage.others[0]
        stage.configure { settings, _ in settings.maximumLagOnFailover = 1 << 40 }
        let backup = cluster.store
        cluster.killHost(stage.old)
        stage.waitForService(otherThan: stage.old, within: 40_000)
        stage.wait(3000)
        cluster.cut(second, from: [stage.old], oneWay: false)
        cluster.startHost(stage.old)
        stage.wait(3000)
        for member in cluster.all { cluster.killHost(member) }
        cluster.setStoreBack(to: backup)
        stage.wait(5000)
        cluster.startHost(stage.old)
        stage.wait(100_000)
        if stage.old.postgres.run?.isPrimary == true {
            cluster.complain("\(stage.old.name) leads by an outdated /sync")
        }
    }

    private static let lateCutOver = FaultSchedule(
        name: "host: the leader's agent restarts while its cut-over is delayed", mode: .off, placings: 1
    ) { stage in
        stage.cluster.cutOverTrial = (delay: .seconds(2), restartsAgent: true)
        stage.cluster.requestsOutliveConnections = true
        stage.cluster.migrate()
        stage.wait("the cut-over is sent", within: .seconds(30)) { $0.cutOverTrial == nil }
        stage.wait(5000)
        stage.waitForWrites(within: .seconds(60))
    }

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

    private static let hangingRestart = FaultSchedule(
        name: "host: the leader's PostgreSQL crashes, and its restart waits for a disk", mode: .off, placings: 2
    ) { stage in
        stage.configure { settings, _ in settings.primaryStartTimeout = .seconds(10) }
        stage.wait(100)
        stage.cluster.setStateDisk(of: stage.old, .hanging)
        stage.cluster.crashPostgres(stage.old)
        if stage.placing == 1 {
            // The guard does not confirm the end of the term.
            stage.wait(9900)
            stage.cluster.freezeGuard(stage.old)
            stage.wait(300)
            stage.cluster.thawGuard(stage.old)
        }
        stage.waitForService(otherThan: stage.old, within: 50_000)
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
        let cluster = stage.cluster
        let near = stage.others[0]
        let far = stage.others[1]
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
        let cluster = stage.cluster
        let candidate = stage.others[0]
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

    private static let hangingCandidate = FaultSchedule(
        name: "host: the only standby's disk hangs, and the leader reboots", members: 2, mode: .on, placings: 1
    ) { stage in
        let cluster = stage.cluster
        cluster.setStateDisk(of: stage.others[0], .hanging)
        cluster.killHost(stage.old)
        stage.wait("the standby takes the key", within: .seconds(40)) { $0.leader == stage.others[0].name }
        cluster.startHost(stage.old)
        stage.waitForWrites(within: .seconds(30))
    }

    private static let unlistedStandby = FaultSchedule(
        name: "host: an operator orders a failover to a standby that the failsafe list lacks", members: 2, mode: .off,
        hasFailsafe: true, placings: 1
    ) { stage in
        let cluster = stage.cluster
        let standby = stage.others[0]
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

    private static let unreachableRewindSource = FaultSchedule(
        name: "host: a former primary can neither be rewound nor reach the leader, and that leader is lost", members: 2,
        mode: .off, placings: 1
    ) { stage in
        let cluster = stage.cluster
        let second = stage.others[0]
        cluster.killHost(stage.old)
        stage.waitForService(otherThan: stage.old, within: 40_000)
        stage.old.postgres.rewindEnd = .failed("it failed")
        cluster.startHost(stage.old)
        // No rewind begins without the history of the leader's server.
        stage.wait("it begins to rewind", within: .seconds(30)) { $0.said(stage.old.name, "rejoin.rewind") }
        cluster.cut(second, from: [stage.old], oneWay: false)
        stage.wait("it gives up rewinding", within: .seconds(30)) { $0.said(stage.old.name, "rejoin.giveUpRewind") }
        cluster.killHost(second)
        stage.wait(35_000)
        cluster.orderFailoverIfNoMemberMayLead()
        stage.waitForWrites(within: .seconds(30))
    }

    private static let shortHistory = FaultSchedule(
        name: "host: a diverged standby returns after max_timelines_history has removed its timeline", members: 4,
        mode: .off, placings: 1
    ) { stage in
        let cluster = stage.cluster
        let ahead = stage.others[0]
        let behind = stage.others[1...]
        stage.configure { settings, _ in settings.maxTimelinesHistory = 1 }
        for member in behind { member.postgres.isReplicationHeld = true }
        stage.wait(100)
        for member in [stage.old, ahead] { cluster.killHost(member) }
        for member in behind { member.postgres.isReplicationHeld = false }
        stage.waitForService(otherThan: stage.old, within: 40_000)
        stage.wait(3000)
        guard let second = cluster.leader.flatMap(cluster.member) else { return }
        stage.stopAgent(second)
        stage.waitForService(otherThan: second, within: 40_000)
        stage.wait(3000)
    }

    private static let strictLeaderIsCutOff = FaultSchedule(
        name: "host: a strict leader is cut off from its standbys", placings: 4
    ) { stage in
        stage.configure { settings, member in
            settings.takeoverAfter = nil
            if stage.placing % 2 == 0 {
                settings.synchronous = SynchronousSettings(mode: .quorum, isStrict: true, count: 2)
            } else {
                settings.tags.values["zone"] = .string(member.name)
                settings.synchronous.isZoneStrict = true
            }
        }
        stage.wait(5000)
        for standby in stage.others { stage.cluster.cut(standby, from: [stage.old], oneWay: stage.placing >= 2) }
        stage.waitForWrites(within: stage.cluster.ttl + .seconds(20))
    }

    private static let leaderLosesItsGuard = FaultSchedule(
        name: "host: the leader's guard dies, and no other can be started", mode: .off, placings: 1
    ) { stage in
        stage.old.cannotStartGuard = true
        stage.cluster.killGuard(stage.old)
        stage.waitForService(otherThan: stage.old, within: 40_000)
        stage.old.cannotStartGuard = false
        stage.cluster.restartAgent(stage.old)
    }

    private static let standbyGuardIsFrozen = FaultSchedule(
        name: "host: the best standby's guard is frozen, and the leader is lost", mode: .off, placings: 1
    ) { stage in
        let best = stage.others[0]
        stage.configure { settings, member in if member === best { settings.tags.values["failover_priority"] = 2 } }
        stage.wait(1000)
        stage.cluster.freezeGuard(best)
        stage.cluster.killHost(stage.old)
        stage.waitForWrites(within: .seconds(60))
    }

    private static let mistakenTTL = FaultSchedule(
        name: "host: ttl is far too long, and is corrected", members: 2, mode: .off, hasFailsafe: true, placings: 2
    ) { stage in
        let cluster = stage.cluster
        // How long a member waits that has lost its record must not grow with the mistake.
        let standby = stage.others[0]
        cluster.killAgent(standby)
        standby.grants = nil
        cluster.start(standby, resume: true)
        stage.wait(5000)
        if stage.placing == 1 {
            // A leader would end that wait, because it drops a member from its list while that changes sessions.
            cluster.killHost(stage.old)
            cluster.begin(Fault(.mistakenTTL, at: .zero, lasts: .seconds(10), target: 0))
            return stage.waitForService(otherThan: stage.old, within: 40_000)
        }
        // The members answer a request for grants before the store has moved the key.
        cluster.storeDelay = .milliseconds(20)
        cluster.begin(Fault(.mistakenTTL, at: .zero, lasts: .seconds(20), target: 0))
        if cluster.run(until: { _ in !stage.old.canAcknowledge }, within: .seconds(60)) != nil {
            cluster.complain("\(stage.old.name) stops because ttl has changed")
        }
        // The usual lease is in effect again.
        cluster.killHost(stage.old)
        stage.waitForService(otherThan: stage.old, within: 40_000)
    }
}
