import ClusterHarness
import Glibc
import Synchronization
import TestServers

/// More work than the machine can do: busy loops, and clients that commit without a pause. All are threads, so none
/// outlives the campaign.
final class Overload: Sendable {
    static let loops = 4 * max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN)))
    private static let clients = 16

    /// The connection string of the primary.
    private let way: String
    private let isStopping = Atomic(false)
    private let committed = Mutex(0)

    init(_ way: String) {
        self.way = way
    }

    var commits: Int { committed.withLock { $0 } }
    private var stops: Bool { isStopping.load(ordering: .relaxed) }

    func start() throws {
        // The same few rows are updated, so that the data does not grow however long it takes.
        _ = try Session(way).value(
            "create table if not exists overload as select id, 0::bigint as counter from generate_series(1, 160) id")
        for client in 0..<Self.clients { try startThread { self.update(client) } }
        for _ in 0..<Self.loops { try startThread { self.spin() } }
    }

    /// Each thread ends after its current statement.
    func stop() { isStopping.store(true, ordering: .relaxed) }

    private func spin() {
        while !stops {}
    }

    private func update(_ client: Int) {
        let statement = "update overload set counter = counter + 1 where id % \(Self.clients) = \(client)"
        while !stops {
            do {
                let session = try Session(way)
                while !stops {
                    _ = try session.value(statement)
                    committed.withLock { $0 += 1 }
                }
            } catch {
                // An overloaded server may be too slow for a client, which then connects again.
                pauseFor(0.1)
            }
        }
    }
}
