import ClusterHarness
import ClusterModel
import TestServers
import Testing

/// The remedies that `doctor` and `list` print as commands work. These need several members.
@Suite(.serialized) struct AdviceOnMembersTests {
    private static var pair: ClusterPlan {
        var plan = ClusterPlan(.embedded, ttl: 15)
        plan.members = 2
        plan.synchronousMode = "true"
        return plan
    }

    /// An operator on the leader's host, and one on a standby's.
    private static func operators(_ cluster: TestCluster) throws -> (leader: Advice, standby: Advice) {
        let leader = try cluster.leader()
        return (Advice(cluster, on: leader), Advice(cluster, on: try #require(cluster.members.first { $0 !== leader })))
    }

    @Test(.timeLimit(.minutes(30))) func `commits, parameters and a standby`() async throws {
        try await TestCluster.with(Self.pair) { cluster in
            let (leader, standby) = try Self.operators(cluster)
            try leader.follow("wait until the lease expires", run: "matriarch edit-config -s takeover_after")
            try cluster.set(["takeover_after": .null])

            try cluster.set(["postgresql": ["parameters": ["synchronous_commit": "local"]]])
            try leader.follow("has synchronous_commit = local", run: "matriarch edit-config -p synchronous_commit")
            try leader.run("ALTER SYSTEM SET synchronous_commit = remote_write")
            try leader.run("SELECT pg_reload_conf()")
            try leader.follow(
                "has synchronous_commit = remote_write", run: "ALTER SYSTEM RESET", "SELECT pg_reload_conf")
            try leader.run(
                "CREATE SUBSCRIPTION \"My feed\" CONNECTION 'host=\(cluster.directory)' PUBLICATION p "
                    + "WITH (connect = false, slot_name = feed); ALTER SUBSCRIPTION \"My feed\" ENABLE")
            try leader.follow("confirms changes to its publisher", run: "ALTER SUBSCRIPTION")
            try leader.run("ALTER SUBSCRIPTION \"My feed\" DISABLE")

            try standby.run("ALTER SYSTEM SET work_mem = '6MB'")
            try standby.run("SELECT pg_reload_conf()")
            try standby.follow(
                "differ in work_mem", run: "matriarch edit-config -p", "ALTER SYSTEM RESET", "SELECT pg_reload_conf")
            try check(try cluster.query(leader.member, "show work_mem") == "6MB", "the value is lost")
            try standby.run("SELECT pg_wal_replay_pause()")
            try standby.follow("WAL replay is paused", run: "SELECT pg_wal_replay_resume")

            let method = "postgresql:\n  create_replica_methods: [broken]\n  broken: {command: /bin/false}\n"
            try cluster.edit(standby.member, [("\npostgresql:\n", "\n" + method)])
            try standby.run("matriarch reload --force && matriarch reinit --force \(standby.member.name)")
            try standby.follow("The last attempt has failed", run: "matriarch reinit --cancel")
        }
    }

    @Test(.timeLimit(.minutes(30))) func `a fixed list of synchronous standbys`() async throws {
        var plan = Self.pair
        plan.synchronousMode = "false"
        try await TestCluster.with(plan) { cluster in
            let (leader, standby) = try Self.operators(cluster)
            try leader.run("ALTER SYSTEM SET synchronous_standby_names = '\(standby.member.name)'")
            try leader.run("SELECT pg_reload_conf()")
            try leader.follow(
                "differ in synchronous_standby_names", run: "matriarch edit-config -s synchronous_mode",
                "ALTER SYSTEM RESET", "SELECT pg_reload_conf")
            try waitUntil("the leader maintains the list", within: 60) {
                try cluster.query(leader.member, "SHOW synchronous_standby_names").hasPrefix("ANY 1")
            }
        }
    }

    @Test(.timeLimit(.minutes(30))) func `restarts, and a leader that is lost`() async throws {
        var plan = Self.pair
        plan.postgresqlLines = ["  before_stop: sh -c 'if rm @DIR@/slow; then sleep 5; fi'"]
        try await TestCluster.with(plan, starts: false) { cluster in
            let programs = try InstalledPrograms(cluster, release: cluster.environment.programs)
            for member in cluster.members { try cluster.start(member, of: programs.directory) }
            try cluster.waitUntilHealthy(within: 180)
            let slow = try Self.operators(cluster).standby
            try slow.run("touch \(slow.member.directory)/slow")
            try slow.paste("matriarch restart --switchover --force --timeout 1 \(slow.member.name)")
            try cluster.waitUntilHealthy(within: 180)
            try slow.follow("Rolling restart stopped", run: "matriarch flush restart")
            try programs.installOther("matriarch-guard")
            try slow.follow(
                "The guard is outdated on pg1 and pg2", run: "matriarch restart --switchover --outdated",
                answers: "now\ny\n")

            let (leader, standby) = try Self.operators(cluster)
            try cluster.stop(standby.member)
            try leader.run("CREATE TABLE unsent ()")
            try cluster.killAll(leader.member)
            try cluster.start(standby.member)
            try standby.follow(
                "\(standby.member.name): ", run: "matriarch failover --candidate",
                blanks: ["NAME": standby.member.name],
                besides: ["No standby", "is missing"])
            try standby.follow("is missing", run: "matriarch remove-member")
        }
    }

    @Test(.timeLimit(.minutes(30))) func `a lost majority, and logical slots`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.hasFailsafe = true
        plan.dynamicLines = [
            "      parameters: {wal_level: logical}", "      use_slots: false", "    failsafe_majority: true",
            "    slots: {feed: {type: logical, database: postgres, plugin: pgoutput}}",
        ]
        try await TestCluster.with(plan) { cluster in
            let (leader, standby) = try Self.operators(cluster)
            try leader.run("SELECT pg_create_logical_replication_slot('feed', 'pgoutput')")
            try leader.follow(
                "exists only on", run: "matriarch edit-config -s postgresql.use_slots",
                besides: ["is not protected in a failover", "No client uses the slot"])
            try cluster.killAll(cluster.members.filter { $0 !== standby.member })
            try standby.follow(
                "--others-are-down", run: "matriarch failover --candidate \(standby.member.name) --others-are-down",
                besides: ["No standby", "slot feed", "is missing", "failsafe_majority"])
            try standby.follow("To dismiss this warning", run: "matriarch flush slot-warning --slot")
        }
    }

    @Test(.timeLimit(.minutes(30)), .enabled(if: PostgresServer.majorVersion >= 17))
    func failoverSlots() async throws {
        var plan = Self.pair
        plan.dynamicLines = ["      parameters: {wal_level: logical}", "    manage_synchronized_standby_slots: false"]
        try await TestCluster.with(plan) { cluster in
            let leader = try Self.operators(cluster).leader
            try leader.run("CREATE PUBLICATION p")
            try leader.run("SELECT pg_create_logical_replication_slot('feed', 'pgoutput')")
            let subscriber = try PostgresServer()
            defer { subscriber.stop() }
            try subscriber.start()
            let session = try Session("host=127.0.0.1 port=\(subscriber.port) user=postgres dbname=postgres")
            let publisher = cluster.connectionString(leader.member).replacing("'", with: "''")
            _ = try session.value(
                "create subscription feed connection '\(publisher)' publication p with (create_slot = false)")
            var client = leader
            client.server = "host=127.0.0.1 port=\(subscriber.port) user=postgres dbname=postgres"
            try client.follow(
                "exists only on", run: "ALTER SUBSCRIPTION ... SET (failover", blanks: ["...": "feed"],
                besides: ["slot feed"]
            ) {
                _ = try session.value("alter subscription feed disable")
                try waitUntil("the slot is free", within: 60) {
                    try cluster.query(leader.member, "select active from pg_replication_slots where slot_name = 'feed'")
                        == "f"
                }
            }
            _ = try session.value("alter subscription feed enable")
            try leader.follow(
                "manage_synchronized_standby_slots is off",
                run: "matriarch edit-config -s manage_synchronized_standby_slots")
            try leader.run("ALTER SYSTEM SET synchronized_standby_slots = ''")
            try leader.run("SELECT pg_reload_conf()")
            try leader.follow("overrides the agent's value", run: "ALTER SYSTEM RESET", "matriarch reload")
        }
    }

    @Test(.timeLimit(.minutes(30))) func `two sites`() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        plan.prefix = "east"
        plan.dynamicLines = ["    slots: {west: {type: physical}}"]
        try await TestCluster.with(plan) { [plan] east in
            var other = plan
            other.prefix = "west"
            other.password = east.password
            other.dynamicLines = [
                "    standby_cluster: {host: 127.0.0.1, port: \(east.members[0].postgresPort), primary_slot_name: west}"
            ]
            let west = try TestCluster(other)
            defer { west.end() }
            try west.start(west.members[0])
            try west.waitUntilStreams(west.members[0], within: 180)
            try Self.sites(Advice(east, on: east.members[0]), Advice(west, on: west.members[0]))
        }
    }

