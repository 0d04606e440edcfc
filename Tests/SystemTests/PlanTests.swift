import ClusterHarness
import ClusterModel
import TestServers
import Testing

/// `matriarch plan` and `matriarch what-if` on a real cluster: what they say is what then happens.
@Suite(.serialized) struct PlanTests {
    private static func ask(_ cluster: TestCluster, _ arguments: String...) throws -> JSONObject {
        let result = try cluster.matriarch(arguments + ["--format", "json"])
        guard let start = result.output.firstIndex(of: "{"),
            let document = try? JSONValue.parse(String(result.output[start...])).object
        else { throw SystemFailure("\(arguments): \(result.output)") }
        return document
    }

    private static func names(_ document: JSONObject, _ key: String) -> [String] {
        document[key]?.array?.compactMap(\.string) ?? []
    }

    @Test("A switchover and a failover go as planned", .timeLimit(.minutes(30))) func asPlanned() async throws {
        var plan = ClusterPlan(.zooKeeper)
        plan.synchronousMode = "true"
        try await TestCluster.with(plan) { cluster in
            func synchronous() throws -> TestCluster.Member {
                let row = try cluster.list().first { $0["role"]?.string == "sync_standby" }
                guard let found = cluster.members.first(where: { $0.name == row?["name"]?.string }) else {
                    throw SystemFailure("no standby is synchronous")
                }
                return found
            }
            let old = try cluster.leader()
            var standby = try waitUntil("a standby is synchronous", within: 60) { try synchronous() }

            let planned = try Self.ask(cluster, "plan", "switchover")
            tell("plan switchover: \(JSONValue.object(planned).serialized())")
            try check(Self.names(planned, "next_leaders") == [standby.name], "another successor than \(standby.name)")
            let refused = cluster.members.first { $0 !== old && $0 !== standby }?.name ?? ""
            try check(
                planned["refused"]?[refused]?.string == "it is not a synchronous standby", "\(refused) is not refused")
            try check(try cluster.leader() === old, "the plan was carried out")
            // The named reason is the real one.
            let attempt = try cluster.matriarch(["switchover", "--candidate", refused, "--force"])
            try check(
                attempt.status == 1 && attempt.output.contains("it is not a synchronous standby"), attempt.output)
            let done = try cluster.matriarch(["switchover", "--force"])
            try check(done.status == 0, done.output)
            try check(try cluster.leader() === standby, "not \(standby.name) leads")

            try cluster.waitUntilHealthy()
            let lost = standby
            standby = try waitUntil("a standby is synchronous again", within: 60) { try synchronous() }
            let both = try Self.ask(cluster, "what-if", "--lose", lost.name, "--lose", standby.name)
            try check(both["takes_writes"] == false, "the last standby would lead: \(both)")
            let one = try Self.ask(cluster, "what-if", "--lose", lost.name)
            tell("what-if --lose \(lost.name): \(JSONValue.object(one).serialized())")
            try check(Self.names(one, "next_leaders") == [standby.name], "another successor than \(standby.name)")
            try check(one["may_lose_commits"] == false, "commits would be lost")
            try cluster.killAll(lost)
            let new = try cluster.waitForLeader(otherThan: lost, within: 60)
            try check(new === standby, "\(new.name) leads")
            try cluster.start(lost)
            try cluster.waitUntilHealthy(within: 90)
            try cluster.auditIfRewound()
        }
    }
}
