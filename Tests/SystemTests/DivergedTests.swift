import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// A write that only the old primary had is lost in the cluster, but not for the operator.
@Suite(.serialized) struct DivergedTests {
    @Test(
        "After a failover, `matriarch diverged` names the lost transaction and its table", .timeLimit(.minutes(30)),
        arguments: [true, false])
    func lostTransaction(usesRewind: Bool) async throws {
        var plan = ClusterPlan(.embedded)
        plan.postgresqlLines = ["  use_pg_rewind: \(usesRewind)"]
        try await TestCluster.with(plan) { cluster in
            let old = try cluster.leader()
            _ = try cluster.query(old, "create table accounts (number int)")
            for member in cluster.members {
                try waitUntil("\(member.name) has the table", within: 60) {
                    try cluster.query(member, "select count(*) from accounts") == "0"
                }
            }
            let began = wallNow()
            // The others receive nothing any more.
            let senders = try cluster.query(old, "select string_agg(pid::text, ' ') from pg_stat_replication")
            for pid in senders.split(separator: " ").compactMap({ pid_t($0) }) { kill(pid, SIGSTOP) }
            let transaction = try cluster.query(
                old, "insert into accounts values (1), (2) returning pg_current_xact_id()")
            try cluster.killAll(old)
            let new = try cluster.waitForLeader(otherThan: old, within: 90)
            try check(try cluster.query(new, "select count(*) from accounts") == "0", "nothing was lost")
            try cluster.start(old)
            try cluster.waitUntilStreams(old)
            try cluster.requireExplained(old, [usesRewind ? "rejoin.rewind" : "rejoin.clone"], since: began)

            let kept = try Self.diverged(cluster, old, [])
            try check(kept.count == 1, "kept: \(kept)")
            try check(kept[0]["transactions"] == 1, "kept: \(kept)")
            let isDirectory = kept[0]["path"]?.string?.contains("/data.diverged-") == true
            try check(isDirectory != usesRewind, "kept: \(kept)")
            let name = kept[0]["name"]?.string ?? ""
            let rows = try Self.diverged(cluster, old, ["show", name])
            try check(rows.count == 1, "lost: \(rows)")
            try check(rows[0]["xid"]?.integer == Int64(transaction), "lost: \(rows), not \(transaction)")
            try check(rows[0]["table"]?.string == "public.accounts", "lost: \(rows)")
            try check(rows[0]["inserted"] == 2, "lost: \(rows)")

            let removed = try Self.run(cluster, old, ["remove", name, "--force"])
            try check(removed.status == 0, removed.output)
            try check(try Self.diverged(cluster, old, []).isEmpty, "it is still there")
            try cluster.audit()
        }
    }

    @Test("After a switchover and a power cut, the standbys know their timeline", .timeLimit(.minutes(30)))
    func laggingControlFile() async throws {
        try await TestCluster.with(ClusterPlan(.embedded)) { cluster in
            let old = try cluster.leader()
            let result = try cluster.matriarch(["switchover", "--force"])
            try check(result.status == 0, result.output)
            let new = try cluster.waitForLeader(otherThan: old, within: 60)
            let standbys = cluster.members.filter { $0 !== new }
            _ = try cluster.query(new, "create table accounts (number int)")
            for member in standbys {
                try waitUntil("\(member.name) has the table", within: 60) {
                    (try? cluster.query(member, "select count(*) from accounts")) == "0"
                }
            }
            try cluster.killAll(cluster.members)
            for member in standbys { try cluster.start(member) }
            _ = try cluster.waitForLeader(otherThan: new, within: 90)
            for member in standbys {
                try check(!member.logText.contains("[follow.diverged]"), "\(member.name) was stopped as diverged")
            }
        }
    }

    private static func run(
        _ cluster: TestCluster, _ member: TestCluster.Member, _ arguments: [String]
    ) throws -> CommandResult {
        try CommandResult.run(
            ["\(cluster.environment.programs)/matriarch", "diverged"] + arguments + ["-c", member.configuration],
            account: cluster.environment.account, directory: cluster.directory, within: 60)
    }

    /// The rows of a member's host.
    private static func diverged(
        _ cluster: TestCluster, _ member: TestCluster.Member, _ arguments: [String]
    ) throws -> [JSONValue] {
        let result = try run(cluster, member, arguments + ["--format", "json"])
        // Messages on standard error come before the document.
        guard result.status == 0, let start = result.output.firstIndex(of: "["),
            let rows = try? JSONValue.parse(String(result.output[start...])).array
        else { throw SystemFailure("matriarch diverged: \(result.status) \(result.output)") }
        return rows
    }
}
