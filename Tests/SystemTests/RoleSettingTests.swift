import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// Settings that hold for one role only.
@Suite(.serialized) struct RoleSettingTests {
    @Test("Parameters and rules of access follow the role", .timeLimit(.minutes(30))) func roles() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.postgresqlLines = [
            "  parameters_primary: {work_mem: 5MB}", "  parameters_replica: {work_mem: 6MB}", "  pg_hba_replica:",
            "    - host all all 127.0.0.1/32 scram-sha-256",
            "    - host replication replicator 127.0.0.1/32 scram-sha-256", "    - host all nobody 127.0.0.1/32 reject",
        ]
        try await TestCluster.with(plan) { cluster in
            func requireRoles(_ leader: TestCluster.Member, _ replica: TestCluster.Member) throws {
                for (member, memory, hasRule) in [(leader, "5MB", false), (replica, "6MB", true)] {
                    try waitUntil("\(member.name) has the settings of its role", within: 60) {
                        let found = try cluster.query(member, "show work_mem")
                        let rules = readText("\(member.dataDirectory)/pg_hba.conf") ?? ""
                        guard found == memory, rules.contains("nobody") == hasRule else {
                            throw SystemFailure("\(found), \(rules)")
                        }
                        return true
                    }
                }
            }
            let first = try cluster.leader()
            let second = try #require(cluster.members.first { $0 !== first })
            try requireRoles(first, second)
            let moved = try cluster.matriarch(["switchover", "--candidate", second.name, "--force"])
            try check(moved.status == 0, moved.output)
            try cluster.waitUntilHealthy()
            try requireRoles(second, first)
        }
    }
}
