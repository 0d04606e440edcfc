import ClusterHarness
import Glibc
import TestServers

/// The ways from a client to the primary, with the files of `examples/clients`. The cluster has a network of its own.
final class ClientPaths {
    private static let outside = "10.77.0.1"
    private let cluster: TestCluster
    private let examples: ClientExamples
    private let programs: ClientPrograms
    /// By name: what libpq needs.
    private(set) var logins: [(name: String, text: String)] = []

    /// A cluster whose members call `pgbouncer.py`.
    static var plan: ClusterPlan {
        let command = "@DIR@/../pgbouncer.py --pgbouncer 'host=\(outside) port=6432 user=postgres' --database app"
        var plan = ClusterPlan(.zooKeeper, ttl: 10)
        plan.hasNetwork = true
        plan.postgresqlLines = [
            "  pre_switchover: >-", "    \(command) pause", "  callbacks:", "    on_role_change: >-",
            "      \(command) --config @DIR@/../6432-{member}.ini",
        ]
        return plan
    }

    /// Starts the cluster too.
    init(_ cluster: TestCluster) throws {
        self.cluster = cluster
        examples = ClientExamples(cluster)
        programs = ClientPrograms(cluster)
        _ = try CallbackScript.install("pgbouncer.py", in: cluster.directory)
        try cluster.startAll()
        let leader = try cluster.leader()
        _ = try cluster.query(leader, "create database app")
        try writePrivate("\"postgres\" \"\"\n", to: "\(cluster.directory)/users", account: cluster.environment.account)
        // The first one shows what the script does without any timeout, the second one what the timeouts do alone.
        for member in cluster.members { _ = try pooler(6432, to: member, hasTimeouts: false) }
        try programs.start("pgbouncer", try pooler(6432, to: leader, hasTimeouts: false))
        try programs.start("pgbouncer", try pooler(6433, to: leader, hasTimeouts: true))
        try programs.start("haproxy", "-db", "-f", try examples.balancer())
        let service = try readFile(try examples.install("pg_service.conf")).split(separator: "\n")
            .drop { $0 != "[app]" }.dropFirst().prefix { !$0.hasPrefix("[") }.filter { !$0.hasPrefix("#") }
        logins = [
            ("pgbouncer with its script", "host=127.0.0.1 port=6432"), ("HAProxy", "host=127.0.0.1 port=5000"),
            ("libpq", service.joined(separator: " ")), ("pgbouncer alone", "host=127.0.0.1 port=6433"),
        ].map { ($0, "\($1) dbname=app user=postgres password=\(cluster.password)") }
        for (name, login) in logins {
            _ = try waitUntil("\(name) leads to the primary", within: 60, every: 0.2) {
                try Session(login).value("create table if not exists totals as select 0 as count")
            }
        }
    }

    func stop() { programs.stop() }

    /// The example's file, but straight to a member, and without logins of its own.
    private func pooler(_ port: Int, to member: TestCluster.Member, hasTimeouts: Bool) throws -> String {
        let target =
            "host=\(member.host.address) port=\(member.postgresPort) user=postgres password=\(cluster.password)"
        return try examples.install("pgbouncer.ini", as: "\(port)-\(member.name).ini") { text in
            text.replacing("* = host=127.0.0.1 port=5000", with: "app = \(target)").replacing("6432", with: "\(port)")
                .replacing("scram-sha-256", with: "trust\nadmin_users = postgres")
                .replacing("/etc/pgbouncer/userlist.txt", with: "\(cluster.directory)/users")
                .replacing("/var/run/postgresql", with: "").replacing(
                    "\ntcp_", with: hasTimeouts ? "\ntcp_" : "\n; tcp_")
        }
    }
}
