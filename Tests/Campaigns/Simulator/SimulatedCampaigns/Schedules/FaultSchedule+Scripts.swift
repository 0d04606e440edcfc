import ClusterModel
import HighAvailability
import Simulation

/// Schedules in which the same step fails on several members, which then must not take turns without a break.
extension FaultSchedule {
    static let scripts = [failingPromotions, orderAfterPrePromote, failingCopies]

    /// The first placing has `pre_promote`, and in the second the promotion itself fails.
    private static let failingPromotions = FaultSchedule(
        name: "script: the promotion fails on both standbys", mode: .off, placings: 2
    ) { stage in
        let cluster = stage.cluster
        stage.configure { settings, _ in settings.hasPrePromote = stage.placing == 0 }
        for member in stage.others { member.postgres.promotionFailure = .beforeSignal }
        var attempts = 0
        cluster.fault = { _, effect in
            switch effect {
            case .startJob(_, .prePromote), .startJob(_, .promote): attempts += 1
            default: break
            }
            return nil
        }
        stage.lose(stage.old)
        stage.wait("a standby tries", within: .seconds(60)) { _ in attempts > 0 }
        stage.wait(25_000)
        cluster.fault = nil
        if attempts > 4 { cluster.complain("\(attempts) attempts to promote within one lease") }
        for member in stage.others { member.postgres.promotionFailure = nil }
        stage.waitForService(otherThan: stage.old, within: 20_000)
    }

    private static let orderAfterPrePromote = FaultSchedule(
        name: "script: an order ends the delay after pre_promote", members: 2, mode: .off, placings: 1
    ) { stage in
        let heir = stage.others[0]
        stage.configure { settings, _ in settings.hasPrePromote = true }
        heir.postgres.promotionFailure = .beforeSignal
        stage.lose(stage.old)
        stage.wait("pre_promote fails", within: .seconds(60)) { $0.said(heir.name, "race.prePromote") }
        heir.postgres.promotionFailure = nil
        stage.cluster.orderFailover(to: heir)
        stage.waitForService(otherThan: stage.old, within: 5000)
    }

    /// The simulator's check of the scripts' rate judges it.
    private static let failingCopies = FaultSchedule(
        name: "script: a replica method fails while the leader changes", mode: .off, placings: 1
    ) { stage in
        let cluster = stage.cluster
        let (other, copying) = (stage.others[0], stage.others[1])
        copying.postgres.cloneEnd = .noCopy(CopyFailure("the script exited with status 1"))
        cluster.ask(copying.name, .reinitialize(force: false, fromLeader: false))
        for round in 0..<8 {
            stage.wait(1500)
            let (from, to) = round.isMultiple(of: 2) ? (stage.old, other) : (other, stage.old)
            cluster.ask(from.name, .switchover(leader: from.name, candidate: to.name, scheduledAt: nil))
            stage.wait("\(to.name) leads", within: .seconds(20)) { $0.primary == to.name }
        }
        copying.postgres.cloneEnd = nil
    }
}
