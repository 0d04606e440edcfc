import ClusterModel
import Glibc
import PluginInterfaces
import SystemServices

/// Leaving a stream for good: the vote of a standby counts only if it receives nothing afterwards.
extension PostgresMonitor {
    /// Ends the WAL receiver after its upstream was removed from the configuration, and waits until no other can start.
    ///
    /// Uses the permanent session, because clients may have taken all other connections.
    package func endReceiver(within time: Duration) async throws(PostgresError) {
        let until = SystemClock.now() + time
        while try await query("SHOW primary_conninfo", until: until).value?.isEmpty == false {
            try await Postmaster.pause(.milliseconds(2))
        }
        // This session may have been signalled before the startup process, which asks for receivers. The postmaster takes
        // the next connection only after it has signalled all its processes.
        var isSignalled = false
        for endpoint in await endpoints() where !isSignalled {
            isSignalled = await blocking { ReadinessProbe.knock(endpoint, within: until - SystemClock.now()) } == true
        }
        guard isSignalled else { throw PostgresError(.timedOut, "the postmaster does not answer a new connection") }
        var end = ReceiverEnd()
        var hasSignalled = false
        while true {
            let result = try await query(Self.lastReceiverStatement, until: until)
            let receiver = result["receiver"].flatMap { Int32($0) }
            if let receiver, receiver > 1 {
                Self.terminate(receiver, insisting: hasSignalled)
                hasSignalled = true
            }
            let startup = result["startup"].flatMap { Int32($0) }
            let look = ReceiverEnd.Look(
                hasReceiver: receiver != nil, isRecovering: startup != nil, wait: result["wait"],
                replayed: result["replayed"].flatMap { LSN(text: $0) },
                runsCommand: startup.map(ProcessFacts.hasChildren) ?? false)
            if end.isCertain(look, at: SystemClock.now()) { return }
            try await Postmaster.pause(.milliseconds(2))
        }
    }

    /// A query that is sent has a second at least, because one that times out can cost the session.
    private func query(_ statement: String, until: Instant) async throws(PostgresError) -> QueryResult {
        let left = until - SystemClock.now()
        guard left > .zero else { throw PostgresError(.timedOut, "the WAL receiver did not exit in time") }
        return try await connected(until: until).0.simpleQuery(statement, within: max(left, .seconds(1)))
    }

    private static let lastReceiverStatement = """
        SELECT (SELECT pid FROM pg_stat_activity WHERE backend_type = 'walreceiver' LIMIT 1) AS receiver,
          s.pid AS startup, s.wait_event AS wait, pg_last_wal_replay_lsn()::text AS replayed
        FROM (SELECT 1) one LEFT JOIN pg_stat_activity s ON s.backend_type = 'startup'
        """
}

/// Judges whether a standby without an upstream will receive nothing more. Its startup process may have asked for a receiver
/// just before it read the new configuration.
struct ReceiverEnd {
    struct Look: Hashable {
        var hasReceiver: Bool
        /// Whether there is a startup process.
        var isRecovering = true
        /// What it waits for; nil: it works.
        var wait: String?
        var replayed: LSN?
        /// Whether it runs a command, such as `restore_command`.
        var runsCommand = false
    }

    /// How long a startup process that does something else must have been without a receiver.
    static let pause: Duration = .milliseconds(50)
    /// The first look without a receiver.
    private var first: (look: Look, at: Instant)?

    mutating func isCertain(_ look: Look, at now: Instant) -> Bool {
        if look.hasReceiver {
            first = nil
            return false
        }
        if !look.isRecovering { return true }
        // It has found nothing to stream from, and reads the configuration before its next attempt.
        if look.wait == "RecoveryRetrieveRetryInterval" { return true }
        guard let first else {
            self.first = (look, now)
            return false
        }
        if now - first.at < Self.pause { return false }
        // Paused, delayed, restoring or replaying: it is past the point at which it asks.
        let isElsewhere = look.runsCommand || look.wait.map { $0 != "RecoveryWalStream" } ?? false
        return isElsewhere || look.replayed.map { $0 > first.look.replayed ?? .zero } ?? false
    }
}
