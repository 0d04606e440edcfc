import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// A planned stop and start of the whole cluster, while clients write, loses no commit and no permanent slot.
@Suite(.serialized) struct ColdStartTests {
    @Test(.timeLimit(.minutes(30)))
    func `with asynchronous replication, the last leader starts with the others and without its records`() async throws
    {
        try await Self.stopAndStart(mode: "false") { cluster, last in
            for member in cluster.members where member !== last { try cluster.stop(member) }
        } start: { cluster, last in
            unlink("\(last.dataDirectory).matriarch/complete_slots")
            for member in cluster.members where member !== last { try cluster.start(member) }
            // The standby could have been elected by now.
            for member in cluster.members where member !== last { try Self.waitUntilAnswers(member, cluster) }
            try cluster.start(last)
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `in the default mode, all stop at once, and the last leader starts last`() async throws {
        try await Self.stopAndStart(mode: "null") { cluster, _ in
            try check(cluster.configuration()["synchronous_mode"] == "quorum", "the new cluster has no mode")
            for member in cluster.members { member.agent?.send(SIGTERM) }
        } start: { cluster, last in
            for member in cluster.members where member !== last { try cluster.start(member) }
            for member in cluster.members where member !== last { try Self.waitUntilAnswers(member, cluster) }
            try cluster.start(last)
        }
    }

    private static func waitUntilAnswers(_ member: TestCluster.Member, _ cluster: TestCluster) throws {
        try waitUntil("\(member.name) answers", within: 60) { try cluster.query(member, "select 1") == "1" }
    }

    /// The members that `stop` leaves running are stopped after one more commit.
    private static func stopAndStart(
        mode: String, stop: @escaping @Sendable (TestCluster, TestCluster.Member) throws -> Void,
        start: @escaping @Sendable (TestCluster, TestCluster.Member) throws -> Void
    ) async throws {
        var plan = ClusterPlan(.embedded, ttl: 30)
        plan.members = 2
        plan.synchronousMode = mode
        plan.dynamicLines = [
            "      parameters:", "        wal_level: logical", "    slots:",
            "      feed: {type: logical, database: postgres, plugin: test_decoding}",
        ]
        try await TestCluster.with(plan) { cluster in
            let last = try cluster.leader()
            try waitUntil("the leader has the slot", within: 60) {
                try cluster.query(
                    last, "select confirmed_flush_lsn > '0/0' from pg_replication_slots where slot_name = 'feed'")
                    == "t"
            }
            let writers = try Writers(cluster)
            _ = try cluster.query(last, "select pg_logical_emit_message(true, 'unread', '')")
            try stop(cluster, last)
            if mode == "false" { _ = try cluster.query(last, "create table after_the_standby ()") }
            for member in cluster.members { try cluster.stop(member) }
            try writers.stop()

            try start(cluster, last)
            try cluster.waitUntilHealthy()
            let leader = try cluster.leader()
            try check(writers.lost(writers.acknowledgements, on: leader) == 0, "acknowledged writes are lost")
            if mode == "false" { _ = try cluster.query(leader, "table after_the_standby") }
            let unread = try cluster.query(
                leader,
                "select count(*) from pg_logical_slot_peek_changes('feed', null, null) where data like '%unread%'")
            try check(unread == "1", "the slot has lost the change that no client had read")
        }
    }
}
