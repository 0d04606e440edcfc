import HighAvailability
import SystemServices

/// The agent's part in its replacement by a new program.
extension Agent {
    /// Why a new agent should not replace this one now; nil if it may.
    package var obstacleToUpgrade: String? {
        if let why = machine.obstacleToAgentUpgrade { return why }
        let report = callbacks.report
        if !report.running.isEmpty || !report.waiting.isEmpty { return "a callback is running" }
        if surveys.work != nil { return "WAL is being archived" }
        if isRemovingKeptData { return "diverged data is being removed" }
        return nil
    }

    /// Writes pending records to disk, and calls `replace` unless an obstacle has appeared in the meantime. The state machine
    /// handles no event between the check and the call.
    ///
    /// - Parameter replace: returns only if it fails, with the reason.
    /// - Returns: why this agent keeps running.
    package func makeWay(_ replace: @Sendable () -> String) async -> String {
        let isWritten = await withDeadline(.seconds(1)) {
            await self.journal.flush()
            await self.recordsAreWritten()
            return true
        }
        guard isWritten == true else { return "the disk of state_dir does not respond" }
        return obstacleToUpgrade ?? replace()
    }
}
