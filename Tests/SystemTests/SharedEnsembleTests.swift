import ClusterHarness
import Glibc
import TestServers
import Testing

/// A cluster on a ZooKeeper ensemble that somebody else runs.
@Suite(.serialized) struct SharedEnsembleTests {
    @Test(.timeLimit(.minutes(30)))
    func `all servers are replaced without a failed write, and a restarted agent finds the new ones`() async throws {
        var plan = ClusterPlan(.zooKeeper, ttl: 30, ensemble: 3)
        plan.members = 2
        plan.usesFollowersOnly = false
        plan.allowsReconfig = true
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            let standby = try #require(cluster.members.first { $0 !== leader })
            let writers = try Writers(cluster)
            var servers = cluster.storeServers.compactMap { $0 as? ZooKeeperServer }
            defer { for server in servers { server.stop() } }
            for _ in 1...3 {
                servers = try ZooKeeperServer.replacingFirst(of: servers)
                try waitUntil("the agents have saved the new server", within: 60) {
                    cluster.members.allSatisfy {
                        readText($0.stateDirectory + "/store-servers")?.contains(servers[2].address) == true
                    }
                }
            }
            let replaced = try #require(writers.acknowledgements.last).sent
            try cluster.stop(standby)
            try cluster.start(standby)
            try cluster.waitUntilHealthy()
            _ = try writers.waitForWrite(after: replaced + Double(cluster.ttl), within: 120)
            try writers.stop()
            let numbers = writers.acknowledgements.map(\.number)
            try check(numbers == Array(1...numbers.count), "a write has failed")
            tell("\(numbers.count) writes, none failed")
            let report = try cluster.matriarchWithoutURL(["doctor", "-c", leader.configuration]).output
            try check(report.contains("update zookeeper.hosts") && !report.contains("start that server"), report)
            try cluster.handOver(to: standby)
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a refused member key is reported until it is accepted`() async throws {
        var plan = ClusterPlan(.zooKeeper)
        plan.members = 2
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            let standby = try #require(cluster.members.first { $0 !== leader })
            let server = try #require(cluster.storeServers.first as? ZooKeeperServer)
            func list() throws -> String {
                try cluster.matriarchWithoutURL(["list", "-c", standby.configuration]).output
            }
            try cluster.stop(standby)
            try server.administer("setAcl /service/demo/members world:anyone:rda")
            try cluster.start(standby)
            try waitUntil("list names the key", within: 60, every: 0.5) {
                try list().contains("cannot create /service/demo/members/\(standby.name): the access list")
            }
            try server.administer("setAcl /service/demo/members world:anyone:cdrwa")
            try cluster.waitUntilHealthy()
            try waitUntil("the finding is gone", within: 30, every: 0.5) { try !list().contains("refuses") }
            try check(standby.logText.ranges(of: "the store refuses a request").count == 1, standby.logText)
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `the Java example finds the primary with Curator and with JDBC alone`() async throws {
        var plan = ClusterPlan(.zooKeeper)
        plan.members = 2
        plan.password = "example"
        try await TestCluster.with(plan) { cluster in
            let example = try ClientExamples(cluster).install("FindPrimary.java")
            let jars = ["curator-framework", "curator-client", "guava", "zookeeper", "jackson-databind", "postgresql"]
            let java = [
                programPath("java"), "-cp", jars.map { "/usr/share/java/\($0).jar" }.joined(separator: ":"), example,
            ]
            let hosts = cluster.members.map { "\($0.host.address):\($0.postgresPort)" }.joined(separator: ",")
            func requireFinding(_ primary: TestCluster.Member) throws {
                for way in [["curator", cluster.storeServers[0].address, "/service/demo"], ["jdbc", hosts]] {
                    let result = try CommandResult.run(
                        java + way, directory: cluster.directory, within: 180, environment: ["PGPASSWORD": "example"])
                    try check(result.output.contains("port \(primary.postgresPort) accepts writes"), result.output)
                }
            }
            let first = try cluster.leader()
            let second = try #require(cluster.members.first { $0 !== first })
            try requireFinding(first)
            // The key `leader` names the lost member until its lease expires, and then one that is not yet promoted.
            try cluster.killAll(first)
            try requireFinding(second)
        }
    }

    /// The procedure of docs/tasks/outages.md.
    @Test(.timeLimit(.minutes(30)), arguments: ["false", "quorum"])
    func `an operator gets writes back without the store, and the agents keep them`(mode: String) async throws {
        var plan = ClusterPlan(.zooKeeper)
        plan.members = 2
        plan.synchronousMode = mode
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            let standby = try #require(cluster.members.first { $0 !== leader })
            _ = try cluster.query(leader, "create table orders as select 1 as number")
            cluster.storeServers[0].kill()
            try waitUntil("the primary is a standby", within: 90) {
                try cluster.query(leader, "select pg_is_in_recovery()") == "t"
            }
            try cluster.requireCommand(["pause"], on: leader, status: 1, shows: "Writes without the store")

            for member in [standby, leader] { try cluster.stop(member) }
            unlink(leader.dataDirectory + "/standby.signal")
            let start = try cluster.pgctl(leader, "-o", "-c synchronous_standby_names=", "start")
            try check(start.status == 0, start.output)
            _ = try cluster.query(leader, "insert into orders values (2)")

            try startTogether(cluster.storeServers)
            try check(try cluster.pgctl(leader, "stop").status == 0, "the server does not stop")
            try cluster.start(leader)
            try waitUntil("the member leads again", within: 120) { try cluster.isWritable(leader) }
            try cluster.start(standby)
            try cluster.waitUntilHealthy(within: 120)
            try cluster.waitUntilReplayed(from: leader, by: standby)
            try check(try cluster.query(standby, "select sum(number) from orders") == "3", "a row is lost")
            try cluster.audit()
        }
    }
}
