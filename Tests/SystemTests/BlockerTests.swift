import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// A change of leader in a cluster that has reports, WAL clients and an archive.
@Suite(.serialized) struct BlockerTests {
    private static func succeed(_ result: CommandResult) throws -> String {
        try check(result.status == 0, result.output)
        return result.output
    }

    /// Starts a report on a standby, which reads a table and never ends.
    private static func report(_ name: String, on member: TestCluster.Member, _ cluster: TestCluster) throws -> Session
    {
        let session = try Session(cluster.connectionString(member, name: name))
        try check(session.send("select pg_sleep(3600) from sales limit 1"), "the report cannot be sent")
        try waitUntil("the report runs", within: 60) {
            try cluster.query(member, "select wait_event from pg_stat_activity where application_name = '\(name)'")
                == "PgSleep"
        }
        return session
    }

    @Test(
        "A report that blocks replay is cancelled on the member that is to lead, and on no other",
        .timeLimit(.minutes(30)), arguments: ["alter table sales add more int", "vacuum (truncate false) sales"])
    func reports(conflict: String) async throws {
        var plan = ClusterPlan(.embedded)
        plan.parameters = ["max_standby_streaming_delay": "-1", "max_standby_archive_delay": "-1"]
        try await TestCluster.with(plan) { cluster in
            let old = try cluster.leader()
            let others = cluster.members.filter { $0 !== old }
            _ = try cluster.query(old, "create table sales as select generate_series(1, 1000) as number")
            for member in others {
                try waitUntil("the table is there", within: 60) {
                    try cluster.query(member, "select 1 from sales limit 1") == "1"
                }
            }
            let sessions = try others.map { try Self.report("report", on: $0, cluster) }
            _ = try cluster.query(old, "delete from sales where number > 10")
            _ = try cluster.query(old, conflict)
            _ = try cluster.query(old, "create table behind as select 1")
            try waitUntil("the plan names both reports", within: 60) {
                let text = try cluster.matriarch(["plan", "switchover", "--candidate", others[0].name]).output
                return others.allSatisfy {
                    text.contains("A query blocks replay on \($0.name) (user postgres, application report")
                }
            }
            let began = wallNow()
            _ = try Self.succeed(try cluster.matriarch(["switchover", "--force", "--candidate", others[0].name]))
            #expect(try cluster.query(others[0], "select count(*) from behind") == "1")
            let decisions = try cluster.explain(since: began)
            let cancelled = try #require(decisions.first { $0.rule == "replay.cancel" })
            let stopped = try #require(decisions.first { $0.rule == "switchover.confirm" })
            #expect(cancelled.text.contains("user postgres, application report, process") && cancelled.at < stopped.at)
            let running = "select count(*) from pg_stat_activity where application_name = 'report' and state = 'active'"
            #expect(try others.map { try cluster.query($0, running) } == ["0", "1"])

            // The other standby is promoted in a failover, with its report still in the way.
            try cluster.killAll([old, others[0]])
            try waitUntil("the last member takes writes", within: 60) { try cluster.isWritable(others[1]) }
            #expect(try cluster.query(others[1], "select count(*) from behind") == "1")
            withExtendedLifetime(sessions) {}
        }
    }

    @Test("A WAL client that does not read holds up neither a restart nor a switchover", .timeLimit(.minutes(30)))
    func client() async throws {
        var plan = ClusterPlan(.embedded, ttl: 30)
        plan.members = 2
        plan.dynamicLines = ["      parameters: {wal_level: logical}"]
        try await TestCluster.with(plan) { cluster in
            let old = try cluster.leader()
            _ = try cluster.query(old, "select pg_create_logical_replication_slot('stuck', 'test_decoding')")
            for command in [["restart", "--force", "--role", "primary"], ["switchover", "--force"]] {
                let client = try Session(cluster.connectionString(old, name: "feed") + " replication=database")
                try check(client.send("START_REPLICATION SLOT stuck LOGICAL 0/0"), "the client cannot begin")
                // More than the buffers of its connection hold.
                _ = try cluster.query(
                    old,
                    "drop table if exists wide; create table wide as select repeat('x', 1000) from generate_series(1, 20000)"
                )
                try waitUntil("the plan names the client", within: 60) {
                    try cluster.matriarch(["plan", "switchover"]).output.contains(
                        "(user postgres, application feed, process")
                }
                let began = wallNow()
                _ = try Self.succeed(try cluster.matriarch(command))
                try cluster.waitUntilHealthy()
                let decisions = try cluster.explain(since: began)
                #expect(decisions.contains { $0.rule == "shutdown.sender" && $0.text.contains("application feed") })
                #expect(!decisions.contains { $0.rule == "switchover.notClean" }, "\(decisions.map(\.summary))")
                withExtendedLifetime(client) {}
            }
        }
    }

