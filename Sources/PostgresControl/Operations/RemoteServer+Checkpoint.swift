import ClusterModel
import PluginInterfaces

extension RemoteServer {
    /// Makes a checkpoint on this primary, and waits until a standby has replayed it: an incremental backup of the standby
    /// begins there.
    package func checkpoint(replayedBy standby: RemoteServer, within time: Duration) async throws(PostgresError) {
        let until = SystemClock.now() + time
        let refused = PostgresError(
            .refused, "cannot run a checkpoint on \(endpoint.host ?? ""): the pg_rewind user lacks the privilege")
        guard await rows("CHECKPOINT", [], until) != nil,
            let position = await rows("SELECT pg_current_wal_lsn()", [], until)?.value
        else { throw refused }
        while await standby.rows("SELECT pg_last_wal_replay_lsn() >= $1::pg_lsn", [position], until)?.value != "t" {
            guard SystemClock.now() < until else {
                throw PostgresError(
                    .timedOut, "\(standby.endpoint.host ?? "") has not replayed the WAL up to \(position)")
            }
            do {
                try await Task.sleep(for: .milliseconds(100))
            } catch {
                throw PostgresError(.cancelled, "the wait for a standby was cancelled")
            }
        }
    }
}
