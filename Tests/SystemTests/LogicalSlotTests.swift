import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// A client that reads changes through a permanent logical slot. The harness ends it together with the primary.
@Suite(.serialized) struct LogicalSlotTests {
    @Test("A logical consumer misses no acknowledged change at a failover", .timeLimit(.minutes(60)))
    func consumer() async throws {
        try await TestCluster.with(Self.plan) { cluster in
            let output = "\(cluster.directory)/changes"
            let writers = try Writers(cluster)
            var client = try Self.receive(cluster, try cluster.leader(), output)
            for round in 1...max(2, cluster.environment.rounds) {
                try Self.waitUntilReady(cluster)
                let old = try cluster.leader()
                try cluster.killAll(old)
                client.send(SIGTERM)
                try client.waitForEnd(within: 60)
                let new = try cluster.waitForLeader(otherThan: old, within: 60)
                client = try Self.receive(cluster, new, output)
                try cluster.start(old)
                try cluster.waitUntilHealthy()
                let leader = try cluster.leader()
                if leader !== new {
                    // On a busy machine the first one may have lost the leader key again. Clients follow the leader.
                    client.send(SIGTERM)
                    try client.waitForEnd(within: 60)
                    client = try Self.receive(cluster, leader, output)
                }
                if round % 10 == 0 {
                    let changes = try Self.verify(cluster, writers, output, "after-\(round)")
                    tell("\(round) failovers: the consumer has all \(changes) changes")
                }
            }
            let changes = try Self.finish(cluster, writers, client, output)
            tell("\(max(2, cluster.environment.rounds)) failovers: the consumer has all \(changes) changes")
            try cluster.auditIfRewound()
        }
    }

    @Test("A logical consumer misses nothing after an outage of all members", .timeLimit(.minutes(30)))
    func outage() async throws {
        try await TestCluster.with(Self.plan) { cluster in
            let output = "\(cluster.directory)/changes"
            let writers = try Writers(cluster)
            var client = try Self.receive(cluster, try cluster.leader(), output)
            try Self.waitUntilReady(cluster)
            let old = try cluster.leader()
            try cluster.killAll(cluster.members)
            client.send(SIGTERM)
            try client.waitForEnd(within: 60)
            // The primary comes back last.
            for member in cluster.members where member !== old { try cluster.start(member) }
            let new = try cluster.waitForLeader(otherThan: old, within: 60)
            client = try Self.receive(cluster, new, output)
            try cluster.start(old)
            try cluster.waitUntilHealthy()
            let changes = try Self.finish(cluster, writers, client, output)
            tell("an outage of all members: the consumer has all \(changes) changes")
        }
    }

    @Test(
        "A client's own failover slot survives switchovers and a failover", .timeLimit(.minutes(30)),
        .enabled(if: hasFailoverSlots))
    func ownFailoverSlot() async throws {
        var plan = Self.plan
        plan.dynamicLines.removeLast(2)
        // Otherwise only the standby that connects first can be a switchover's candidate.
        plan.synchronousMode = "quorum"
        try await TestCluster.with(plan) { cluster in
            let output = "\(cluster.directory)/changes"
            let first = try cluster.leader()
            let second = try #require(cluster.members.first { $0 !== first })
            #expect(try cluster.query(second, "show hot_standby_feedback") == "off")
            _ = try cluster.query(
                first, "select pg_create_logical_replication_slot('audit', 'test_decoding', false, false, true)")
            let writers = try Writers(cluster)
            var client = try Self.receive(cluster, first, output)
            for candidate in [second, first, nil] {
                try Self.waitUntilReady(cluster)
                let old = try cluster.leader()
                if let candidate {
                    try waitUntil("the switchover to \(candidate.name) is accepted", within: 60) {
                        try cluster.matriarch(["switchover", "--force", "--candidate", candidate.name]).status == 0
                    }
                } else {
                    try cluster.killAll(old)
                }
                client.send(SIGTERM)
                try client.waitForEnd(within: 60)
                client = try Self.receive(cluster, try cluster.waitForLeader(otherThan: old, within: 60), output)
            }
            _ = try Self.finish(cluster, writers, client, output)
        }
    }

