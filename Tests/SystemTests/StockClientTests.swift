import ClusterHarness
import ClusterModel
import Glibc
import LocalCluster
import Synchronization
import TestServers
import Testing

/// Stock clients of Patroni clusters, on the ports of the examples. So one test runs after the other.
@Suite(.serialized, .enabled(if: geteuid() == 0, "only root can make network namespaces"))
struct StockClientTests {
    /// An application behind pgbouncer and HAProxy, which connects again after each error.
    private struct Application {
        let parameters: String
        private var session: Session?
        private var number = 0
        private(set) var acknowledged: Set<String> = []
        private var last = clockNow()
        /// The longest time without an acknowledged write.
        private var longest = 0.0

        init(_ parameters: String) {
            self.parameters = parameters
        }

        mutating func startMeasuring() {
            last = clockNow()
            longest = 0
        }

        /// Writes a row; returns the port of the server that has acknowledged it.
        @discardableResult
        mutating func write() -> String? {
            number += 1
            do {
                let open = try session ?? Session(parameters, within: 2)
                session = open
                let port = try open.value("insert into writes values (\(number)) returning inet_server_port()")
                acknowledged.insert("\(number)")
                longest = max(longest, clockNow() - last)
                last = clockNow()
                pauseFor(0.002)
                return port
            } catch {
                session = nil
                pauseFor(0.02)
                return nil
            }
        }

        mutating func write(until member: TestCluster.Member) throws {
            try waitUntil("writes reach \(member.name)", within: 60, every: 0) { write() == "\(member.postgresPort)" }
            tell("behind pgbouncer and HAProxy, no write was acknowledged for \(milliseconds(longest)) ms")
        }
    }

    @Test(
        "HAProxy, pgbouncer, libpq, vip-manager and check_patroni follow a switchover and a failover",
        .timeLimit(.minutes(30)), .enabled(if: StockClients.checkPatroni != nil, "check_patroni is not installed"))
    func clients() async throws {
        var plan = ClusterPlan(.etcd)
        plan.hasNetwork = true
        plan.synchronousMode = "true"
        try await TestCluster.with(plan) { cluster in
            let first = try cluster.leader()
            _ = try cluster.query(first, "create database app")
            let clients = try StockClients(cluster)
            defer { clients.stop() }
            try clients.requireWays(to: first)
            try Self.checkHealthy(cluster, clients, first)
            try Self.checkChanges(cluster, clients, first)

            try waitUntil("there is a table", within: 60) {
                try clients.psql("service=app", "create table if not exists writes (number int)")
            }
            var application = Application(
                "host=127.0.0.1 port=6432 user=postgres password=\(cluster.password) dbname=app")
            try application.write(until: first)
            application.startMeasuring()
            let switchover = try cluster.startMatriarch(["switchover", "--force"])
            while switchover.isRunning { application.write() }
            try check(switchover.exitStatus == 0, readText("\(cluster.directory)/command.log") ?? "no output")
            let second = try cluster.waitForLeader(otherThan: first, within: 60)
            try application.write(until: second)
            let rows = try waitUntil("the rows can be read", within: 60) {
                try clients.psql("service=app", "select number from writes")
            }
            let lost = application.acknowledged.subtracting(rows.split(separator: "\n").map(String.init))
            try check(lost.isEmpty, "\(lost.count) of \(application.acknowledged.count) writes are lost")
            try clients.requireWays(to: second)
            try clients.require(.critical, "node_tl_has_changed", "--timeline", "1", at: second)
            try clients.require(.ok, "cluster_has_replica")

            application.startMeasuring()
            try cluster.killAll(second)
            let third = try cluster.waitForLeader(otherThan: second, within: 60)
            try application.write(until: third)
            try clients.requireWays(to: third)
            try clients.require(.ok, "cluster_has_leader")
            try clients.require(.warning, "cluster_node_count")
            try clients.require(.warning, "cluster_has_replica")
            try clients.require(.unknown, "node_is_alive", at: second)
        }
    }

