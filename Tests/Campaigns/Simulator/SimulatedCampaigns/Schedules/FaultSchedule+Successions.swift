import ClusterModel
import HighAvailability
import Simulation

/// Schedules in which a second fault or an unusual setting meets the change of the leader.
extension FaultSchedule {
    static let successions = [
        lateRefusal, lostCandidate, noStartTimeout, lostAfterPromotion, laggingAtShutdown, restartInBypass,
        roomForFormerLeader, lateTakeover, lostAfterModeChange, strictAfterModeChange, frozenGuardAfterPause,
        startByHandInPause, frozenGuardAtEnd, lostBeforeRestoredHistory, frozenGuardOfSuccessor,
        memberKeyGoneInPause, promotedBeforeFirstSample,
    ]

    private static let lateRefusal = FaultSchedule(
        name: "succession: the loser of the election is refused late", mode: .off, placings: 1
    ) { stage in
        var isSent = false
        stage.cluster.fault = { _, effect in
            guard case .store(_, .commit(_, let change)) = effect, change.writes.contains(.acquireLeader), !isSent
            else { return nil }
            isSent = true
            return .late(.seconds(3))
        }
        stage.lose(stage.old)
        stage.wait("a standby asks for the leader key", within: .seconds(10)) { _ in isSent }
        stage.wait("the loser follows the winner", within: .milliseconds(3100)) { $0.isHealthy(stage.others) }
    }

    private static let lostCandidate = FaultSchedule(
        name: "succession: the named candidate is lost with the leader", mode: .off, placings: 1
    ) { stage in
        stage.cluster.killHost(stage.others[0])
        stage.cluster.store.writeByHand(.putFailover(FailoverRequest(candidate: stage.others[0].name)))
        stage.lose(stage.old)
        stage.waitForService(otherThan: stage.old, within: 10_000)
    }

    private static let noStartTimeout = FaultSchedule(
        name: "succession: primary_start_timeout is 0", mode: .off, placings: 1
    ) { stage in
        stage.configure { settings, _ in settings.primaryStartTimeout = .zero }
        stage.wait(100)
        stage.lose(stage.old)
        stage.wait("a standby has the leader key", within: .seconds(10)) { $0.leader != nil }
        let first = stage.cluster.leader
        stage.wait("the first candidate is promoted", within: .seconds(3)) { $0.primary == first }
    }

    private static let lostAfterPromotion = FaultSchedule(
        name: "succession: the next leader is lost before a standby has its timeline", mode: .off, placings: 2
    ) { stage in
        let cluster = stage.cluster
        stage.lose(stage.old)
        stage.wait("a standby has the leader key", within: .seconds(10)) { $0.leader != nil }
        guard let next = cluster.leader.flatMap(cluster.member) else { return }
        cluster.cut(next, from: cluster.all, oneWay: false)
        stage.waitForService(otherThan: stage.old, within: 3000)
        stage.wait(stage.placing * 500)
        stage.lose(next)
        stage.waitForService(otherThan: next, within: 40_000)
        cluster.join(next)
        cluster.startHost(next)
        stage.wait("the member with the abandoned timeline rejoins", within: .seconds(5)) { $0.isHealthy(stage.others) }
    }

    private static let laggingAtShutdown = FaultSchedule(
        name: "succession: the only standby misses the last commits of a switchover", members: 2, mode: .off,
        placings: 1
    ) { stage in
        let cluster = stage.cluster
        let next = stage.others[0]
        cluster.ask(stage.old.name, .switchover(leader: stage.old.name, candidate: next.name, scheduledAt: nil))
        stage.wait("the shutdown begins", within: .seconds(5)) { _ in stage.old.job?.job == .stop(.fast) }
        next.postgres.isReplicationHeld = true
        cluster.clientsWrite(4096)
        stage.wait(15_000)
    }

    private static let restartInBypass = FaultSchedule(
        name: "succession: the leader is lost in a switchover, and the other agents restart", mode: .off, placings: 1
    ) { stage in
        let cluster = stage.cluster
        for standby in stage.others { standby.postgres.archive = [] }
        stage.wait(11_000)
        cluster.ask(stage.old.name, .switchover(leader: stage.old.name, candidate: nil, scheduledAt: nil))
        stage.wait("the archive is bypassed", within: .seconds(5)) { _ in
            stage.others.allSatisfy { $0.postgres.run?.bypassesArchive == true }
        }
        for standby in stage.others { cluster.killAgent(standby) }
        stage.lose(stage.old)
        for standby in stage.others { cluster.start(standby, resume: true) }
        stage.waitForService(otherThan: stage.old, within: 40_000)
    }

