import ClusterHarness
import Glibc
import TestServers

/// Stock clients of Patroni clusters, with the files of `examples/clients` and one cluster's addresses.
///
/// They listen on the ports of the examples, so the cluster must have a network of its own.
final class StockClients {
    /// What check_patroni thinks, as its exit status.
    enum Verdict: Int32 {
        case ok, warning, critical, unknown
    }

    /// It is installed beside patronictl.
    static let checkPatroni = SystemEnvironment.variable("MATRIARCH_PATRONICTL").map { patronictl in
        "\(patronictl.dropLast("patronictl".count))check_patroni"
    }

    private let cluster: TestCluster
    private let examples: ClientExamples
    private let programs: ClientPrograms
    private var psqlEnvironment: [String: String] = [:]

    private static let address = "10.77.0.100"

    /// Starts HAProxy, pgbouncer, and vip-manager on each member's host. The cluster is on etcd and has the database `app`.
    init(_ cluster: TestCluster) throws {
        self.cluster = cluster
        examples = ClientExamples(cluster)
        programs = ClientPrograms(cluster)
        psqlEnvironment = [
            "HOME": cluster.directory, "PGUSER": "postgres", "PGPASSWORD": cluster.password,
            "PGSERVICEFILE": try examples.install("pg_service.conf"),
        ]
        _ = try examples.install("check_patroni.ini")
        let users = "\(cluster.directory)/userlist.txt"
        let secrets = try cluster.query(
            cluster.leader(), "select string_agg(format('\"%s\" \"%s\"', usename, passwd), E'\\n') from pg_shadow")
        try writePrivate("\(secrets)\n", to: users, account: cluster.environment.account)
        let pooler = try examples.install("pgbouncer.ini") {
            $0.replacing("/etc/pgbouncer/userlist.txt", with: users)
                .replacing("/var/run/postgresql", with: cluster.directory)
        }
        do {
            try programs.start("haproxy", "-db", "-f", try examples.balancer())
            try programs.start("pgbouncer", pooler)
            for member in cluster.members { try startAddressManager(member) }
        } catch {
            stop()
            throw error
        }
    }

    func stop() { programs.stop() }

    private func startAddressManager(_ member: TestCluster.Member) throws {
        let servers = cluster.storeServers.map { "http://\($0.address)" }.joined(separator: ", ")
        let configuration = try examples.install("vip-manager.yml") {
            $0.replacing("http://10.0.0.11:2379, http://10.0.0.12:2379, http://10.0.0.13:2379", with: servers)
                .replacing("10.0.0.100", with: Self.address).replacing("pg1", with: member.name)
        }
        let own = "\(member.directory)/vip-manager.yml"
        guard rename(configuration, own) == 0 else { throw SystemFailure("cannot make \(own)") }
        programs.keep(
            try LocalProcess(
                "vip-manager", [programPath("vip-manager"), "--config", own], account: nil,
                directory: member.directory, log: "\(member.directory)/vip-manager.log", on: member.host))
    }

    /// Runs psql; returns its output.
    func psql(_ connection: String, _ statement: String) throws -> String {
        let result = try CommandResult.run(
            ["\(cluster.environment.postgres)/psql", "-XAtqw", "-d", connection, "-c", statement],
            account: cluster.environment.account, directory: cluster.directory, environment: psqlEnvironment)
        try check(result.status == 0, "psql '\(connection)': \(result.output)")
        return result.output.split(separator: "\n").joined(separator: "\n")
    }

    /// Starts psql without waiting for it. `stop` ends it too.
    func startPsql(_ connection: String, _ statement: String, log: String) throws -> LocalProcess {
        let process = try LocalProcess(
            "psql", ["\(cluster.environment.postgres)/psql", "-XAtqw", "-d", connection, "-c", statement],
            account: cluster.environment.account, directory: cluster.directory, log: log, environment: psqlEnvironment)
        programs.keep(process)
        return process
    }

    /// Waits until every way for writes leads to this member, and every way for reads to another one.
    func requireWays(to primary: TestCluster.Member) throws {
        let ways = [
            ("HAProxy", "host=127.0.0.1 port=5000 dbname=app", "host=127.0.0.1 port=5001 dbname=app"),
            ("pgbouncer", "host=127.0.0.1 port=6432 dbname=app", "host=127.0.0.1 port=6432 dbname=app_read"),
            ("libpq", "service=app", "service=app_read"),
            ("libpq with read-only", "service=app", "service=app target_session_attrs=read-only"),
        ]
        for (name, writes, reads) in ways {
            try waitUntil("\(name) finds \(primary.name) for writes, and another member for reads", within: 60) {
                let ports = try [writes, reads].map { try psql($0, "select inet_server_port()") }
                let places = ports.map { port in cluster.members.first { "\($0.postgresPort)" == port }?.name ?? port }
                if places[0] == primary.name, places[1] != primary.name { return true }
                throw SystemFailure("it finds \(places)")
            }
        }
        try waitUntil("the virtual address is at \(primary.name) alone", within: 60) {
            let holders = try cluster.members.filter {
                try VirtualAddressTests.addresses($0.host).contains(Self.address)
            }
            if holders.map(\.name) == [primary.name] { return true }
            throw SystemFailure("it is at \(holders.map(\.name))")
        }
    }

    /// Waits until check_patroni comes to a verdict.
    ///
    /// - Parameter member: whom to ask; nil: the members in the example's file.
    func require(_ verdict: Verdict, _ arguments: String..., at member: TestCluster.Member? = nil) throws {
        guard let program = Self.checkPatroni else { throw SystemFailure("there is no check_patroni") }
        let place = member.map { ["-e", "http://\($0.host.address):\($0.restPort)"] } ?? []
        let words = place + arguments
        try waitUntil("check_patroni \(words.joined(separator: " ")): \(verdict)", within: 60, every: 0.2) {
            let result = try CommandResult.run(
                [program, "--config", "\(cluster.directory)/check_patroni.ini"] + words,
                account: cluster.environment.account, directory: cluster.directory)
            if result.status == verdict.rawValue { return true }
            throw SystemFailure("status \(result.status): \(result.output)")
        }
    }
}
