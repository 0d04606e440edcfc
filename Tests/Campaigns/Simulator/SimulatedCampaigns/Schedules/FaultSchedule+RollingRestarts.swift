import ClusterModel
import HighAvailability
import Simulation

/// Rolling restarts with a switchover, undisturbed and with faults.
extension FaultSchedule {
    static let rollingRestarts = [
        undisturbed("in asynchronous mode", mode: .off),
        undisturbed("in synchronous mode", mode: .on),
        undisturbed("in strict synchronous mode", mode: .on, isStrict: true),
        undisturbed("in strict quorum mode", mode: .quorum, isStrict: true),
        undisturbed("of two members", members: 2, mode: .on),
        FaultSchedule(name: "rolling restart: the leader's agent is killed", mode: .on, placings: 6) { stage in
            stage.requestRollingRestart()
            stage.wait(20 + stage.placing * 300)
            let leader = stage.cluster.leader.flatMap(stage.cluster.member) ?? stage.old
            stage.cluster.killAgent(leader)
            stage.cluster.restartLater(leader)
            stage.waitForRollingRestart()
            // A switchover that was interrupted stops it.
            if stage.record?.state == .stopped { stage.requestRollingRestart() }
            stage.waitForRollingRestart(toBe: .done)
        },
        FaultSchedule(name: "rolling restart: a standby does not start, and is repaired", mode: .on, placings: 1) {
            stage in
            let first = stage.others[0]
            let second = stage.others[1]
            let leaders = stage.old.postgres.run?.started
            second.hasBadSettings = true
            stage.requestRollingRestart()
            stage.waitForRollingRestart(toBe: .stopped)
            stage.require(stage.record?.reason?.hasPrefix("\(second.name) could not start") == true, "it says why")
            stage.wait(5000)
            stage.require(stage.old.postgres.run?.started == leaders, "the leader is left alone")
            second.hasBadSettings = false
            stage.cluster.ask(second.name, .restart(RestartRequest()))
            stage.wait(5000)
            let restarted = first.postgres.run?.started
            stage.requestRollingRestart()
            stage.waitForRollingRestart(toBe: .done)
            stage.require(stage.record?.finished.map(\.kind) == [.switchover], "only the switchover was left")
            stage.require(first.postgres.run?.started == restarted, "no standby restarts twice")
        },
        FaultSchedule(name: "rolling restart: the leader is lost before the scheduled time", placings: 1) { stage in
            stage.requestRollingRestart(after: .seconds(50))
            stage.cluster.killHost(stage.old)
            stage.waitForService(otherThan: stage.old, within: 40_000)
            stage.cluster.heal(except: nil)
            stage.wait(10_000)
            stage.require(stage.record?.state == .waiting, "it does not begin early")
            stage.waitForRollingRestart(toBe: .done)
            stage.require(stage.record?.finished.count == 3, "the next leader carries it out")
        },
    ]

    private static func undisturbed(
        _ name: String, members: Int = 3, mode: SynchronousSettings.Mode, isStrict: Bool = false
    ) -> FaultSchedule {
        FaultSchedule(name: "rolling restart \(name)", members: members, mode: mode, isStrict: isStrict, placings: 2) {
            stage in
            let cluster = stage.cluster
            let servers = cluster.all.map { $0.postgres.run?.started }
            let terms = cluster.store.terms.count
            stage.requestRollingRestart()
            stage.wait("the switchover begins", within: .seconds(60)) { cluster in
                let down = stage.others.filter { $0.postgres.run == nil }
                let awaited = stage.old.postgres.standbyNames.folded.map(StandbyLogin.memberName)
                stage.require(down.count <= 1, "one standby restarts at a time")
                stage.require(
                    !down.contains { awaited.contains($0.name) }, "no commit waits for a standby that is down")
                stage.require(mode == .off || members == 2 || !awaited.isEmpty, "commits stay synchronous")
                return stage.record?.current?.kind == .switchover
            }
            stage.waitForRollingRestart(toBe: .done)
            stage.require(cluster.isHealthy(cluster.all), "the cluster is healthy at the end")
            stage.require(zip(cluster.all, servers).allSatisfy { $0.postgres.run?.started != $1 }, "all have restarted")
            stage.requestRollingRestart()
            stage.waitForRollingRestart(toBe: .done)
            stage.require(stage.record?.finished.isEmpty == true, "nothing is left for a second request")
            stage.require(cluster.store.terms.count == terms + 1, "the leader changes once")
        }
    }
}

extension FaultSchedule.Stage {
    fileprivate var record: RollingRestartRecord? { cluster.store.rollingRestart?.value }

    fileprivate func require(_ condition: Bool, _ promise: String) {
        if !condition { cluster.complain("rolling restart: not true: \(promise) (\(record?.reason ?? "no reason"))") }
    }

    fileprivate func requestRollingRestart(after delay: Duration? = nil) {
        // The member that is asked has to know of the last change.
        wait(500)
        var request = RollingRestartRecord.Request()
        request.scheduledAt = delay.map { cluster.wall + $0 }
        let id = cluster.ask(others[placing % others.count].name, .rollingRestart(request))
        wait("the request is accepted", within: .seconds(10)) { $0.answer(id)?.code == .accepted }
    }

    fileprivate func waitForRollingRestart(toBe state: RollingRestartRecord.State? = nil) {
        wait("the rolling restart ends", within: .seconds(120)) { _ in record?.isActive == false }
        if let state { require(record?.state == state, "it is \(state.rawValue)") }
    }
}
