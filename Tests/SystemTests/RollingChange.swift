import ClusterHarness
import ClusterModel
import TestServers

/// Replaces the agents of a living cluster by others, member by member, as an operator would: the replicas first, then a
/// planned switchover, then the member that led. Clients write all the time.
final class RollingChange {
    private let cluster: TestCluster
    private let writers: Writers
    private let switchover: (_ from: TestCluster.Member, _ to: TestCluster.Member) throws -> Void

    init(
        _ cluster: TestCluster,
        switchover: @escaping (_ from: TestCluster.Member, _ to: TestCluster.Member) throws -> Void
    ) throws {
        self.cluster = cluster
        self.switchover = switchover
        writers = try Writers(cluster)
        try requireAllStream("at the beginning")
    }

    /// - Parameters:
    ///   - kind: what the members become, for messages.
    ///   - slots: whether the new agents stream through replication slots.
    ///   - ownSlots: the slots that their leader has besides those of the members.
    func replaceAll(_ kind: String, ownSlots: [String] = [], start: (TestCluster.Member) throws -> Void) throws {
        let leader = try cluster.leader()
        let replicas = cluster.members.filter { $0 !== leader }
        for replica in replicas { try replace(replica, kind, start) }
        try switchover(leader, replicas[0])
        try requireAllStream("after the switchover from \(leader.name) to \(replicas[0].name)")
        try writers.waitForWrite(after: clockNow(), on: replicas[0].name, within: 60)
        try replace(leader, kind, start)
        for member in cluster.members { try requireSlots(member, ofLeader: ownSlots) }
    }

    private func replace(
        _ member: TestCluster.Member, _ kind: String, _ start: (TestCluster.Member) throws -> Void
    ) throws {
        try cluster.stop(member)
        try start(member)
        try requireAllStream("after \(member.name) became \(kind)")
    }

    private func requireAllStream(_ moment: String) throws {
        let began = clockNow()
        try Self.waitUntilAllStream(cluster, moment)
        tell("\(moment) all standbys stream, \(milliseconds(clockNow() - began)) ms later")
    }

    /// Waits until one member accepts writes and all others stream. Asks PostgreSQL, because a Patroni agent that is
    /// asked again and again is too busy to run the cluster.
    static func waitUntilAllStream(_ cluster: TestCluster, _ moment: String) throws {
        try waitUntil("\(moment) all standbys stream", within: 120, every: 0.5) {
            let states = try cluster.members.map { member in
                try cluster.query(
                    member,
                    "select case when pg_is_in_recovery() then coalesce((select status from pg_stat_wal_receiver), 'alone') "
                        + "else 'primary' end")
            }
            if states.sorted() == ["primary", "streaming", "streaming"] { return true }
            throw SystemFailure(states.joined(separator: ", "))
        }
    }

    /// Each member has a slot for each other, and those that stream use theirs.
    private func requireSlots(_ member: TestCluster.Member, ofLeader ownSlots: [String]) throws {
        let others = cluster.members.filter { $0 !== member }.map(\.name)
        let leader = try cluster.leader()
        let own = member === leader ? ownSlots.map { "\($0):false" } : []
        let wanted = (own + others.map { "\($0):\(member === leader)" }).sorted().joined(separator: " ")
        try waitUntil("\(member.name) has the slots \(wanted)", within: 60, every: 0.3) {
            let found = try cluster.query(
                member,
                "select coalesce(string_agg(slot_name || ':' || active, ' ' order by slot_name), '') "
                    + "from pg_replication_slots")
            if found == wanted { return true }
            throw SystemFailure(found)
        }
    }

    /// Judges the whole run: one writer at a time, and nothing lost, because every change of leader was planned.
    func finish() throws {
        try writers.stop()
        let all = writers.acknowledgements
        try Writers.requireOneWriter(all)
        let lost = try writers.lost(all, on: try cluster.leader())
        tell("\(all.count) acknowledged, \(lost) lost")
        try check(lost == 0, "\(lost) acknowledged writes are lost")
    }
}
