import Glibc
import PluginInterfaces

extension Postmaster {
    /// Throws if a server runs on a data directory, a single-user one included.
    ///
    /// Whatever writes into a data directory without a server, or moves one, asks this first: another program may have
    /// started PostgreSQL there at any time. Blocks briefly: reads `postmaster.pid`.
    package static func requireNone(on dataDirectory: String) throws(PostgresError) {
        guard let server = running(dataDirectory: dataDirectory, includesSingleUser: true) else { return }
        throw PostgresError(
            .refused,
            "process \(server.processID) of PostgreSQL is running on \(dataDirectory), so the directory is left unchanged"
        )
    }
}
