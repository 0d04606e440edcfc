import ClusterModel
import HighAvailability
import PluginInterfaces
import PostgresControl
import Synchronization

/// A client that writes all the time, and measures how long it cannot.
final class DemoWriter: Sendable {
    /// A time without writes.
    struct Outage: Sendable {
        var length: Duration
        /// The member that took the last write before it, and the first one after it.
        var before: String
        var after: String
    }

    private struct State {
        /// The member that took the last write.
        var leader: String?
        /// When the first write was sent that failed; nil while all succeed.
        var failingSince: Instant?
        var outages: [Outage] = []
    }

    private let targets: [(name: String, target: ConnectionTarget)]
    private let state = Mutex(State())

    init(_ cluster: DemoCluster) {
        targets = cluster.members.map { member in
            let login = RoleLogin(user: "postgres", options: [ServerSetting("passfile", cluster.passfile)])
            let endpoint = ServerEndpoint(host: "127.0.0.1", port: member.postgresPort)
            return (
                member.name,
                ConnectionTarget(
                    endpoint: endpoint, login: login, applicationName: "matriarch demo",
                    sessionSettings: [ServerSetting("client_min_messages", "error")])
            )
        }
    }

    /// The member that takes writes now; nil if none does.
    var leader: String? { state.withLock { $0.failingSince == nil ? $0.leader : nil } }

    /// How to connect to a member.
    func target(of member: String) -> ConnectionTarget? { targets.first { $0.name == member }?.target }

    /// The outages that have ended since the last call.
    func takeOutages() -> [Outage] {
        state.withLock { state in
            defer { state.outages = [] }
            return state.outages
        }
    }

    /// Writes until the task is cancelled.
    func run() async {
        var next = 0
        while !Task.isCancelled {
            let (name, target) = targets[next % targets.count]
            next += 1
            do {
                let connection = try await PostgresConnection.connect(target, within: .milliseconds(500))
                // A replica would log the refusal of a write.
                guard try await connection.query("select pg_is_in_recovery()", within: .seconds(1)).value == "f" else {
                    fail(at: SystemClock.now())
                    continue
                }
                _ = try await connection.query(
                    "create table if not exists matriarch_demo (id int primary key, writes bigint)", within: .seconds(1)
                )
                try await write(to: connection, of: name)
            } catch {
                // The next member may be the leader.
                fail(at: SystemClock.now())
            }
            try? await Task.sleep(for: .milliseconds(10))
        }
    }

    private func write(to connection: PostgresConnection, of name: String) async throws {
        while true {
            let sent = SystemClock.now()
            do {
                _ = try await connection.preparedQuery(
                    "insert into matriarch_demo as d values (1, 1) on conflict (id) do update set writes = d.writes + 1",
                    within: .seconds(1))
            } catch {
                fail(at: sent)
                throw error
            }
            succeed(on: name)
            try await Task.sleep(for: .milliseconds(20))
        }
    }

    private func fail(at sent: Instant) {
        state.withLock { state in
            if state.failingSince == nil { state.failingSince = sent }
        }
    }

    private func succeed(on name: String) {
        let now = SystemClock.now()
        state.withLock { state in
            if let since = state.failingSince, let before = state.leader {
                state.outages.append(Outage(length: now - since, before: before, after: name))
            }
            state.failingSince = nil
            state.leader = name
        }
    }
}
