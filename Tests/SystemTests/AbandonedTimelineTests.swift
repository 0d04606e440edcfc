import ClusterHarness
import Glibc
import TestServers
import Testing

/// A new leader is lost at once, and a standby has the history file of its timeline, but none of its WAL.
@Suite(.serialized) struct AbandonedTimelineTests {
    private static func plan(members: Int) -> ClusterPlan {
        var plan = ClusterPlan(.embedded, ttl: 10)
        plan.members = members
        plan.dynamicLines = ["    maximum_lag_on_failover: 1000000000"]
        return plan
    }

    /// Lets `successor` lead on timeline 2 with rows that the other standbys lack, and kills it. Their agents stay frozen.
    ///
    /// - Parameter informed: the standby that gets the history file, as it would from the archive or at the start of a stream.
    private static func abandonTimeline(
        _ cluster: TestCluster, of successor: TestCluster.Member, informed: TestCluster.Member,
        without stopped: TestCluster.Member? = nil, inLaterSegment: Bool = false
    ) throws {
        let old = try cluster.leader()
        let standbys = cluster.members.filter { $0 !== old && $0 !== successor && $0 !== stopped }
        _ = try cluster.query(old, "create table accounts as select 1 as number")
        for member in standbys {
            try cluster.waitUntilReplayed(from: old, by: member)
            kill(try cluster.pid(member, .agent), SIGSTOP)
            let sender = "select pid from pg_stat_replication where application_name = '\(member.name)'"
            kill(try #require(pid_t(try cluster.query(old, sender))), SIGSTOP)
        }
        if inLaterSegment { _ = try cluster.query(old, "select pg_switch_wal()") }
        for statement in ["insert into accounts select generate_series(2, 5000)", "checkpoint"] {
            _ = try cluster.query(old, statement)
        }
        try cluster.waitUntilReplayed(from: old, by: successor)
        try cluster.killAll(old)
        try waitUntil("\(successor.name) is promoted", within: 120, every: 0.2) {
            (try? cluster.query(successor, "select pg_is_in_recovery()")) == "f"
        }
        try cluster.killAll(successor)
        let file = "/pg_wal/00000002.history"
        try writePrivate(
            try readFile(successor.dataDirectory + file), to: informed.dataDirectory + file,
            account: cluster.environment.account)
        try waitUntil("\(informed.name) has chosen timeline 2", within: 60, every: 0.2) {
            try readFile(informed.dataDirectory + ".matriarch/postgres.log").contains("new target timeline is 2")
        }
    }

    private static func promote(_ member: TestCluster.Member, _ cluster: TestCluster) throws {
        kill(try cluster.pid(member, .agent), SIGCONT)
        try waitUntil("\(member.name) accepts a write", within: 120, every: 0.2) {
            (try? cluster.query(member, "create table later ()")) != nil
        }
    }

    private static func requireLeadersRows(on member: TestCluster.Member, _ cluster: TestCluster) throws {
        try waitUntil("\(member.name) follows the leader", within: 180, every: 0.2) {
            (try? cluster.query(member, "select count(*) from later")) == "0"
        }
        #expect(try cluster.query(member, "select count(*) from accounts") == "1")
    }

    /// PostgreSQL writes a history in which timeline 1 ends where the lost leader left it. pg_rewind believes that.
    @Test(.timeLimit(.minutes(30)))
    func `the former leaders keep no rows that a standby lacked at its promotion`() async throws {
        try await TestCluster.with(Self.plan(members: 3)) { cluster in
            let old = try cluster.leader()
            let others = cluster.members.filter { $0 !== old }
            try Self.abandonTimeline(cluster, of: others[0], informed: others[1])
            try Self.promote(others[1], cluster)
            for member in [old, others[0]] {
                try cluster.start(member)
                try Self.requireLeadersRows(on: member, cluster)
            }
            #expect(old.logText.contains("pg_rewind would only undo the changes after"))
            #expect(others[0].logText.contains("done: rewind"))
            try cluster.audit()
        }
    }

    /// The leader's WAL sender looks for the last segment of timeline 1 in a file of timeline 2, which it never had.
    /// If the false end is in a later segment, it looks for the true last one, which a leader that archives has renamed.
    @Test(.timeLimit(.minutes(30)), arguments: [false, true])
    func `a standby that is behind a leader with a false history follows it`(inLaterSegment: Bool) async throws {
        var plan = Self.plan(members: 4)
        if inLaterSegment { plan.parameters = ["archive_mode": "'on'", "archive_command": "'true'"] }
        try await TestCluster.with(plan) { cluster in
            let old = try cluster.leader()
            let others = cluster.members.filter { $0 !== old }
            try cluster.stop(others[2])
            try Self.abandonTimeline(
                cluster, of: others[0], informed: others[1], without: others[2], inLaterSegment: inLaterSegment)
            try Self.promote(others[1], cluster)
            try cluster.start(others[2])
            try Self.requireLeadersRows(on: others[2], cluster)
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a standby that has chosen the abandoned timeline follows the next leader`() async throws {
        try await TestCluster.with(Self.plan(members: 4)) { cluster in
            let old = try cluster.leader()
            let others = cluster.members.filter { $0 !== old }
            try Self.abandonTimeline(cluster, of: others[0], informed: others[2])
            try Self.promote(others[1], cluster)
            kill(try cluster.pid(others[2], .agent), SIGCONT)
            try Self.requireLeadersRows(on: others[2], cluster)
            #expect(!others[2].logText.contains("reinitializing"))
        }
    }
}
