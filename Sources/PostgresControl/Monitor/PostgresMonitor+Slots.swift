package import ClusterModel
import PluginInterfaces

extension PostgresMonitor {
    /// Changes replication slots one after the other, on the existing connection.
    ///
    /// If the server rejects a change, the others are still attempted.
    /// - Throws: the first failure.
    package func change(slots changes: [SlotChange], within time: Duration) async throws(PostgresError) {
        let until = SystemClock.now() + time
        let (connection, _) = try await connected(until: until)
        var failure: PostgresError?
        for change in changes {
            let (statement, parameters) = Self.statement(change)
            do throws(PostgresError) {
                _ = try await connection.query(statement, parameters, within: until - SystemClock.now())
            } catch {
                failure = failure ?? error
                if await !connection.isOpen { break }
            }
        }
        if let failure { throw failure }
    }

    /// Each statement checks the current state first, so a change that is already done or no longer allowed is not an
    /// error.
    private static func statement(_ change: SlotChange) -> (String, [String?]) {
        switch change {
        case .create(let name):
            (
                """
                SELECT pg_create_physical_replication_slot($1, true)
                WHERE NOT EXISTS (SELECT 1 FROM pg_replication_slots WHERE slot_name = $1)
                """, [name]
            )
        case .drop(let name):
            (
                """
                SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots
                WHERE slot_name = $1 AND slot_type = 'physical' AND NOT active
                """, [name]
            )
        case .advance(let name, let position):
            (
                """
                SELECT pg_replication_slot_advance(slot_name, $2::pg_lsn) FROM pg_replication_slots
                WHERE slot_name = $1 AND slot_type = 'physical' AND NOT active AND restart_lsn <= $2::pg_lsn
                """, [name, position.description]
            )
        }
    }
}
