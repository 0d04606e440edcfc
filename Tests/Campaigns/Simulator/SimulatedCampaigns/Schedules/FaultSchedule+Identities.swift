import ClusterModel
import HighAvailability
import Simulation

/// Reused addresses, renames while no primary runs, and members that join an election that has begun.
extension FaultSchedule {
    static let identities = [
        FaultSchedule(name: "a member returns after another one got its address", mode: .off, placings: 2) { stage in
            let cluster = stage.cluster
            let (moved, other) = (stage.others[stage.placing % 2], stage.others[1 - stage.placing % 2])
            for member in stage.others { cluster.killAgent(member) }
            cluster.giveAddress(of: moved, to: other)
            cluster.start(other, resume: true)
            stage.wait(1000)
            cluster.start(moved)
            stage.wait("it replaces its old key", within: .seconds(5)) {
                $0.store.members[moved.name]?.value.apiURL == moved.apiURL
            }
        },
        FaultSchedule(name: "a standby gets the address of the primary of a pause", mode: .off, placings: 2) { stage in
            let cluster = stage.cluster
            let other = stage.others[0]
            stage.pauseWithoutLeadersAgent()
            cluster.killAgent(other)
            cluster.giveAddress(of: stage.old, to: other)
            // With a new name, it looks like the former leader after a rename.
            if stage.placing % 2 == 0 { cluster.changeName(of: other) }
            cluster.start(other, resume: true)
            stage.wait(2000)
            cluster.takeBackPause()
            stage.waitForOperator()
            cluster.crashPostgres(stage.old)
            // The standby's former name stays a member that does not respond.
            if stage.placing % 2 == 0 { cluster.ask(other.name, .failover(candidate: other.name)) }
            stage.waitForService(otherThan: stage.old, within: 45_000)
        },
        FaultSchedule(name: "the leader of a pause is renamed while no primary runs", mode: .off, placings: 3) {
            stage in
            let cluster = stage.cluster
            let absent = stage.placing % 3 == 0 ? nil : stage.others[0]
            if let absent { cluster.killHost(absent) }
            stage.pauseWithoutLeadersAgent()
            cluster.crashPostgres(stage.old)
            cluster.changeName(of: stage.old)
            cluster.start(stage.old)
            stage.wait(2000)
            cluster.takeBackPause()
            if let absent {
                stage.waitForOperator()
                if stage.placing % 3 == 1 {
                    cluster.startHost(absent)
                } else {
                    cluster.ask(stage.old.name, .failover(candidate: stage.old.name))
                }
            }
            stage.wait("a member leads once the doubt has ended", within: .seconds(20)) { $0.primary != nil }
        },
        FaultSchedule(
            name: "the member with the last commit joins during the election", members: 2, mode: .off,
            hasFailsafe: true, placings: 4
        ) { stage in
            let cluster = stage.cluster
            let behind = stage.others[0]
            // The key `failsafe` stays, so members with new names wait for one lease after they have begun the election.
            cluster.store.setConfiguration("failsafe_mode", false)
            cluster.signalAll()
            stage.wait(2000)
            cluster.killHost(behind)
            stage.wait(200)
            cluster.killHost(stage.old)
            stage.wait("the keys expire", within: .seconds(70)) { $0.store.leader == nil && $0.store.members.isEmpty }
            for member in cluster.all { cluster.changeName(of: member) }
            cluster.startHost(behind)
            stage.wait(1500 + stage.placing % 4 * 800)
            // The model answers a new connection like a question. After a reconnect, the member only reports by itself.
            cluster.cut(stage.old, from: [behind], oneWay: false)
            cluster.startHost(stage.old)
            stage.wait(15_000)
            cluster.join(stage.old)
            stage.wait("a member leads", within: .seconds(60)) { $0.leader != nil }
            if cluster.leader == behind.name { cluster.complain("\(behind.name) leads without the last commit") }
        },
    ]
}

extension FaultSchedule.Stage {
    /// Pauses the cluster, and ends the leader's agent. Its key expires, and its PostgreSQL goes on.
    fileprivate func pauseWithoutLeadersAgent() {
        cluster.store.setConfiguration("pause", true)
        cluster.signalAll()
        wait(2000)
        cluster.killAgent(old)
        wait("the leader key expires", within: .seconds(70)) { $0.store.leader == nil }
    }

    /// For three leases no member may lead, and the log must say why.
    fileprivate func waitForOperator() {
        wait(90_000)
        if let leader = cluster.leader { return cluster.complain("\(leader) leads although a rename leaves doubt") }
        if cluster.violations.isEmpty, !cluster.all.contains(where: \.reportsDoubt) {
            cluster.complain("no member says why the election waits")
        }
    }
}
