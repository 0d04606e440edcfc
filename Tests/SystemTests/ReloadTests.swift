import ClusterHarness
import ClusterModel
import Glibc
import TestServers
import Testing

/// Settings that change while the agents run.
@Suite(.serialized) struct ReloadTests {
    private static func edit(
        _ cluster: TestCluster, _ member: TestCluster.Member, _ change: (String) -> String
    ) throws {
        guard let text = readText(member.configuration) else { throw SystemFailure("no \(member.configuration)") }
        try writePrivate(change(text), to: member.configuration, account: cluster.environment.account)
    }

    private static func waitForLog(_ member: TestCluster.Member, _ words: String, count: Int = 1) throws {
        try waitUntil("\(member.name) logs '\(words)'", within: 60) {
            (readText(member.log) ?? "").split(separator: "\n").count { $0.contains(words) } >= count
        }
    }

    @Test("A reload applies callbacks and the log format", .timeLimit(.minutes(30))) func reload() async throws {
        var plan = ClusterPlan(.embedded)
        plan.members = 1
        try await TestCluster.with(plan) { cluster in
            let member = cluster.members[0]
            let told = "\(cluster.directory)/told"
            try Self.edit(cluster, member) { text in
                text.replacing(
                    "postgresql:\n  listen", with: "postgresql:\n  callbacks: {on_reload: 'touch \(told)'}\n  listen")
                    + "\nlog: {format: 'agent|%(levelname)s|%(message)s', deduplicate_heartbeat_logs: true}\n"
            }
            member.agent?.send(SIGHUP)
            try waitUntil("the new callback is called", within: 60) { access(told, F_OK) == 0 }
            member.agent?.send(SIGHUP)
            try Self.waitForLog(member, "agent|INFO|configuration reloaded")
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a new agent gives a running server what was edited in its file, and otherwise reloads nothing`() async throws
    {
        var plan = ClusterPlan(.embedded)
        plan.members = 2
        plan.ttl = 30
        plan.synchronousMode = "quorum"
        plan.parameters = ["work_mem": "5MB", "temp_buffers": "9MB"]
        let rules = "host all all all scram-sha-256, host replication all all scram-sha-256"
        plan.postgresqlLines = ["  pg_hba: [\(rules)]", "  recovery_conf: {recovery_min_apply_delay: 1ms}"]
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            func restartAgent(of member: TestCluster.Member, _ old: String, _ new: String) throws {
                try cluster.edit(member, [(old, new)])
                try cluster.replaceAgent(member)
            }
            func expect(_ member: TestCluster.Member, _ query: String, _ answer: String) throws {
                try waitUntil("\(query) is \(answer) on \(member.name)", within: 60) {
                    try cluster.query(member, query) == answer
                }
            }
            for member in cluster.members {
                let started = try cluster.query(member, "SELECT pg_postmaster_start_time()")
                try restartAgent(of: member, "work_mem: 5MB", "work_mem: 6MB")
                try expect(member, "SHOW work_mem", "6MB")
                try restartAgent(of: member, "    temp_buffers: 9MB\n", "")
                try expect(member, "SHOW temp_buffers", "8MB")
                try restartAgent(of: member, "pg_hba: [", "pg_hba: [host all nobody all reject, ")
                try expect(member, "SELECT count(*) FROM pg_hba_file_rules WHERE auth_method = 'reject'", "1")
                if member.name != leader.name {
                    try restartAgent(of: member, "delay: 1ms", "delay: 2ms")
                    try expect(member, "SHOW recovery_min_apply_delay", "2ms")
                }
                try cluster.waitUntilHealthy()
                func reloads() -> Int { (readText(member.log) ?? "").ranges(of: "reloading PostgreSQL").count }
                let before = reloads()
                try cluster.replaceAgent(member)
                // Gives the agent a round through the store.
                try cluster.set(["maximum_lag_on_failover": member.name == leader.name ? 2_000_000 : 3_000_000])
                try cluster.waitUntilHealthy()
                #expect(reloads() == before)
                #expect(try cluster.query(member, "SELECT pg_postmaster_start_time()") == started)
            }
            #expect(try cluster.query(leader, "SHOW synchronous_standby_names") != "")
            // Outside a synchronous mode, the list is the operator's.
            try cluster.set(["synchronous_mode": false])
            try expect(leader, "SHOW synchronous_standby_names", "")
            try restartAgent(of: leader, "work_mem: 6MB", "work_mem: 6MB\n    synchronous_standby_names: '*'")
            try expect(leader, "SHOW synchronous_standby_names", "*")
        }
    }
}
