import ClusterModel
import HighAvailability
import Simulation

extension FaultSchedule.Stage {
    /// The standbys that may lead next.
    fileprivate var listed: [SimulatedMember] { cluster.admittedMembers?.filter { $0 !== old } ?? [] }

    fileprivate func isListed(_ member: SimulatedMember) -> Bool { listed.contains { $0 === member } }

    fileprivate func isolate(_ member: SimulatedMember) {
        cluster.cutStore(member)
        cluster.cut(member, from: cluster.all, oneWay: false)
    }

    /// Writes at this very moment, and lets the client read what it may.
    fileprivate func write() {
        cluster.clientsWrite(4096)
        cluster.checkLogicalClient()
    }
}

/// Schedules in which a logical replication client could get ahead of the next leader, or wait for too long.
extension FaultSchedule {
    static let logicalClients =
        [SynchronousSettings.Mode.off, .on, .quorum].flatMap(logicalClients(in:)) + asynchronousClients
        + synchronousClients

    private static func withClient(
        _ name: String, members: Int = 3, mode: SynchronousSettings.Mode, isStrict: Bool = false, placings: Int = 1,
        play: @escaping @Sendable (Stage) -> Void
    ) -> FaultSchedule {
        FaultSchedule(
            name: "logical client, \(isStrict ? "strict" : mode == .off ? "asynchronous" : "\(mode)"): \(name)",
            members: members, mode: mode, isStrict: isStrict, hasLogicalClient: true, placings: placings, play: play)
    }

    private static func logicalClients(in mode: SynchronousSettings.Mode) -> [FaultSchedule] {
        [
            // In the second placing the leader learns only from its write that the store is unreachable.
            withClient("the leader is cut off", mode: mode, placings: 2) { stage in
                if stage.placing == 1 {
                    stage.cluster.cut(stage.old, from: stage.others, oneWay: false)
                    stage.cluster.fault = { [unowned old = stage.old] member, effect in
                        guard member === old, case .store(_, .commit) = effect else { return nil }
                        return .lost
                    }
                    stage.wait(5000)
                }
                stage.isolate(stage.old)
                stage.waitForService(otherThan: stage.old, within: 45_000)
            },
            withClient("a standby fails", mode: mode, placings: 3) { stage in
                let standby = stage.listed[0]
                switch stage.placing {
                case 0: standby.postgres.isReplicationHeld = true
                case 1: stage.cluster.killHost(standby)
                default: stage.cluster.sicken(standby, .diskHangs)
                }
                stage.cluster.judgeLogicalClientContinues(without: standby)
            },
            withClient("the leader is lost when a standby has just been listed", members: 2, mode: mode) { stage in
                let standby = stage.others[0]
                stage.cluster.killHost(standby)
                stage.cluster.judgeLogicalClientContinues(without: standby)
                stage.cluster.startHost(standby)
                stage.wait("the standby is listed again", within: .seconds(60)) { _ in stage.isListed(standby) }
                standby.postgres.isReplicationHeld = true
                stage.write()
                stage.cluster.killHost(stage.old)
                stage.waitForService(otherThan: stage.old, within: 45_000)
            },
        ]
    }

    private static let asynchronousClients = [
        withClient("the next leader is cut off at its promotion", mode: .off, play: loseNextLeader),
        withClient("only an unlisted standby is left", mode: .off) { stage in
            let cluster = stage.cluster
            let unlisted = stage.others[0]
            unlisted.postgres.isReplicationHeld = true
            cluster.judgeLogicalClientContinues(without: unlisted)
            for member in cluster.all where member !== unlisted { cluster.killHost(member) }
            stage.wait(45_000)
            unlisted.postgres.isReplicationHeld = false
            guard cluster.orderFailoverIfNoMemberMayLead() else { return cluster.complain("no order is required") }
            stage.waitForService(otherThan: stage.old, within: 15_000)
            stage.wait("the new leader is listed", within: .seconds(1)) { _ in stage.isListed(unlisted) }
        },
        withClient("the leader restarts", mode: .off, placings: 2) { stage in
            if stage.placing == 0 {
                stage.cluster.killAgent(stage.old)
                stage.cluster.start(stage.old, resume: true)
            } else {
                stage.old.postgres.startTakes = .seconds(3)
                stage.cluster.crashPostgres(stage.old)
            }
            if stage.cluster.run(until: { _ in stage.listed.count < 2 }, within: .seconds(4)) != nil {
                stage.cluster.complain("a healthy standby becomes ineligible")
            }
        },
    ]

    private static let synchronousClients = [
        withClient("one of two required standbys stands still", mode: .quorum) { stage in
            stage.configure { settings, _ in settings.synchronous.count = 2 }
            stage.wait(3000)
            stage.others[0].postgres.isReplicationHeld = true
            stage.waitForWrites(within: .seconds(5))
            stage.cluster.judgeLogicalClientContinues(without: stage.others[0])
        },
        withClient("the next leader is cut off at its promotion", mode: .quorum, isStrict: true, play: loseNextLeader),
        withClient("the only standby is lost", members: 2, mode: .on, isStrict: true) { stage in
            stage.cluster.killHost(stage.others[0])
            stage.wait(10_000)
            if stage.cluster.logicalClient?.isCovered(by: stage.others[0].postgres) != true {
                stage.cluster.complain("the logical client continues without a standby in strict mode")
            }
        },
    ]

    /// The next leader writes before it has changed `/sync`, which still lists the other members.
    @Sendable private static func loseNextLeader(_ stage: Stage) {
        stage.cluster.killHost(stage.old)
        stage.waitForService(otherThan: stage.old, within: 45_000)
        guard let next = stage.cluster.leadingPrimary else { return }
        stage.isolate(next)
        stage.write()
        stage.cluster.killHost(next)
        stage.cluster.startHost(stage.old)
        stage.waitForService(otherThan: next, within: 75_000)
    }
}
