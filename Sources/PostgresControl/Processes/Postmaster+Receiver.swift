import ClusterModel
import Glibc
import Logging
import PluginInterfaces

/// After losing its upstream, a standby waits for `wal_retrieve_retry_interval` (5 s) between attempts. A reload wakes
/// its startup process.
extension Postmaster {
    /// Makes the running standby connect to its upstream now.
    ///
    /// The reload also wakes a postmaster that has missed the request for a new receiver: before PostgreSQL 16 that
    /// may take 15 s.
    package func wakeReceiver(_ monitor: PostgresMonitor, within time: Duration) async throws(PostgresError) {
        let until = SystemClock.now() + time
        // Commits may be waiting for this standby.
        if let process = running() { try await reload(process) }
        do throws(PostgresError) {
            guard try await monitor.endHangingReceiver(within: time / 2) else { return }
        } catch {
            // The standby may not accept connections yet.
            return logger.debug("cannot check the WAL receiver: \(error)")
        }
        guard SystemClock.now() < until, let process = running() else { return }
        try await reload(process)
    }

    /// Waits until a server is a primary after its promotion signal; false if it ended or the time is up.
    ///
    /// If the signal arrives while a WAL receiver is being started, the startup process notices it only after its
    /// pause. It also waits for the receiver to exit, which one that is ahead of its upstream does not do by itself.
    package func waitForPromotion(
        _ process: RunningPostmaster, monitor: PostgresMonitor? = nil, within time: Duration
    ) async throws(PostgresError) -> Bool {
        let until = SystemClock.now() + time
        var patience = Duration.milliseconds(250)
        while try await waitForControlState([.inProduction], process: process, within: patience) == nil {
            guard process.isRunning, SystemClock.now() < until else { return false }
            try await reload(process)
            _ = try? await monitor?.endHangingReceiver(after: .zero, within: .seconds(1))
            patience = min(patience * 2, .seconds(60))
        }
        return true
    }
}

extension PostgresMonitor {
    /// A receiver that has been connecting for longer than this is probably waiting for a host that was down when it
    /// started.
    static let longestConnecting: Duration = .seconds(3)

    /// Ends a WAL receiver that has been connecting for too long, and waits until it has ended. Returns whether there
    /// was one.
    ///
    /// The kernel tries to reach a host that is down for two minutes, and PostgreSQL has no timeout for this. Only a
    /// signal ends the receiver, because it is not a session.
    @discardableResult
    func endHangingReceiver(after age: Duration = longestConnecting, within time: Duration) async throws(PostgresError)
        -> Bool
    {
        let until = SystemClock.now() + time
        let (connection, _) = try await connected(until: until)
        let answer = try await connection.query(
            Self.hangingReceiver, [String(age.seconds)], within: until - SystemClock.now())
        guard let number = answer.value.flatMap({ Int32($0) }), number > 1,
            let receiver = RunningPostmaster(processID: number)
        else { return false }
        while SystemClock.now() < until {
            Self.terminate(number, insisting: true)
            if try await Postmaster.waitForExit(of: receiver, within: .milliseconds(50)) { return true }
        }
        return false
    }

    /// - Parameter insisting: whether to repeat the signal for a millisecond. In PostgreSQL 14 to 17, a signal only makes a receiver
    ///   that waits for its upstream to catch up ask that server again. It exits if another one arrives before the answer.
    static func terminate(_ receiver: Int32, insisting: Bool) {
        let until = SystemClock.now() + (insisting ? .milliseconds(1) : .zero)
        while kill(receiver, SIGTERM) == 0, SystemClock.now() < until { sched_yield() }
    }

    private static let hangingReceiver = """
        SELECT a.pid FROM pg_stat_activity a WHERE a.backend_type = 'walreceiver'
          AND a.backend_start < clock_timestamp() - $1::float8 * interval '1 second'
          AND NOT EXISTS (SELECT 1 FROM \(connectedReceiver) r WHERE r.pid = a.pid)
        """
}
