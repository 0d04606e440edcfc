import ClusterModel
import HighAvailability
package import Simulation

/// A fixed sequence of faults: around the takeover of a silent leader, a leader that goes on by majority, or a
/// host whose disks fail.
///
/// `ttl` is normally 30 s, and in a synchronous mode a second of silence is enough. Each placing moves the steps against each other. Clients write all the time,
/// and every promise is checked at every step. In the end everything is repaired, and the cluster must be whole again.
package struct FaultSchedule: Sendable {
    /// What a schedule works with.
    struct Stage {
        let cluster: SimulatedCluster
        /// The leader at the beginning.
        let old: SimulatedMember
        let placing: Int

        var others: [SimulatedMember] { cluster.all.filter { $0 !== old } }
        /// The standbys that `/sync` names, and the members that it does not.
        var voters: [SimulatedMember] { others.filter { isVoter($0) } }
        var bystanders: [SimulatedMember] { others.filter { !isVoter($0) } }

        private func isVoter(_ member: SimulatedMember) -> Bool {
            cluster.store.sync?.value.standbys.contains(member.name) == true
        }

        func wait(_ milliseconds: Int) {
            let end = cluster.now + .milliseconds(milliseconds)
            while cluster.violations.isEmpty, cluster.step(until: end) {}
        }

        func wait(_ what: String, within limit: Duration, until condition: (SimulatedCluster) -> Bool) {
            let took = cluster.run(until: { condition($0) || !$0.violations.isEmpty }, within: limit)
            if took == nil { cluster.complain("\(what): not within \(limit.milliseconds) ms") }
        }

        /// Stops the leader's host, and waits until the standbys have ended its term.
        func silenceLeader() {
            cluster.pauseHost(old)
            wait("the standbys end the term of the silent leader", within: .seconds(4)) { $0.store.leader == nil }
        }

        func waitForService(otherThan last: SimulatedMember, within milliseconds: Int) {
            wait("another member than \(last.name) takes writes", within: .milliseconds(milliseconds)) { cluster in
                cluster.all.contains { $0 !== last && $0.canAcknowledge && cluster.holdsLeaderKey($0) }
            }
        }
    }

    package static let all =
        takeovers + majorities + hosts + missedChanges + stalls + stepDowns + blockers + excuses + logicalClients
        + rollingRestarts
        + restores
        + archives + orders + timelines + migrations + grants + successions + crashes + longRuns + remedies + reverts
        + identities + plannedStops + silences + scripts + admissions

    package var name: String
    var members = 3
    var mode = SynchronousSettings.Mode.quorum
    var isStrict = false
    var hasFailsafe = false
    var hasMajority = false
    var hasLogicalClient = false
    var isStandbyCluster = false
    /// A third of `ttl`.
    var loopWait: Duration = .seconds(10)
    /// Nil: often enough to measure the gaps between commits.
    var writeEvery: Duration?
    /// In how many ways its steps may follow each other.
    package var placings: Int
    var play: @Sendable (Stage) -> Void

    /// Runs the schedule. Returns the broken promises, the decisions that led to them, what the checks let pass, and what
    /// the remedies have cost.
    package func run(_ placing: Int, onLine: ((String) -> Void)? = nil) -> (
        violations: [String], story: String, excuses: [Excuse: Int], costs: [Cost: Int]
    ) {
        let cluster = SimulatedCluster(members, ttl: loopWait * 3, seed: UInt64(placing + 1)) { settings, _ in
            settings.loopWait = loopWait
            settings.takeoverAfter = .seconds(1)
            settings.synchronous = SynchronousSettings(mode: mode, isStrict: isStrict, count: 1)
            settings.bootstrapConfiguration?["synchronous_mode"] = mode == .quorum ? "quorum" : .bool(mode == .on)
            // Only the list in `/sync` shall keep a lagging standby from leading.
            if hasLogicalClient { settings.maximumLagOnFailover = 1 << 40 }
            if hasFailsafe { settings.bootstrapConfiguration?["failsafe_mode"] = true }
            if hasMajority { settings.bootstrapConfiguration?["failsafe_majority"] = true }
            if isStandbyCluster {
                settings.standbyCluster = RemoteCluster(host: "remote", port: "5432")
                settings.bootstrapConfiguration?["standby_cluster"] = ["host": "remote", "port": 5432]
            }
        }
        if isStandbyCluster { cluster.addRemote() }
        defer { cluster.end() }
        if let onLine {
            cluster.onLine = { [unowned cluster] line in onLine("\(cluster.elapsed.milliseconds) ms  \(line)") }
        }
        for member in cluster.all { member.isSupervised = true }
        if hasLogicalClient { cluster.manageStandbySlots(explicitly: mode == .off) }
        cluster.startAll()
        let wanted = mode == .quorum ? members - 1 : mode == .on ? 1 : 0
        func isReady(_ cluster: SimulatedCluster) -> Bool {
            cluster.isHealthy(cluster.all) && cluster.store.sync?.value.standbys.count ?? 0 == wanted
        }
        guard cluster.run(until: isReady, within: cluster.ttl * 4) != nil, let leader = cluster.leader else {
            return (
                ["the cluster is not healthy four leases after its start"], cluster.story(), cluster.excuses,
                cluster.costs
            )
        }
        // After its first start a member grants nothing for one lease, because it cannot know what it has granted before.
        cluster.run(for: hasFailsafe || hasMajority ? cluster.ttl + .seconds(5) : .seconds(3))
        var pause = writeEvery ?? .milliseconds(hasMajority ? 100 : 10)
        func write() {
            cluster.clientsWrite(4096)
            cluster.after(pause, write)
        }
        write()
        if hasLogicalClient {
            cluster.connectLogicalClient()
            cluster.judgeSettledLogicalClient(cluster.all)
        }
        if cluster.violations.isEmpty { play(Stage(cluster: cluster, old: cluster[leader], placing: placing)) }
        if cluster.violations.isEmpty {
            cluster.heal(except: nil)
            let healed = cluster.run(
                until: { $0.isHealthy($0.all) || !$0.violations.isEmpty }, within: .seconds(120))
            if healed == nil { cluster.complain("the cluster is not whole two minutes after the repair") }
            if hasLogicalClient, cluster.violations.isEmpty { cluster.judgeSettledLogicalClient(cluster.all) }
            pause = max(pause, .seconds(1))
            cluster.judgeAftermath()
        }
        return (
            cluster.violations, cluster.violations.isEmpty ? "" : cluster.story(last: 60), cluster.excuses,
            cluster.costs
        )
    }
}