    private static func sites(_ east: Advice, _ west: Advice) throws {
        try east.cluster.set(["partner": ["urls": .string("http://127.0.0.1:\(west.member.restPort)")], "slots": .null])
        try east.follow("is not a permanent slot", run: "matriarch edit-config -s slots.")
        try west.run("matriarch edit-config --force -p max_connections=50")
        try west.follow("at the standby site and", run: "matriarch edit-config -p")

        try west.run("matriarch promote-cluster --force --independent")
        try west.follow("is an independent copy", run: "matriarch demote-cluster")
        try east.run("matriarch demote-cluster --force")
        try east.follow("neither site accepts writes", run: "matriarch promote-cluster")

        try east.run("matriarch pause")
        try east.cluster.set([
            "partner": ["pending": ["host": "127.0.0.1", "port": .integer(Int64(west.member.postgresPort))]]
        ])
        try east.follow("A demotion of this site is pending", run: "matriarch edit-config -s partner.pending")
        try east.run("matriarch resume")

        try east.cluster.set(["partner": ["wait_at_start": true]])
        try west.cluster.stopAll()
        try east.cluster.stopAll()
        try east.cluster.start(east.member)
        try east.follow(
            "partner.wait_at_start is on", run: "matriarch edit-config -s partner.wait_at_start",
            besides: ["No standby", "Partner site", "No client uses the slot"])
    }
}