    @Test("A healthy client whose slot is not copied gets all changes before a switchover", .timeLimit(.minutes(30)))
    func drain() async throws {
        var plan = ClusterPlan(.embedded, ttl: 30)
        plan.members = 2
        plan.dynamicLines = ["      parameters: {wal_level: logical}"]
        try await TestCluster.with(plan) { cluster in
            let old = try cluster.leader()
            _ = try cluster.query(old, "select pg_create_logical_replication_slot('feed', 'test_decoding')")
            let changes = cluster.directory + "/changes"
            let client = try LocalProcess(
                "pg_recvlogical",
                [
                    cluster.environment.postgres + "/pg_recvlogical", "-d", cluster.connectionString(old, name: "feed"),
                    "-S", "feed", "--start", "--no-loop", "-s", "1", "-f", changes,
                ], account: cluster.environment.account, directory: cluster.directory, log: changes + ".log")
            try waitUntil("the client streams", within: 60) {
                try cluster.query(old, "select active from pg_replication_slots where slot_name = 'feed'") == "t"
            }
            kill(client.pid, SIGSTOP)
            defer { kill(client.pid, SIGKILL) }
            _ = try cluster.query(
                old, "create table wide as select repeat('x', 500), generate_series(1, 20000) as number")
            let began = wallNow()
            let switchover = try cluster.startMatriarch(["switchover", "--force"])
            try waitUntil("the leader waits for the client", within: 60) {
                try cluster.explain(since: began).contains { $0.rule == "switchover.drain" }
            }
            kill(client.pid, SIGCONT)
            _ = try cluster.waitForLeader(otherThan: old, within: 60)
            #expect(readText(changes)?.contains("number[integer]:20000") == true)
            withExtendedLifetime(switchover) {}
        }
    }

    @Test(
        "A member's own copy of the segment in which a timeline ended does not block the archiver",
        .timeLimit(.minutes(30)))
    func abandonedSegment() async throws {
        let archive = "\(SystemEnvironment.workPlace)/wal.\(UInt32.random(in: 0 ... .max))"
        try makeDirectory(archive, account: try SystemEnvironment.read().account)
        defer { removeTree(archive) }
        var plan = ClusterPlan(.embedded, ttl: 10)
        plan.members = 2
        plan.topLines = ["wal_archive: {directory: '\(archive)'}"]
        try await TestCluster.with(plan) { cluster in
            let old = try cluster.leader()
            _ = try Self.succeed(try cluster.matriarch(["switchover", "--force"]))
            let next = try cluster.waitForLeader(otherThan: old, within: 60)
            // What a rewind or an ended WAL receiver leaves: that segment under its old name, unlike any other member's.
            let partial = try cluster.query(
                next, "select left(max(name), 24) from pg_ls_waldir() where name ~ 'partial$'")
            let script = """
                name=\(partial)
                cp -p "$name.partial" "$name"; truncate -s 100 "$name"; rm -f "archive_status/$name.done"
                """
            let wal = next.dataDirectory + "/pg_wal"
            _ = try Self.succeed(try CommandResult.run(["/bin/sh", "-ec", script], directory: wal, within: 60))
            try waitUntil("the old segment is kept from the archiver", within: 60) {
                try cluster.query(
                    next, "select count(*) from pg_ls_archive_statusdir() where name = '\(partial).done'") == "1"
            }
            _ = try cluster.query(next, "create table orders()")
            let last = try cluster.query(next, "select pg_walfile_name(pg_switch_wal())")
            try cluster.waitUntilArchived(last, by: next)
        }
    }

    @Test(
        "A switchover does not wait for the archive, and a recovery crosses it", .timeLimit(.minutes(30)),
        arguments: [false, true])
    func archive(exits: Bool) async throws {
        let archive = "\(SystemEnvironment.workPlace)/wal.\(UInt32.random(in: 0 ... .max))"
        try makeDirectory(archive, account: try SystemEnvironment.read().account)
        defer { removeTree(archive) }
        var plan = ClusterPlan(.embedded, ttl: 10)
        plan.members = 2
        plan.topLines = ["wal_archive: {directory: '\(archive)'}"]
        try await TestCluster.with(plan) { cluster in
            let old = try cluster.leader()
            let next = try #require(cluster.members.first { $0 !== old })
            func backup(_ words: String...) throws -> String {
                try Self.succeed(
                    try cluster.matriarchWithoutURL(["backup", words[0], "-c", next.configuration] + words.dropFirst()))
            }
            _ = try cluster.query(old, "create table orders (number int)")
            _ = try backup("create")
            // A standby has a filter in front of it.
            let command = try cluster.query(
                next, "select substring(current_setting('restore_command') from '''; (.*)')")
            // PostgreSQL's archiver gets no further, so these segments are left at the shutdown.
            kill(try cluster.postgresProcess(old, "archiver"), SIGSTOP)
            for _ in 0..<3 { _ = try cluster.query(old, "insert into orders select 1; select pg_switch_wal()") }
            if exits {
                try cluster.stop(old)
            } else {
                _ = try Self.succeed(try cluster.matriarch(["switchover", "--force"]))
            }
            try waitUntil("the candidate takes writes", within: 60) { try cluster.isWritable(next) }
            _ = try cluster.query(next, "insert into orders select 1")
            _ = try cluster.query(next, "select pg_switch_wal()")
            try waitUntil("a recovery finds all rows", within: 90, every: 1) {
                try backup("rehearse", "--sql", "select 'orders: ' || count(*) from orders").contains("orders: 4")
            }
            try waitUntil("restore_command applies again", within: 60) {
                try cluster.query(next, "show restore_command") == command
            }
            try cluster.auditWithArchive(backups: archive)
        }
    }
}
