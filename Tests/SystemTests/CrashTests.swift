import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// Faults whose remedy must not cost a copy of the database, or every promotion.
@Suite(.serialized) struct CrashTests {
    /// The files are those of a standby whose new primary was lost after it had sent so many bytes. A negative number
    /// counts from the switchpoint.
    @Test(.timeLimit(.minutes(30)), arguments: [(0, 2), (131_072, 3), (-40, 2)])
    func `a standby that has received only the beginning of a new timeline's segment is promoted`(
        received: Int, timeline: Int
    )
        async throws
    {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            let standby = try #require(cluster.members.first { $0 !== leader })
            _ = try cluster.query(leader, "create table orders as select generate_series(1, 20000)")
            let end = try cluster.query(leader, "select pg_current_wal_flush_lsn()")
            let parent = try cluster.query(leader, "select pg_walfile_name('\(end)')")
            try cluster.waitUntilReplayed(from: leader, by: standby)
            try cluster.killAll(cluster.members)
            let child = "0000000\(timeline)" + parent.dropFirst(8)
            let length = received < 0 ? Int(try #require(LSN(text: end)).bytes % (16 << 20)) + received : received
            let script = """
                cd \(standby.dataDirectory)/pg_wal && for child in $(seq 2 \(timeline)); do
                    printf '%s\\t\(end)\\tno recovery target specified\\n' $(seq $((child - 1))) >0000000$child.history
                done &&
                head -c \(length) \(parent) >\(child) && truncate -r \(parent) \(child)
                """
            let made = try CommandResult.run(
                ["/bin/sh", "-c", script], account: cluster.environment.account, directory: standby.directory)
            try check(made.status == 0, made.output)
            try cluster.start(standby)
            try waitUntil("it accepts writes", within: 90) { try cluster.isWritable(standby) }
            try check(try cluster.query(standby, "select count(*) from orders") == "20000", "rows are lost")
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a rewind waits for the new primary's first checkpoint, whatever its member key says`() async throws {
        var plan = ClusterPlan(.embedded, ttl: 10)
        plan.members = 2
        try await TestCluster.with(plan) { cluster in
            let old = try cluster.leader()
            let new = try #require(cluster.members.first { $0 !== old })
            try cluster.waitUntilReplayed(from: old, by: new)
            let checkpointer = try cluster.postgresProcess(new, "checkpointer")
            kill(checkpointer, SIGSTOP)
            defer { kill(checkpointer, SIGCONT) }
            try cluster.killAll(old)
            try waitUntil("it accepts writes", within: 120) { try cluster.isWritable(new) }
            // The next agent does not know of the promotion.
            try cluster.killAgent(new)
            try cluster.start(new)
            let began = wallNow()
            try cluster.start(old)
            try waitUntil("the member key makes it wait", within: 120, every: 0.5) {
                try cluster.explain(since: began).contains { $0.rule == "rejoin.waitCheckpoint" }
            }
            try waitUntil("the first attempt ends", within: 120, every: 0.5) {
                try Self.claimCheckpoint(of: new, in: cluster)
                return try cluster.explain(since: began).contains {
                    ["job.done", "job.failed"].contains($0.rule) && $0.text.contains("rewind")
                }
            }
            kill(checkpointer, SIGCONT)
            try cluster.waitUntilHealthy(within: 120)
            try check(
                try !cluster.explain(since: began).contains { $0.rule == "rejoin.clone" }, "the member was copied")
            try cluster.audit()
        }
    }

    /// Makes the member key say that the checkpoint has completed, as it does in the first moment after a promotion.
    private static func claimCheckpoint(of member: TestCluster.Member, in cluster: TestCluster) throws {
        let statements = """
            begin immediate;
            update meta set revision = revision + 1;
            update entries set version = version + 1, modified = (select revision from meta),
                value = cast(json_remove(cast(value as text), '$.checkpoint_after_promote') as blob)
                where key like '%members/\(member.name)';
            commit;
            """
        let script = "import sqlite3, sys; sqlite3.connect('store.db', timeout=30).executescript(sys.argv[1])"
        let result = try CommandResult.run(
            ["/usr/bin/python3", "-c", script, statements], account: cluster.environment.account,
            directory: cluster.directory)
        try check(result.status == 0, result.output)
    }

    @Test(.timeLimit(.minutes(30)))
    func `a rewind that the leader's crash interrupts is repeated`() async throws {
        var plan = ClusterPlan(.embedded, ttl: 10)
        plan.members = 2
        try await TestCluster.with(plan) { cluster in
            let old = try cluster.leader()
            let new = try #require(cluster.members.first { $0 !== old })
            _ = try cluster.query(
                old, "create table accounts as select n, 0 as amount from generate_series(1, 50000) n")
            _ = try cluster.query(old, "create database shop")
            try cluster.waitUntilReplayed(from: old, by: new)
            // Only the former primary's own WAL says that these pages have changed.
            try cluster.set(["maximum_lag_on_failover": .integer(1 << 30)])
            let receiver = try cluster.postgresProcess(new, "walreceiver")
            kill(receiver, SIGSTOP)
            _ = try cluster.query(old, "select pg_terminate_backend(pid) from pg_stat_replication")
            for statement in ["update accounts set amount = 1", "drop database shop", "checkpoint"] {
                _ = try cluster.query(old, statement)
            }
            try cluster.killAll(old)
            kill(receiver, SIGCONT)
            _ = try cluster.waitForLeader(otherThan: old, within: 120)
            let session = try Session(cluster.connectionString(new))
            for statement in [
                "create table bulk with (fillfactor = 10) as select repeat('x', 500) from generate_series(1, 30000)",
                "checkpoint",
            ] { _ = try session.value(statement, within: 300) }
            let file = try cluster.query(new, "select pg_relation_filepath('bulk')")

            try cluster.start(old)
            let reader = try waitUntil("pg_rewind connects", within: 120, every: 0.002) {
                pid_t(
                    try session.value(
                        "select max(pid) from pg_stat_activity where query like '%pg_read_binary_file%' and pid <> pg_backend_pid()",
                        within: 60))
            }
            try waitUntil("pg_rewind copies the new table", within: 120, every: 0.002) {
                access("\(old.dataDirectory)/\(file)", F_OK) == 0
            }
            kill(reader, SIGKILL)
            // pg_rewind does not copy the segments that the leader begins while it runs.
            try waitUntil("the rewind ends", within: 180, every: 0.3) {
                _ = try cluster.query(new, "select txid_current(), pg_switch_wal()")
                return old.logText.contains("done: rewind") || old.logText.contains("failed: rewind")
            }

            try cluster.waitUntilHealthy(within: 180)
            try check(old.logText.contains("running it again"), "the rewind was not interrupted")
            try check(!old.logText.contains("[rejoin.clone]"), "\(old.name) was copied again")
            try cluster.audit()
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a restore_command that makes PostgreSQL exit does not prevent the promotion`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.postgresqlLines = ["  recovery_conf: {restore_command: 'test -e @DIR@/broken && no-such-program %f %p'}"]
        try await TestCluster.with(plan) { cluster in
            let (old, began) = (try cluster.leader(), wallNow())
            let new = try #require(cluster.members.first { $0 !== old })
            try writePrivate("", to: "\(new.directory)/broken", account: cluster.environment.account)
            try cluster.killAll(old)
            _ = try cluster.waitForLeader(otherThan: old, within: 120)
            try cluster.requireExplained(new, ["recovery.commandFailed"], facts: ["command", "file"], since: began)
            try cluster.start(old)
            try cluster.waitUntilHealthy(within: 180)
        }
    }
}