    @Test(
        "A reinitialized standby copies a slot whose client is not running", .timeLimit(.minutes(30)),
        .enabled(if: !hasFailoverSlots))
    func idleClient() async throws {
        var plan = Self.plan
        plan.members = 2
        try await TestCluster.with(plan) { cluster in
            try Self.waitUntilReady(cluster)
            let leader = try cluster.leader()
            let standby = try #require(cluster.members.first { $0 !== leader })
            _ = try cluster.query(leader, "create table early as select 'unread'::text as what")
            let result = try cluster.matriarch(["reinit", standby.name, "--force", "--wait"])
            try check(result.status == 0, result.output)
            try Self.waitUntilReady(cluster)
            try waitUntil("the switchover is accepted", within: 60) {
                try cluster.matriarch(["switchover", "--force"]).status == 0
            }
            let changes = try cluster.query(
                standby,
                "select count(*) from pg_logical_slot_get_changes('audit', null, null) where data like '%unread%'")
            #expect(changes == "1")
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a copy follows its client in a quiet cluster, although ZooKeeper does not notify`() async throws {
        var plan = ClusterPlan(.zooKeeper)
        (plan.members, plan.synchronousMode, plan.dynamicLines) = (2, "true", Self.plan.dynamicLines)
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            let standby = try #require(cluster.members.first { $0 !== leader })
            // From version 17 on, PostgreSQL keeps a new copy only when a client has read beyond the copy's start.
            let client = try Self.receive(cluster, leader, "\(cluster.directory)/changes")
            let writers = try Writers(cluster)
            try Self.waitUntilReady(cluster)
            try writers.stop()
            client.send(SIGTERM)
            try client.waitForEnd(within: 60)
            let position = "select confirmed_flush_lsn from pg_replication_slots where slot_name = 'audit'"
            try waitUntil("the slot is free", within: 60) {
                try cluster.query(leader, "select active from pg_replication_slots where slot_name = 'audit'") == "f"
            }
            // The first rounds may profit from the frequent reads of a member that has just started.
            for round in 1...5 {
                _ = try cluster.query(leader, "create table round\(round) as select 1")
                _ = try cluster.query(leader, "select count(*) from pg_logical_slot_get_changes('audit', null, null)")
                let reached = try cluster.query(leader, position)
                // Without a reason, a member reads the store only every ten minutes.
                try waitUntil("the copy has reached \(reached)", within: 120, every: 0.2) {
                    try cluster.query(standby, "select (\(position)) >= '\(reached)'") == "t"
                }
            }
        }
    }

    /// This program came with version 17, as failover slots did.
    private static var hasFailoverSlots: Bool {
        (try? SystemEnvironment.read()).map { access($0.postgres + "/pg_createsubscriber", X_OK) == 0 } ?? false
    }

    private static var plan: ClusterPlan {
        var plan = ClusterPlan(.embedded)
        plan.synchronousMode = "true"
        plan.dynamicLines = [
            "      parameters:", "        wal_level: logical", "    slots:",
            "      audit: {type: logical, database: postgres, plugin: test_decoding}",
        ]
        return plan
    }

    /// Ends writers and consumer. Returns how many changes were acknowledged; all of them have reached the consumer.
    private static func finish(
        _ cluster: TestCluster, _ writers: Writers, _ client: LocalProcess, _ output: String
    ) throws -> Int {
        try writers.stop()
        try check(
            try writers.lost(writers.acknowledgements, on: try cluster.leader()) == 0, "acknowledged writes are lost")
        let changes = try verify(cluster, writers, output, "last")
        client.send(SIGTERM)
        try client.waitForEnd(within: 60)
        return changes
    }

    /// Whether the consumer has all changes that were acknowledged by now. Returns how many.
    private static func verify(
        _ cluster: TestCluster, _ writers: Writers, _ output: String, _ mark: String
    ) throws -> Int {
        let written = writers.acknowledgements
        _ = try cluster.query(try cluster.leader(), "insert into writes values ('\(mark)', 1)")
        try waitUntil("the consumer has the change '\(mark)'", within: 60) {
            try Self.seen(output).contains("\(mark):1")
        }
        let seen = try Self.seen(output)
        let missed = written.filter { !seen.contains($0.key) }
        try check(
            missed.isEmpty, "the consumer missed \(missed.count) of \(written.count) changes: \(missed.prefix(3))")
        return written.count
    }

    /// Every standby has a copy that is known to be complete, and one of them is eligible for a failover.
    private static func waitUntilReady(_ cluster: TestCluster) throws {
        try waitUntil("the standbys have complete copies", within: 90, every: 0.1) {
            for member in cluster.members {
                let copies = try cluster.query(
                    member, "select count(*) from pg_replication_slots where slot_name = 'audit' and not temporary")
                guard copies == "1" else { throw SystemFailure("\(member.name) has no slot") }
                // A standby reports nothing about its copies while it restarts to read them.
                let status = try LocalHTTP.call("GET", port: member.restPort, "/patroni", within: 30).json
                let isUnproven = status?["x_matriarch"]?["unproven_slots"]?.bool == true
                if isUnproven || status?["state"]?.string != "running" { throw SystemFailure("\(member.name) has not") }
            }
            return true
        }
        // That restart hands the synchronous role to the other standby, and `sync` names neither of them in between.
        try waitUntil("a standby is synchronous", within: 60) {
            try cluster.list().contains { ["sync_standby", "quorum_standby"].contains($0["role"]?.string) }
        }
    }

    private static func receive(
        _ cluster: TestCluster, _ member: TestCluster.Member, _ output: String
    ) throws -> LocalProcess {
        try waitUntil("\(member.name) has the slot", within: 60) {
            try cluster.query(member, "select count(*) from pg_replication_slots where slot_name = 'audit'") == "1"
        }
        return try LocalProcess(
            "pg_recvlogical",
            [
                "\(cluster.environment.postgres)/pg_recvlogical", "--start", "-S", "audit", "-f", output,
                "--fsync-interval=1", "--status-interval=1", "-d", cluster.connectionString(member, name: "audit"),
            ], account: cluster.environment.account, directory: cluster.directory, log: "\(cluster.directory)/audit.log"
        )
    }

    /// `table public.writes: INSERT: writer[text]:'pg1-outside-7' number[integer]:12 at[...]...`
    private static func seen(_ output: String) throws -> Set<String> {
        var seen: Set<String> = []
        for line in (readText(output) ?? "").split(separator: "\n") where line.hasPrefix("table public.writes: INSERT")
        {
            let words = line.split(separator: " ")
            guard let writer = words.first(where: { $0.hasPrefix("writer[text]:'") })?.dropFirst(14).dropLast(),
                let number = words.first(where: { $0.hasPrefix("number[integer]:") })?.dropFirst(16)
            else { continue }
            seen.insert("\(writer):\(number)")
        }
        return seen
    }
}
