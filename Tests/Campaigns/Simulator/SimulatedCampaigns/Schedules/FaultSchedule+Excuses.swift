import ClusterModel
import HighAvailability
import Simulation

/// Sequences that reach a check's excuse, which random runs rarely do. Faults are planted behind each of them.
extension FaultSchedule {
    static let excuses = [
        FaultSchedule(name: "a replaced leader starts PostgreSQL again before it learns of the end", placings: 2) {
            stage in
            stage.replaceIsolatedLeader(crashesFirst: stage.placing == 1)
            stage.wait(1000)
        },
        FaultSchedule(name: "a replaced leader starts PostgreSQL again, and then its agent dies", placings: 1) {
            stage in
            stage.replaceIsolatedLeader(crashesFirst: false)
            stage.old.isSupervised = false
            stage.cluster.killAgent(stage.old)
            stage.wait("its guard stops it", within: .seconds(35)) { _ in !stage.old.canAcknowledge }
        },
        FaultSchedule(name: "the store is emptied while the leader's lease has time left", mode: .off, placings: 1) {
            stage in
            stage.cluster.emptyStore()
            stage.wait("the leader stops", within: .seconds(35)) { _ in !stage.old.canAcknowledge }
        },
        FaultSchedule(
            name: "synchronous_mode is turned off and on, and the leader is lost with its synchronous standby",
            mode: .on,
            placings: 1
        ) { stage in
            let cluster = stage.cluster
            cluster.change(synchronousMode: .off)
            stage.wait("no standby is synchronous", within: .seconds(30)) { _ in stage.voters.isEmpty }
            cluster.change(synchronousMode: .on)
            stage.wait("a standby is synchronous", within: .seconds(30)) { _ in !stage.voters.isEmpty }
            for member in stage.bystanders { member.postgres.isReplicationHeld = true }
            stage.wait(30)
            for member in stage.voters + [stage.old] { cluster.killHost(member) }
            stage.wait(45_000)
        },
        FaultSchedule(
            name: "a late request for a grant reaches a member that is taking the leader key", members: 2, mode: .off,
            hasFailsafe: true, placings: 1
        ) { stage in
            let cluster = stage.cluster
            let old = stage.old
            let other = stage.others[0]
            let request = GrantRequest(
                name: old.name, apiURL: old.apiURL, lasts: cluster.ttl, fence: cluster.store.leaderTerm)
            cluster.fault = { _, effect in
                guard case .store(_, .commit(_, let change)) = effect, change.writes.contains(.acquireLeader) else {
                    return nil
                }
                return .late(.seconds(1))
            }
            cluster.killAgent(old)
            stage.wait("the standby asks for the leader key", within: .seconds(45)) { _ in other.witness.claim != nil }
            cluster.requestGrants(
                old, EffectID(0), [PeerAddress(name: other.name, apiURL: other.apiURL)], request, .seconds(1))
            stage.waitForService(otherThan: old, within: 5000)
        },
        FaultSchedule(
            name: "the only member that is left has a name that /failsafe does not list", members: 2, mode: .off,
            hasFailsafe: true, placings: 1
        ) { stage in
            let cluster = stage.cluster
            let other = stage.others[0]
            cluster.killHost(stage.old)
            cluster.rename(other, resume: false)
            stage.wait("it reports that it is not listed", within: .seconds(40)) { _ in
                other.witness.hasReportedUnlisted
            }
            guard cluster.turnFailsafeOffIfUnlisted([other]) else { return cluster.complain("it is listed") }
            stage.wait("it leads once failsafe mode is off", within: .seconds(40)) { $0.isHealthy([other]) }
        },
    ]
}

extension FaultSchedule.Stage {
    /// Cuts the leader off. Its standbys end its term, and its agent restarts PostgreSQL after a crash.
    ///
    /// - Parameter crashesFirst: whether PostgreSQL is down at the moment at which the term ends.
    fileprivate func replaceIsolatedLeader(crashesFirst: Bool) {
        cluster.cut(old, from: others, oneWay: false)
        cluster.cutStore(old)
        // Otherwise it would stop by itself before a standby is promoted.
        configure { settings, member in if member === old { settings.takeoverAfter = .seconds(25) } }
        if crashesFirst {
            old.postgres.startFailures = 3
            cluster.crashPostgres(old)
        }
        waitForService(otherThan: old, within: 4000)
        cluster.crashPostgres(old)
        wait("the old leader starts PostgreSQL again", within: .seconds(10)) { _ in old.canAcknowledge }
    }
}
