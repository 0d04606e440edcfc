import ClusterHarness
import ClusterModel
import TestServers
import Testing

/// Standbys on which clients have every connection, also those that are reserved for superusers.
@Suite(.serialized) struct FullStandbyTests {
    @Test(.timeLimit(.minutes(30))) func `they vote, and one of them is promoted`() async throws {
        var plan = ClusterPlan(.embedded, ttl: 10)
        plan.synchronousMode = "quorum"
        plan.dynamicLines = ["      parameters: {max_connections: 25}"]
        try await TestCluster.with(plan) { cluster in
            let old = try cluster.leader()
            try waitUntil("both standbys are in the quorum", within: 120, every: 0.2) {
                try cluster.list().count { $0["role"]?.string == "quorum_standby" } == 2
            }
            var pools: [[Session]] = []
            for standby in cluster.members where standby !== old {
                var pool: [Session] = []
                try waitUntil("\(standby.name) has no connection left", within: 120) { () -> Bool in
                    do {
                        while true { pool.append(try Session(cluster.connectionString(standby), within: 30)) }
                    } catch {
                        return "\(error)".contains("too many clients")
                    }
                }
                pools.append(pool)
            }
            try cluster.killAll(old)
            try waitUntil("the sessions on one standby can write", within: 180, every: 0.2) {
                try pools.count { try $0.first?.value("select pg_is_in_recovery()") == "f" } == 1
            }
        }
    }
}
