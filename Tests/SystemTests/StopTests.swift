import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

@Suite(.serialized) struct StopTests {
    /// Nobody can tell how long a checkpoint takes on a slow disk, so by default PostgreSQL has all the time it needs.
    @Test("primary_stop_timeout ends a synchronous leader whose last checkpoint hangs", .timeLimit(.minutes(30)))
    func stopTimeout() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.synchronousMode = "true"
        plan.dynamicLines = ["    primary_stop_timeout: 3"]
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            let before = leader.postmasterPid
            let checkpointer = try cluster.postgresProcess(leader, "checkpointer")
            kill(checkpointer, SIGSTOP)
            let began = clockNow()
            let answer = try LocalHTTP.call("POST", port: leader.restPort, "/restart", body: [:], within: 180)
            let took = clockNow() - began
            try check(answer.status == 200, "\(answer.status) \(answer.body)")
            // First the checkpoint before the stop, then the one in it.
            try check(took > 5, "the restart took \(took) s")
            try cluster.waitUntilHealthy()
            try check(leader.postmasterPid != before, "PostgreSQL was not restarted")
        }
    }
}
