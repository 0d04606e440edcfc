import ClusterModel
import HighAvailability
import Simulation

extension FaultSchedule.Stage {
    /// Makes jobs of one kind hang, causes one on the member that leads, and orders a failover to another member.
    fileprivate func orderFailover(while kind: @escaping (Job) -> Bool, after cause: () -> Void) {
        for member in cluster.all { member.hangingJobs = kind }
        cause()
        var stuck: SimulatedMember?
        wait("a job of the leader hangs", within: .seconds(60)) { cluster in
            stuck = cluster.all.first { cluster.holdsLeaderKey($0) && $0.job.map { kind($0.job) } == true }
            return stuck != nil
        }
        guard let stuck, let heir = others.first(where: { $0 !== stuck }) else { return }
        for member in cluster.all where member !== stuck {
            member.hangingJobs = nil
            cluster.cure(member)
        }
        // A primary that still works completes its job first.
        if stuck.servesNewClients { cluster.sicken(stuck, .serverFrozen) }
        wait(1000)
        cluster.orderFailover(to: heir)
        wait("\(heir.name) leads", within: .seconds(20)) { heir.canAcknowledge && $0.holdsLeaderKey(heir) }
    }

    /// Loses the leader's host, so that the first of the other members is elected.
    fileprivate func electFirst() {
        configure { settings, member in
            if member === others[0] { settings.tags.values["failover_priority"] = 2 }
        }
        wait(1000)
        cluster.killHost(old)
    }
}

/// Schedules in which an operator asks for another leader, and something else goes wrong.
extension FaultSchedule {
    static let orders = [hangingJobs, hangingStop, hangingPromotion, lostInSwitchover, emptiedInPause] + storeSetBack

    private static let hangingJobs = FaultSchedule(
        name: "order: a failover while each kind of job hangs", mode: .off, placings: 9
    ) { stage in
        let cluster = stage.cluster
        let old = stage.old
        switch stage.placing {
        case 0: stage.orderFailover(while: { if case .promote = $0 { true } else { false } }) { stage.electFirst() }
        case 1:
            stage.configure { settings, _ in settings.hasPrePromote = true }
            stage.orderFailover(while: { if case .prePromote = $0 { true } else { false } }) { stage.electFirst() }
        case 2:
            stage.orderFailover(while: { if case .start = $0 { true } else { false } }) { cluster.crashPostgres(old) }
        case 3:
            stage.orderFailover(while: { if case .restart = $0 { true } else { false } }) {
                cluster.ask(old.name, .restart(RestartRequest()))
            }
        case 4:
            stage.orderFailover(while: { if case .nameStandbys = $0 { true } else { false } }) {
                cluster.ask(old.name, .patchConfiguration(["synchronous_mode": true]))
                stage.configure { settings, _ in
                    settings.synchronous = SynchronousSettings(mode: .on, isStrict: false, count: 1)
                }
            }
        case 5:
            stage.orderFailover(while: { if case .checkRestore = $0 { true } else { false } }) {
                stage.requestRestore(on: old)
            }
        case 6: stage.orderFailover(while: { $0 == .stop(.fast) }) { stage.requestRestore(on: old) }
        case 7:
            stage.orderFailover(while: { if case .installRestore = $0 { true } else { false } }) {
                stage.requestRestore(on: old)
            }
        default:
            stage.orderFailover(while: { if case .start(.primary) = $0 { true } else { false } }) {
                stage.requestRestore(on: old)
            }
        }
    }

    private static let hangingStop = FaultSchedule(name: "order: a failover while a shutdown hangs", placings: 1) {
        stage in
        stage.old.postgres.hangsInStop = true
        stage.cluster.ask(stage.old.name, .restart(RestartRequest()))
        stage.wait(2000)
        stage.cluster.orderFailover(to: stage.others[0])
        stage.waitForService(otherThan: stage.old, within: 5000)
    }

    private static let hangingPromotion = FaultSchedule(
        name: "order: none is needed when a promotion hangs", mode: .off, placings: 1
    ) { stage in
        stage.others[0].postgres.hasFrozenReceiver = true
        stage.electFirst()
        stage.wait("the first standby is elected", within: .seconds(40)) { $0.holdsLeaderKey(stage.others[0]) }
        stage.waitForService(otherThan: stage.old, within: 25_000)
    }

    /// The second placing has a switchover that falls due without a leader.
    private static let lostInSwitchover = FaultSchedule(
        name: "order: the leader is lost while the candidate of a switchover lags", mode: .off, placings: 2
    ) { stage in
        let cluster = stage.cluster
        let laggard = stage.others[0]
        laggard.postgres.isReplicationHeld = true
        stage.wait(15_000)
        let at = stage.placing == 0 ? nil : cluster.wall + .seconds(10)
        cluster.ask(stage.old.name, .switchover(leader: stage.old.name, candidate: laggard.name, scheduledAt: at))
        stage.wait(1000)
        cluster.killHost(stage.old)
        stage.waitForService(otherThan: stage.old, within: 40_000)
        if cluster.leader == laggard.name { cluster.complain("the candidate leads although another member is ahead") }
    }

    private static let emptiedInPause = FaultSchedule(
        name: "order: the store is emptied during a pause", mode: .off, placings: 1
    ) { stage in
        stage.cluster.ask(stage.old.name, .patchConfiguration(["pause": true]))
        stage.wait("the guard is suspended", within: .seconds(30)) { _ in stage.old.isUnfenced }
        stage.cluster.emptyStore()
        if stage.cluster.run(until: { _ in !stage.old.isUnfenced }, within: .seconds(60)) != nil {
            stage.cluster.complain("the guard is resumed although nobody has ended the pause")
        }
    }

    /// The store's backup shows the lost leader, and is restored at each step of the next one's promotion.
    private static let storeSetBack = [SynchronousSettings.Mode.off, .on, .quorum].map { mode in
        FaultSchedule(
            name: "order: none is needed when the store goes back after a failover, with synchronous_mode \(mode)",
            mode: mode, placings: 16
        ) { stage in
            let cluster = stage.cluster
            let older = stage.cluster.store
            cluster.killHost(stage.old)
            stage.wait("a standby is elected", within: .seconds(40)) { stage.others.contains(where: $0.holdsLeaderKey) }
            stage.wait(stage.placing * stage.placing * 2)
            cluster.setStoreBack(to: older)
            stage.wait(5000)
            stage.waitForWrites(within: .seconds(70))
        }
    }
}
