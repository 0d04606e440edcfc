import ClusterHarness
import Glibc
import LocalCluster
import Synchronization
import TestServers
import Testing

/// What clients notice of a change of leader, on each of their ways.
@Suite(.serialized, .enabled(if: geteuid() == 0, "only root makes networks")) struct ClientPathTests {
    /// Three switchovers, or with `MATRIARCH_ROUNDS=100` a hundred. Then the leader's host goes silent.
    @Test("Switchovers cost pgbouncer's clients no error, and a silent host holds no client", .timeLimit(.minutes(30)))
    func paths() async throws {
        try await TestCluster.with(ClientPaths.plan, starts: false) { cluster in
            let paths = try ClientPaths(cluster)
            defer { paths.stop() }
            let first = try cluster.leader()
            try Self.switchOver(cluster, paths, rounds: max(3, cluster.environment.rounds), endingAt: first)
            try Self.goSilent(cluster, paths, first)
        }
    }

    private static func switchOver(
        _ cluster: TestCluster, _ paths: ClientPaths, rounds: Int, endingAt first: TestCluster.Member
    ) throws {
        let clients = try paths.logins.prefix(3).map { ($0.name, try Client($0.text)) }
        defer { for (_, client) in clients { client.stop() } }
        var waits = clients.map { _ in [Double]() }
        let others = cluster.members.filter { $0 !== first }
        for round in 1...rounds {
            let candidate = round == rounds ? first : others[round % 2]
            let result = try cluster.matriarch(["switchover", "--force", "--candidate", candidate.name])
            try check(result.status == 0, "round \(round): \(result.output)")
            try cluster.waitUntilHealthy()
            for (index, (name, client)) in clients.enumerated() {
                let before = client.tally.writes
                try waitUntil("\(name) writes again", within: 60) { client.tally.writes > before + 20 }
                waits[index].append(client.takeLongestWait())
            }
        }
        for ((name, client), waits) in zip(clients, waits.map { $0.sorted() }) {
            let tally = client.tally
            tell(
                "\(name), \(rounds) switchovers: \(tally.errors) errors in \(tally.writes) writes, \(tally.refusals) refused "
                    + "connections; waits of \(milliseconds(waits[rounds / 2])) ms (median), \(milliseconds(waits[rounds - 1])) ms (longest)"
            )
        }
        let pooled = clients[0].1.tally
        try check(pooled.errors + pooled.refusals == 0, "pgbouncer's client had errors: \(pooled.lastError)")
        // The protocol cannot move a session.
        try check(clients[2].1.tally.errors <= rounds, "libpq had more than one error for each switchover")
    }

    private static func goSilent(_ cluster: TestCluster, _ paths: ClientPaths, _ leader: TestCluster.Member) throws {
        var waiting = try paths.logins.map { name, login in
            let session = try waitUntil("\(name) leads to the primary", within: 60, every: 0.2) {
                let session = try Session(login)
                return try session.value("select pg_is_in_recovery()") == "f" ? session : nil
            }
            try check(session.send("select pg_sleep(600)"), "\(name) takes no query")
            return (name, session)
        }
        try waitUntil("all queries run", within: 60) {
            try cluster.query(leader, "select count(*) from pg_stat_activity where wait_event = 'PgSleep'")
                == "\(waiting.count)"
        }
        // Keepalives run only once the query is acknowledged, which Linux delays by up to 200 ms.
        pauseFor(0.5)
        try cluster.network?.isolate(leader.host)
        defer { try? cluster.healNetwork() }
        let began = clockNow()
        try waitUntil("all clients are free", within: 60) {
            waiting.removeAll { name, session in
                if case .pending = session.outcome(within: 0) { return false }
                tell("\(name): a query on the silent host failed after \(milliseconds(clockNow() - began)) ms")
                return true
            }
            if waiting.isEmpty { return true }
            throw SystemFailure("these still wait: \(waiting.map(\.0))")
        }
        try cluster.healNetwork()
        try cluster.waitUntilHealthy(within: 120)
    }

    /// Updates the row that all clients share, in a transaction every 2 ms, and connects again 10 ms after an error.
    private final class Client: Sendable {
        struct Tally {
            var (writes, errors, refusals) = (0, 0, 0)
            var lastError = ""
            var longestWait = 0.0
            var isStopped = false
        }

        private let state = Mutex(Tally())
        var tally: Tally { state.withLock { $0 } }

        init(_ login: String) throws {
            try startThread { [self] in
                var session: Session?
                var last = clockNow()
                while !tally.isStopped {
                    do {
                        if session == nil { session = try Session(login) }
                        for statement in ["begin", "update totals set count = count + 1", "commit"] {
                            _ = try session?.value(statement, within: 30)
                        }
                        let now = clockNow()
                        state.withLock {
                            ($0.writes, $0.longestWait) = ($0.writes + 1, max($0.longestWait, now - last))
                        }
                        last = now
                        pauseFor(0.002)
                    } catch {
                        let wasConnected = session != nil
                        state.withLock { tally in
                            if wasConnected { tally.errors += 1 } else { tally.refusals += 1 }
                            tally.lastError = "\(error)"
                        }
                        session = nil
                        pauseFor(0.01)
                    }
                }
            }
        }

        func takeLongestWait() -> Double {
            state.withLock { tally in
                defer { tally.longestWait = 0 }
                return tally.longestWait
            }
        }

        func stop() { state.withLock { $0.isStopped = true } }
    }
}
