import ClusterModel
import ClusterReports
import HighAvailability
import PluginInterfaces
import PostgresControl
import SystemServices

/// The WAL segment that the primary is writing, which a recent recovery target requires.
enum CurrentWAL {
    private static let timeout = Duration.seconds(60)

    /// Has the primary archive everything that it has written. A failure is only a warning, because an older target does not
    /// need this WAL.
    static func archive(on leader: ClusterReport.Member, layout: PostgresLayout) async throws {
        let terminal = CommandEnvironment.current
        terminal.writeLine("Archiving the current WAL of \(leader.name)")
        do throws(PostgresError) {
            try await PostgresConnection.with(leader.connection(from: layout), within: .seconds(10), switchAndWait)
        } catch {
            try Task.checkCancellation()
            terminal.complain(
                "warning: cannot archive the current WAL: \(error)\n  If the target is not in the archive yet, run "
                    + "`SELECT txid_current()` and then `SELECT pg_switch_wal()` on \(leader.name), and try again.")
        }
    }

    private static func switchAndWait(_ server: PostgresConnection) async throws(PostgresError) {
        let deadline = SystemClock.now() + timeout
        // A recovery reaches a target time only when it finds a later commit.
        _ = try await server.simpleQuery("SET synchronous_commit = local; SELECT txid_current()", within: timeout)
        let segment = try await server.query("SELECT pg_walfile_name(pg_switch_wal())", [], within: timeout).value ?? ""
        let waiting =
            "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready' AND left(name, 24) <= $1"
        while try await server.query(waiting, [segment], within: timeout).value != "0" {
            guard SystemClock.now() < deadline, (try? await Task.sleep(for: .milliseconds(100))) != nil else {
                throw PostgresError(.timedOut, "\(segment) was not archived within \(timeout.secondsText)")
            }
        }
    }
}

extension ClusterReport.Member {
    /// How the superuser of a member's host reaches this member's server.
    func connection(from layout: PostgresLayout) -> ConnectionTarget {
        var target = ConnectionTarget(local: layout)
        if name != layout.memberName, let host { target.endpoint = ServerEndpoint(host: host, port: port ?? 5432) }
        return target
    }
}
