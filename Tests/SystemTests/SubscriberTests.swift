import ClusterHarness
import Glibc
import TestServers
import Testing

/// A PostgreSQL subscriber with a permanent slot and with a slot of its own. `Tests/run.sh` leaves this suite out before
/// PostgreSQL 17.
@Suite(.serialized) struct SubscriberTests {
    /// Asynchronous mode is added if `MATRIARCH_ROUNDS` is greater than 1.
    private static let modes =
        (SystemEnvironment.variable("MATRIARCH_ROUNDS").flatMap { Int($0) } ?? 1) > 1
        ? ["quorum", "false"] : ["quorum"]

    @Test(
        "A subscriber has the leader's rows after a switchover, failures of a standby and a cut",
        .timeLimit(.minutes(30)), arguments: modes)
    func follows(mode: String) async throws {
        let plan = Subscriber.plan(
            .etcd, ttl: ClusterPlan.usualTTL, synchronousMode: mode, manages: mode == "false" ? true : nil)
        try await TestCluster.with(plan) { cluster in
            let subscriber = try Subscriber(cluster)
            defer { subscriber.stop() }
            let locks = try cluster.query(try cluster.leader(), "show max_locks_per_transaction")
            #expect(locks == (PostgresServer.majorVersion < 19 ? "64" : "128"))
            _ = try subscriber.changeLeader(try Self.waitUntilProtected(subscriber), by: .switchover)

            var leader = try Self.waitUntilProtected(subscriber)
            var standby = try #require(cluster.members.first { $0 !== leader })
            let frozen = try cluster.everything(standby)
            for pid in frozen { kill(pid, SIGSTOP) }
            var delay = try subscriber.waitUntilCurrent(with: leader, within: 60)
            tell("synchronous_mode \(mode): a frozen standby delayed the subscriber by \(Int(delay * 1000)) ms")
            for pid in frozen { kill(pid, SIGCONT) }

            leader = try Self.waitUntilProtected(subscriber)
            standby = try #require(cluster.members.last { $0 !== leader })
            let began = clockNow()
            try subscriber.lose(standby)
            try subscriber.waitUntilCurrent(with: leader, within: 60)
            delay = clockNow() - began
            tell("synchronous_mode \(mode): a lost standby delayed the subscriber by \(Int(delay * 1000)) ms")
            try subscriber.repair(standby)

            let cut = try subscriber.changeLeader(try Self.waitUntilProtected(subscriber), by: .cut)
            try check(cut.wasLeftWithOldLeader, "the cut did not leave the subscriber with a primary that writes")
            let difference = try subscriber.compare(with: cut.new, within: 60)
            try check(difference.isEmpty, "the subscriber has \(difference.summary)")
            try subscriber.repair(cut.old)
            try cluster.waitUntilHealthy()
            try subscriber.audit()
        }
    }

    /// Waits until the leader's `synchronized_standby_slots` lists exactly the other members, and returns the leader.
    private static func waitUntilProtected(_ subscriber: Subscriber) throws -> TestCluster.Member {
        let cluster = subscriber.cluster
        let leader = try subscriber.waitUntilReady()
        let wanted = cluster.members.filter { $0 !== leader }.map(\.name).joined(separator: ",")
        try waitUntil("synchronized_standby_slots of \(leader.name) is \(wanted)", within: 60, every: 0.2) {
            let value = try cluster.query(leader, "show synchronized_standby_slots")
            try check(value == wanted, "it is '\(value)'")
            return true
        }
        return leader
    }
}