    /// Linux counts the time in which the peer reads nothing against `TCP_USER_TIMEOUT`. Each transfer has 40 MB, which
    /// is more than the buffers on its way hold.
    @Test("A COPY survives on each way while the server or the client reads nothing", .timeLimit(.minutes(30)))
    func waitingCopy() async throws {
        var plan = ClusterPlan(.etcd, ttl: 30)
        plan.hasNetwork = true
        try await TestCluster.with(plan) { cluster in
            let leader = try cluster.leader()
            _ = try cluster.query(leader, "create database app")
            let clients = try StockClients(cluster)
            defer { clients.stop() }
            try clients.requireWays(to: leader)
            // The first row waits, as it would for another transaction's lock.
            _ = try clients.psql(
                "service=app", "create unlogged table loads (number int check (number > 1 or pg_sleep(7) is not null))")
            let ways = [
                ("HAProxy", "host=127.0.0.1 port=5000 dbname=app"),
                ("pgbouncer", "host=127.0.0.1 port=6432 dbname=app"),
                ("libpq", "service=app"),
            ]
            let rows = "select repeat('x', 1000) from generate_series(1, 40000)"
            let statements = [
                ("load", "\\copy loads from program 'seq -f %01000g 40000'"),
                ("dump", "\\copy (\(rows)) to program 'sleep 7; cat >/dev/null'"),
            ]
            var transfers: [(process: LocalProcess, log: String)] = []
            for (way, connection) in ways {
                for (kind, statement) in statements {
                    let log = "\(cluster.directory)/\(kind)-\(way).log"
                    let process = try clients.startPsql(connection, statement, log: log)
                    transfers.append((process, log))
                }
            }
            for (process, log) in transfers {
                try process.waitForEnd(within: 60)
                try check(process.exitStatus == 0, "\(log): \(readText(log) ?? "no output")")
            }
            let loaded = try clients.psql("service=app", "select count(*) from loads")
            try check(loaded == "\(ways.count * 40000)", "\(loaded) rows were loaded")
        }
    }

    /// `MATRIARCH_ROUNDS=5` freezes five leaders. Tells how much of the time is the cluster's, and how much the client's way.
    @Test("HAProxy and pgbouncer follow a leader that was replaced before its lease ended", .timeLimit(.minutes(30)))
    func takeover() async throws {
        var plan = ClusterPlan(.etcd, ttl: 120)
        plan.hasNetwork = true
        plan.synchronousMode = "quorum"
        plan.dynamicLines = ["    takeover_after: 1s"]
        try await TestCluster.with(plan) { cluster in
            _ = try cluster.query(cluster.leader(), "create database app")
            let clients = try StockClients(cluster)
            defer { clients.stop() }
            try waitUntil("there is a table", within: 60) {
                try clients.psql("service=app", "create table if not exists writes (number int)")
            }
            for _ in 0..<cluster.environment.rounds {
                for member in cluster.members {
                    // Each end of a term makes its members more patient for ten minutes.
                    try cluster.killAgent(member)
                    try cluster.start(member)
                }
                try cluster.waitUntilHealthy()
                try waitUntil("both others may lead", within: 60) {
                    try cluster.list().count { $0["role"]?.string == "quorum_standby" } == 2
                }
                let old = try cluster.leader()
                try clients.requireWays(to: old)
                let frozen = try cluster.everything(old)
                defer { for pid in frozen { kill(pid, SIGCONT) } }
                let ways = try [("HAProxy", 5000), ("pgbouncer", 6432)].map { name, port in
                    let login = "host=127.0.0.1 port=\(port) user=postgres password=\(cluster.password) dbname=app"
                    return (name, try Way(login, notTo: old))
                }
                for pid in frozen { kill(pid, SIGSTOP) }
                let began = clockNow()
                let next = try waitUntil("another member takes writes", within: 60, every: 0.02) {
                    try cluster.members.first { member in
                        try member !== old && cluster.query(member, "select pg_is_in_recovery()") == "f"
                    }
                }
                let replaced = clockNow()
                let times = try ways.map { name, way in
                    "\(name) \(milliseconds(try way.wait(within: 60) - replaced)) ms later"
                }
                tell(
                    "\(next.name) took writes \(milliseconds(replaced - began)) ms after \(old.name) froze; "
                        + times.joined(separator: ", "))
            }
        }
    }

