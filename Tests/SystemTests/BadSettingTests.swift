import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// Settings with which PostgreSQL does not start.
@Suite(.serialized) struct BadSettingTests {
    private static func set(_ parameters: JSONValue, _ cluster: TestCluster, _ member: TestCluster.Member) throws {
        let answer = try LocalHTTP.call(
            "PATCH", port: member.restPort, "/config", body: ["postgresql": ["parameters": parameters]], within: 60)
        try check(answer.status == 200, "PATCH /config: \(answer.status)")
        try waitUntil("all members wait for a restart", within: 60) {
            try cluster.list().count { $0["pending_restart"]?.bool == true } == cluster.members.count
        }
    }

    private static func warnings(_ member: TestCluster.Member) throws -> String {
        let status = try LocalHTTP.call("GET", port: member.restPort, "/patroni", within: 30)
        return status.json?["x_matriarch"]?["configuration_warnings"]?.serialized() ?? ""
    }

    @Test("A library that is missing keeps no member down", .timeLimit(.minutes(30))) func missingLibrary() async throws
    {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            try Self.set(["shared_preload_libraries": "no_such_library"], cluster, leader)
            let began = wallNow()
            guard let postmaster = leader.postmasterPid else { throw SystemFailure("no postmaster") }
            kill(postmaster, SIGKILL)
            try cluster.waitUntilHealthy(within: 60)
            try cluster.requireExplained(leader, ["start.lastSettings"], facts: ["failure"], since: began)
            try waitUntil("it names the library", within: 60) {
                try Self.warnings(leader).contains("no_such_library")
            }
            try Self.set(["shared_preload_libraries": .null, "max_files_per_process": 900], cluster, leader)
            let restarted = try cluster.matriarch(["restart", leader.name, "--force"])
            try check(restarted.status == 0, "restart: \(restarted.output)")
            try waitUntil("it runs with its newest settings", within: 60) {
                try Self.warnings(leader).isEmpty && cluster.query(leader, "show max_files_per_process") == "900"
            }
        }
    }
}