    private static let roomForFormerLeader = FaultSchedule(
        name: "succession: the former leader gets room for a copy only later", members: 2, mode: .off, placings: 1
    ) { stage in
        let cluster = stage.cluster
        let old = stage.old
        stage.others[0].postgres.isReplicationHeld = true
        stage.wait(100)
        stage.lose(old)
        stage.others[0].postgres.isReplicationHeld = false
        stage.waitForService(otherThan: old, within: 10_000)
        old.postgres.rewindEnd = .needsClone("it cannot be rewound")
        old.postgres.lacksRoom = true
        cluster.startHost(old)
        stage.wait("it waits for room", within: .seconds(60)) { $0.said(old.name, "clone.noRoom") }
        old.postgres.lacksRoom = false
        stage.wait("the copy is repeated", within: .seconds(130)) { $0.isHealthy($0.all) }
    }

    private static let lateTakeover = FaultSchedule(
        name: "succession: a takeover arrives after the leader has replaced that standby", mode: .on, placings: 1
    ) { stage in
        let cluster = stage.cluster
        let voter = stage.voters[0]
        var isSent = false
        cluster.fault = { member, effect in
            guard member === voter, case .store(_, .commit(_, let change)) = effect,
                change.writes.contains(.releaseLeader)
            else { return nil }
            isSent = true
            return .late(.seconds(8))
        }
        cluster.pauseHost(stage.old)
        stage.wait("the standby ends the term", within: .seconds(4)) { _ in isSent }
        cluster.cut(voter, from: cluster.all, oneWay: false)
        cluster.resumeHost(stage.old)
        stage.wait(10_000)
    }

    private static let lostAfterModeChange = FaultSchedule(
        name: "succession: the leader is lost as soon as /sync names a standby", members: 2, mode: .on, placings: 4
    ) { stage in
        stage.turnSynchronousModeOffAndOn()
        stage.loseWithLastCommits(stage.old)
    }

    private static let strictAfterModeChange = FaultSchedule(
        name: "succession: the leader is lost right after a strict mode was turned on", isStrict: true, placings: 1
    ) { stage in
        let cluster = stage.cluster
        stage.turnSynchronousModeOffAndOn()
        stage.wait("both standbys are synchronous", within: .seconds(30)) { _ in stage.voters.count == 2 }
        stage.lose(stage.old)
        stage.wait("a standby has the leader key", within: .seconds(10)) { $0.leader != nil }
        guard let next = cluster.leader.flatMap(cluster.member), let last = stage.others.first(where: { $0 !== next })
        else { return }
        cluster.cut(next, from: [last], oneWay: false)
        stage.waitForService(otherThan: stage.old, within: 3000)
        // Its checkpointer has been busy since the mode was turned on, and has not told the sessions.
        next.postgres.isWaiting = false
        if cluster.isAcknowledged(by: next), cluster.store.sync?.value.admits(last.name) == true {
            cluster.complain("\(next.name) acknowledges commits alone, but /sync allows \(last.name) to lead")
        }
    }

    private static let frozenGuardAtEnd = FaultSchedule(
        name: "succession: the guard freezes when a strict leader steps down", isStrict: true, placings: 1
    ) { stage in
        let cluster = stage.cluster
        stage.configure { settings, _ in settings.takeoverAfter = nil }
        cluster.fault = { member, effect in
            if member === stage.old, case .endTerm = effect { cluster.freezeGuard(member) }
            return nil
        }
        cluster.cut(stage.old, from: stage.others, oneWay: false)
        stage.waitForService(otherThan: stage.old, within: 50_000)
    }

    private static let frozenGuardOfSuccessor = FaultSchedule(
        name: "succession: the only successor's guard freezes before its promotion", members: 2, mode: .off,
        placings: 1
    ) { stage in
        let cluster = stage.cluster
        cluster.fault = { member, effect in
            guard case .startJob(_, .promote) = effect else { return nil }
            cluster.fault = nil
            cluster.freezeGuard(member)
            return nil
        }
        stage.lose(stage.old)
        stage.waitForService(otherThan: stage.old, within: 30_000)
    }

    private static let memberKeyGoneInPause = FaultSchedule(
        name: "pause: the lost leader's member key disappears before its leader key", mode: .off, placings: 1
    ) { stage in
        let cluster = stage.cluster
        stage.configure { settings, _ in settings.takeoverAfter = nil }
        stage.old.isSupervised = false
        cluster.killAgent(stage.old)
        cluster.crashPostgres(stage.old)
        cluster.ask(stage.others[0].name, .patchConfiguration(["pause": true]))
        cluster.store.writeByHand(.removeMember(stage.old.name))
        cluster.signalAll()
        stage.wait("the leader key has expired", within: .seconds(60)) { $0.store.leader == nil }
        stage.wait(1000)
        cluster.takeBackPause()
        stage.waitForService(otherThan: stage.old, within: 60_000)
    }

