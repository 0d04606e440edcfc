import ClusterModel
import HighAvailability
import Simulation

/// Schedules in which the leader loses the store in failsafe mode, and its only standby does not.
extension FaultSchedule {
    static let grants = [
        grant("the leader key expires, and the standby is cut off") { stage in
            stage.cluster.cutStore(stage.old)
            stage.wait("the leader key expires", within: .seconds(35)) { $0.store.leader == nil }
            stage.cluster.cut(stage.old, from: stage.others, oneWay: false)
            if stage.cluster.run(until: { $0.store.leader != nil }, within: .seconds(10)) != nil {
                stage.cluster.complain("the standby takes the leader key although its grant is valid")
            }
        },
        grant("the leader reads the answer late") { stage in
            var isAsked = false
            stage.cluster.fault = { _, effect in
                if case .requestGrants = effect { isAsked = true }
                return nil
            }
            stage.cluster.cutStore(stage.old)
            stage.wait("the leader key expires", within: .seconds(35)) { $0.store.leader == nil }
            isAsked = false
            stage.wait("the leader asks again", within: .seconds(30)) { _ in isAsked }
            stage.cluster.freeze(stage.old)
            stage.wait(800)
            stage.cluster.cut(stage.old, from: stage.others, oneWay: false)
            stage.cluster.thaw(stage.old)
            stage.wait(40_000)
        },
        grant("the standby loses its record, and is cut off") { stage in
            let cluster = stage.cluster
            let standby = stage.others[0]
            cluster.cutStore(stage.old)
            stage.wait("the leader key expires", within: .seconds(35)) { $0.store.leader == nil }
            cluster.killAgent(standby)
            standby.grants = nil
            cluster.cut(standby, from: [stage.old], oneWay: false)
            cluster.start(standby, resume: true)
            stage.wait(40_000)
        },
        grant("the standby forgets it while the leader key is still there") { stage in
            let cluster = stage.cluster
            let standby = stage.others[0]
            cluster.cutStore(stage.old)
            stage.wait("the standby grants", within: .seconds(30)) { _ in standby.grants?.holder == stage.old.name }
            stage.wait(Int(cluster.ttl.milliseconds) / 3)
            cluster.killAgent(standby)
            standby.grants = nil
            cluster.cut(standby, from: [stage.old], oneWay: false)
            cluster.start(standby, resume: true)
            stage.wait(60_000)
        },
        grant("a standby that was not asked returns, and is cut off") { stage in
            let cluster = stage.cluster
            let standby = stage.others[0]
            stage.stopAgent(standby)
            stage.wait("the leader removes the standby from the list", within: .seconds(60)) {
                $0.store.failsafe?.value[standby.name] == nil
            }
            stage.wait(1000)
            cluster.cutStore(stage.old)
            cluster.cut(standby, from: [stage.old], oneWay: false)
            cluster.start(standby)
            stage.wait(45_000)
        },
        grant("the store returns with much shorter sessions") { stage in
            stage.shortenSessionsInOutage()
            stage.wait("failsafe mode ends", within: .seconds(90)) { $0.said(stage.old.name, "failsafe.end") }
            if stage.cluster.said(stage.old.name, "lease.deadline") {
                stage.cluster.complain("the primary was stopped")
            }
        },
        grant("the leader is cut off after a shorter grant") { stage in
            let standby = stage.others[0]
            stage.shortenSessionsInOutage()
            stage.wait("the standby gives a shorter grant", within: .seconds(60)) { cluster in
                standby.grants.map { $0.lasts < cluster.ttl } ?? false
            }
            stage.wait(500)
            stage.cluster.cutStore(stage.old)
            stage.cluster.cut(stage.old, from: stage.others, oneWay: false)
            stage.wait(40_000)
        },
    ]

    private static func grant(_ name: String, play: @escaping @Sendable (Stage) -> Void) -> FaultSchedule {
        FaultSchedule(name: "grant: " + name, members: 2, mode: .off, hasFailsafe: true, placings: 1) { stage in
            // Its lag shall not keep the standby from leading.
            stage.configure { settings, _ in settings.maximumLagOnFailover = 1 << 40 }
            play(stage)
        }
    }
}

extension FaultSchedule.Stage {
    /// The store is down until failsafe mode begins, and then allows sessions of a tenth of `ttl`.
    fileprivate func shortenSessionsInOutage() {
        cluster.store.model = .zooKeeper(tick: .milliseconds(500))
        cluster.stopStore()
        wait("failsafe mode begins", within: cluster.ttl) { $0.said(old.name, "failsafe.active") }
        cluster.limitSessions(to: cluster.ttl / 10)
        cluster.startStore(electsLeader: true)
        wait("the leader's session is shorter", within: .seconds(1)) { $0.said(old.name, "store.lifetime") }
    }
}