    /// A client in a thread of its own, which writes through a proxy until another member than the old leader answers.
    private final class Way: Sendable {
        private let reached = Mutex<Double?>(nil)

        init(_ login: String, notTo old: TestCluster.Member) throws {
            let port = "\(old.postgresPort)"
            try startThread { [self] in
                let end = clockNow() + 90
                var session: Session?
                while clockNow() < end {
                    do {
                        let open = try session ?? Session(login, within: 2)
                        session = open
                        // An application gives up a statement after a while, too.
                        let answer = try open.value(
                            "insert into writes values (1) returning inet_server_port()", within: 2)
                        if answer != port {
                            reached.withLock { $0 = clockNow() }
                            return
                        }
                        pauseFor(0.005)
                    } catch {
                        session = nil
                        pauseFor(0.02)
                    }
                }
            }
        }

        /// When the first write arrived there.
        func wait(within seconds: Double) throws -> Double {
            try waitUntil("writes go on behind the proxy", within: seconds) { reached.withLock { $0 } }
        }
    }

    /// Every check of check_patroni on a healthy cluster, with a synchronous and an asynchronous replica.
    private static func checkHealthy(
        _ cluster: TestCluster, _ clients: StockClients, _ leader: TestCluster.Member
    ) throws {
        try clients.require(.ok, "cluster_node_count")
        try clients.require(.ok, "cluster_has_leader")
        try clients.require(.ok, "cluster_has_replica", "--sync-critical", "1:")
        try clients.require(.ok, "cluster_has_scheduled_action")
        try clients.require(.ok, "cluster_is_in_maintenance")

        try clients.require(.ok, "node_is_alive", at: leader)
        try clients.require(.ok, "node_is_leader", at: leader)
        try clients.require(.ok, "node_is_primary", at: leader)
        try clients.require(.ok, "node_is_pending_restart", at: leader)
        let status = try LocalHTTP.call("GET", host: leader.host, port: leader.restPort, "/patroni").json
        let version = status?["patroni"]?["version"]?.string ?? "none"
        try clients.require(.ok, "node_patroni_version", "--patroni-version", version, at: leader)

        let standby = try cluster.list().first { $0["role"]?.string == "sync_standby" }?["name"]?.string
        guard let synchronous = cluster.members.first(where: { $0.name == standby }),
            let other = cluster.members.first(where: { $0 !== leader && $0 !== synchronous })
        else { throw SystemFailure("no synchronous standby") }
        try clients.require(.ok, "node_is_replica", "--is-sync", at: synchronous)
        try clients.require(.ok, "node_is_replica", "--is-async", "--max-lag", "10MB", at: other)
        try clients.require(.ok, "node_tl_has_changed", "--timeline", "1", at: other)
        try clients.require(.critical, "node_is_primary", at: other)
    }

    /// Its checks for what an operator has changed.
    private static func checkChanges(
        _ cluster: TestCluster, _ clients: StockClients, _ leader: TestCluster.Member
    ) throws {
        func matriarch(_ words: String...) throws {
            let result = try cluster.matriarch(words)
            try check(result.status == 0, "\(words): \(result.output)")
        }
        let hash = "\(cluster.directory)/hash"
        // The first run has nothing to compare with.
        try clients.require(.ok, "cluster_config_has_changed", "--state-file", hash, "--save")
        try matriarch("edit-config", "-s", "synchronous_mode=false", "-p", "wal_buffers=1MB", "--force")
        try clients.require(.critical, "cluster_config_has_changed", "--state-file", hash)
        try clients.require(.critical, "node_is_pending_restart", at: leader)

        try matriarch("switchover", "--scheduled", "2035-01-01T00:00:00+00:00", "--force")
        try clients.require(.critical, "cluster_has_scheduled_action")
        try matriarch("flush", "demo", "switchover", "--force")
        try matriarch("pause", "--wait")
        try clients.require(.critical, "cluster_is_in_maintenance")
        try matriarch("resume", "--wait")
    }
}