    private static let promotedBeforeFirstSample = FaultSchedule(
        name: "pause: a standby is started and promoted by hand before its first sample", mode: .off, placings: 1
    ) { stage in
        let cluster = stage.cluster
        let standby = stage.others[0]
        stage.pause()
        cluster.crashPostgres(standby)
        stage.wait(1000)
        standby.postgres.startTakes = .seconds(2)
        cluster.startByHand(standby)
        stage.wait("the agent finds the server", within: .seconds(5)) { _ in standby.machine?.world.isServerUp == true }
        standby.postgres.run?.isReady = true
        standby.postgres.promoteTakes = .zero
        cluster.promoteByHand(standby)
        stage.wait(3000)
        if standby.marker?.origin != .byHand {
            cluster.complain("\(standby.name): its promotion by hand has no marker")
        }
    }

    private static let lostBeforeRestoredHistory = FaultSchedule(
        name: "succession: the leader is lost before a standby has its restored history", members: 2, mode: .off,
        placings: 1
    ) { stage in
        let cluster = stage.cluster
        let late = stage.others[0]
        // Only the restore shall keep the standby from leading.
        stage.configure { settings, _ in settings.maximumLagOnFailover = 1 << 40 }
        late.postgres.isReplicationHeld = true
        stage.wait(3000)
        stage.requestRestore(on: stage.old, of: cluster.recovered(on: stage.old, back: 0))
        stage.wait("the standby is started for the restored history", within: .seconds(30)) {
            $0.store.view(at: .distantPast).member(late.name)?.replaysToRestore != nil
        }
        stage.wait(1000)
        stage.lose(stage.old)
        stage.wait(10_000)
    }

    private static let frozenGuardAfterPause = FaultSchedule(
        name: "pause: it ends while a guard is frozen", mode: .off, placings: 2
    ) { stage in
        let member = stage.placing == 0 ? stage.old : stage.others[0]
        stage.pause()
        stage.cluster.freezeGuard(member)
        stage.cluster.takeBackPause()
        stage.wait(2000)
        stage.cluster.thawGuard(member)
        stage.wait(5000)
        stage.cluster.judgeFences(stage.cluster.all)
    }

    private static let startByHandInPause = FaultSchedule(
        name: "pause: an operator starts the crashed primary", mode: .off, placings: 1
    ) { stage in
        stage.pause()
        stage.cluster.crashPostgres(stage.old)
        stage.wait("the leader key is released", within: .seconds(40)) { $0.store.leader == nil }
        stage.cluster.startByHand(stage.old)
        stage.wait("the primary has the leader key again", within: .seconds(20)) { $0.holdsLeaderKey(stage.old) }
    }
}

extension FaultSchedule.Stage {
    /// The leader's host is lost, and the store ends its session at once.
    func lose(_ leader: SimulatedMember) {
        let session = cluster.store.leader?.value.session
        cluster.killHost(leader)
        if let session { cluster.store.end(session) }
        cluster.signalAll()
    }

    /// The leader is lost with WAL that no standby has received.
    func loseWithLastCommits(_ leader: SimulatedMember) {
        for member in cluster.all { member.postgres.isReplicationHeld = true }
        cluster.clientsWrite(4096)
        lose(leader)
        for member in cluster.all { member.postgres.isReplicationHeld = false }
        wait(5000)
    }

    /// Returns as soon as `/sync` names a standby again. Takeovers are off, so no standby has asked for a checkpoint.
    fileprivate func turnSynchronousModeOffAndOn() {
        let mode = old.settings.synchronous.mode
        configure { settings, _ in settings.takeoverAfter = nil }
        cluster.change(synchronousMode: .off)
        wait("no server waits for standbys", within: .seconds(30)) { cluster in
            voters.isEmpty && !cluster.all.contains(where: \.postgres.isWaiting)
        }
        wait(3000)
        cluster.change(synchronousMode: mode)
        wait("a standby is synchronous", within: .seconds(30)) { _ in !voters.isEmpty }
    }

    fileprivate func pause() {
        cluster.ask(old.name, .patchConfiguration(["pause": true]))
        wait("the guards are suspended", within: .seconds(30)) { $0.all.allSatisfy(\.isUnfenced) }
    }
}
