import ClusterHarness
import ClusterModel
import TestServers
import Testing

@Suite(.serialized) struct RollingRestartTests {
    @Test("A rolling restart applies raised and lowered settings, and is not repeated", .timeLimit(.minutes(30)))
    func pendingSettings() async throws {
        try await TestCluster.with(ClusterPlan(.embedded)) { cluster in
            @discardableResult func run(_ arguments: String...) throws -> String {
                let result = try cluster.matriarch(arguments, within: 120)
                try check(result.status == 0, "\(arguments): \(result.output)")
                return result.output
            }
            func apply(_ connections: Int64) throws {
                try cluster.set(["postgresql": ["parameters": ["max_connections": .integer(connections)]]])
                try waitUntil("all members wait for a restart", within: 60) {
                    try cluster.list().count { $0["pending_restart"]?.bool == true } == cluster.members.count
                }
                let output = try run("restart", "--switchover", "--force")
                for member in cluster.members {
                    let value = try cluster.query(member, "show max_connections")
                    try check(value == String(connections), "\(member.name) has \(value) after: \(output)")
                }
            }
            let old = try cluster.leader()
            try run("restart", "--switchover", "--force", "--scheduled", "2099-01-01T00:00Z")
            try check(run("list").contains("Rolling restart scheduled at: 2099-01-01"), "list shows no schedule")
            try run("flush", "restart", "--force")
            try check(!run("list").contains("Rolling restart"), "list still shows the schedule")
            let plan = try run("plan", "restart", "--switchover")
            try check(plan.contains("3. switch over from \(old.name)"), plan)

            try apply(150)
            let new = try cluster.leader()
            try check(new.name != old.name, "there was no switchover")
            let again = try run("restart", "--switchover", "--force")
            try check(again.contains("No member needs a restart"), again)

            try apply(120)
            try check(cluster.leader().name == new.name, "the leader has changed for a lowered setting")
        }
    }
}
