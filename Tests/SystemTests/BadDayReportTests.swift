import ClusterHarness
import TestServers
import Testing

/// What the commands learn from real agents when something is broken.
@Suite(.serialized) struct BadDayReportTests {
    /// Waits until a command succeeds and shows a text, in less time than a request to the store takes to fail.
    /// One such run is enough, so a busy machine only causes further attempts.
    @discardableResult
    private static func waitForQuickAnswer(
        _ cluster: TestCluster, on member: TestCluster.Member, _ command: String, showing text: String
    ) throws -> String {
        try waitUntil("\(command) shows '\(text)' at once", within: 180, every: 0.5) { () -> String? in
            let began = clockNow()
            let result = try cluster.matriarchWithoutURL([command, "-c", member.configuration])
            let seconds = clockNow() - began
            try check(
                result.status == 0 && result.output.contains(text) && seconds < 5,
                "status \(result.status) after \(seconds) s: \(result.output)")
            return result.output
        }
    }

    @Test("Without the store, list and explain answer at once on the last host", .timeLimit(.minutes(30)))
    func storeIsLost() async throws {
        var plan = ClusterPlan(.zooKeeper, ttl: 10)
        plan.members = 2
        plan.hasStoreLinks = true
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            let last = try #require(cluster.members.first { $0 !== leader })
            try cluster.cutFromStore(cluster.members)
            try cluster.killAll(leader)
            try Self.waitForQuickAnswer(cluster, on: last, "list", showing: "The store has been unreachable")
            try Self.waitForQuickAnswer(cluster, on: last, "explain", showing: last.name)
        }
    }

    @Test("A login that fails for another reason is not blamed on the password", .timeLimit(.minutes(30)))
    func loginFails() async throws {
        var plan = ClusterPlan(.embedded, ttl: 10)
        plan.members = 1
        try await TestCluster.with(plan) { cluster in
            let member = cluster.members[0]
            let session = try Session(cluster.connectionString(member))
            _ = try session.value("alter role current_user nologin")
            _ = try session.value(
                "select count(pg_terminate_backend(pid)) from pg_stat_activity "
                    + "where backend_type = 'client backend' and pid <> pg_backend_pid()")
            let output = try Self.waitForQuickAnswer(cluster, on: member, "list", showing: "PostgreSQL refuses the")
            try check(output.contains("is not permitted to log in") && !output.contains("password"), output)
        }
    }
}
