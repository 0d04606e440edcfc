import ClusterHarness
import ClusterModel
import TestServers
import Testing

/// Rules in `pg_hba` that admit the applications, but not the agent.
@Suite(.serialized) struct LockedOutAgentTests {
    @Test(.timeLimit(.minutes(30)))
    func `clients go on writing, PostgreSQL can be restarted, and corrected rules take effect`() async throws {
        var plan = ClusterPlan(.embedded, ttl: 30)
        plan.members = 1
        try await TestCluster.with(plan) { cluster in
            let member = cluster.members[0]
            func request(_ method: String, _ path: String, _ body: JSONValue) throws {
                let answer = try LocalHTTP.call(method, port: member.restPort, path, body: body, within: 120)
                try check(answer.status == 200, "\(method) \(path): \(answer.status) \(answer.body)")
            }
            func write() throws {
                try waitUntil("the application writes", within: 120, every: 0.2) {
                    let session = try Session("host=127.0.0.1 port=\(member.postgresPort) user=shop dbname=postgres")
                    return try session.value("insert into orders default values returning true") == "t"
                }
            }
            _ = try cluster.query(member, "create role shop login; create table orders (); grant all on orders to shop")
            try request("PATCH", "/config", ["postgresql": ["pg_hba": ["host all shop 127.0.0.1/32 trust"]]])
            try write()
            // The agent loses its session in the first restart, and has none at the second.
            for _ in 0..<2 {
                let postmaster = member.postmasterPid
                // Until a few logins have been refused, the agent takes the server for one that is starting.
                try waitUntil("the restart is accepted", within: 120, every: 0.5) {
                    try request("POST", "/restart", [:])
                    return true
                }
                try check(member.postmasterPid != postmaster, "PostgreSQL was not restarted")
                try write()
            }
            try waitUntil("the agent names the cause", within: 120) {
                member.logText.contains("no pg_hba.conf entry")
            }
            let postmaster = member.postmasterPid
            try request("PATCH", "/config", ["postgresql": ["pg_hba": ["host all all 127.0.0.1/32 scram-sha-256"]]])
            try cluster.waitUntilHealthy(within: 120)
            try check(member.postmasterPid == postmaster, "the correction has needed a restart")
        }
    }
}
