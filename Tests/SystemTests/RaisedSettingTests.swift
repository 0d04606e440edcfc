import ClusterHarness
import ClusterModel
import TestServers
import Testing

/// Settings that must be at least as high on a standby as on its primary.
@Suite(.serialized) struct RaisedSettingTests {
    @Test("Standbys go on replaying although max_connections was raised on the primary first", .timeLimit(.minutes(30)))
    func wrongOrder() async throws {
        try await TestCluster.with(ClusterPlan(.embedded)) { cluster in
            let leader = try cluster.leader()
            let settings: JSONValue = ["postgresql": ["parameters": ["max_connections": 150]]]
            let answer = try LocalHTTP.call("PATCH", port: leader.restPort, "/config", body: settings, within: 60)
            try check(answer.status == 200, "PATCH /config: \(answer.status)")
            try waitUntil("all members wait for a restart", within: 60) {
                try cluster.list().count { $0["pending_restart"]?.bool == true } == cluster.members.count
            }
            let restarted = try cluster.matriarch(["restart", leader.name, "--force"])
            try check(restarted.status == 0, "restart: \(restarted.output)")
            _ = try cluster.query(leader, "create table raised (number int)")
            for member in cluster.members {
                try waitUntil("\(member.name) has the table and the value", within: 60) {
                    try cluster.query(member, "select to_regclass('raised')") == "raised"
                        && cluster.query(member, "show max_connections") == "150"
                }
            }
            try cluster.waitUntilHealthy()
        }
    }
}
