import CLeaseGuard
package import ClusterModel
import Glibc

/// Requests to the guard.
///
/// Each call ends within its time limit. Cancelling the task does not end it earlier, so that the caller learns the
/// outcome. After `.refused` nothing has happened. After `.timedOut` or `.disconnected` it may have happened: ask for
/// the status.
extension GuardClient {
    /// Starts PostgreSQL as the guard's child.
    ///
    /// Arm the term first if the mode is enforced. Refused while processes of the previous PostgreSQL are left: wait
    /// for `.serverGone`. Returns as soon as the program runs, before PostgreSQL accepts connections.
    /// - Returns: the postmaster's process ID.
    package func start(_ request: PostmasterStart, within: Duration = .seconds(5)) async throws(GuardError) -> Int32 {
        guard let bytes = request.blob() else {
            throw GuardError(.invalid, "an argument or a variable holds a NUL")
        }
        guard bytes.count <= Int(MG_BLOB_LIMIT) else {
            throw GuardError(.invalid, "arguments and environment take \(bytes.count) bytes, the limit is 131072")
        }
        let blob = mg_blob_create(bytes, bytes.count)
        guard blob >= 0 else { throw GuardError(.invalid, "no memory for the arguments: \(describe(errno))") }
        var raw = new(MG_START)
        raw.mode = request.mode.rawValue
        raw.term = request.term?.raw ?? mg_term()
        raw.arguments = UInt32(request.arguments.count + 1)
        raw.environment = UInt32(request.environment.count)
        raw.blob_length = UInt32(bytes.count)
        return try await connection.ask(raw, blob: blob, within: within).pid
    }

    /// Sends a signal to the postmaster.
    package func signal(_ signal: PostmasterSignal, within: Duration = .seconds(2)) async throws(GuardError) {
        var raw = new(MG_SIGNAL)
        raw.signal =
            switch signal {
            case .fastShutdown: SIGINT
            case .smartShutdown: SIGTERM
            case .immediateShutdown: SIGQUIT
            case .reload: SIGHUP
            case .user1: SIGUSR1
            case .kill: SIGKILL
            }
        _ = try await connection.ask(raw, within: within)
    }

    /// Stops PostgreSQL at once: SIGQUIT to all its processes, SIGKILL after `killAfter`, at K at the latest.
    ///
    /// This cannot be undone, and the armed term is over. Wait for `.serverGone`.
    package func stopImmediately(killAfter: Duration = .milliseconds(500), within: Duration = .seconds(2))
        async throws(GuardError)
    {
        var raw = new(MG_STOP)
        raw.duration = killAfter.nanosecondsClamped
        _ = try await connection.ask(raw, within: within)
    }

    /// Promotes PostgreSQL: the guard creates the promote file and sends SIGUSR1.
    ///
    /// Refused unless a deadline of this term is armed and at least an eighth of the lease is left. The guard enforces
    /// the deadline from now on, although PostgreSQL is still in recovery. Set the mode `.primary` when recovery has
    /// ended.
    package func promote(dataDirectory: String, term: Fence, within: Duration = .seconds(2)) async throws(GuardError) {
        var raw = new(MG_PROMOTE)
        raw.term = term.raw
        _ = try await connection.ask(raw, text: dataDirectory, within: within)
    }

    /// Makes the guard watch a postmaster that it did not start. If the guard dies, this postmaster is not stopped.
    /// - Parameters:
    ///   - startTime: the result of `startTime(of:)`. Refused if another process has this ID by now. Nil: not compared.
    ///   - mode: `.adopted`, `.replica` or `.paused`; or `.primary` if `term` is armed.
    ///   - grace: an adopted primary that gets no term in this time is stopped.
    package func adopt(
        pid: Int32, startTime: UInt64?, dataDirectory: String, mode: GuardMode = .adopted, term: Fence? = nil,
        grace: Duration = .seconds(30), within: Duration = .seconds(2)
    ) async throws(GuardError) {
        var raw = new(MG_ADOPT)
        raw.pid = pid
        raw.start_time = startTime ?? 0
        raw.mode = mode.rawValue
        raw.term = term?.raw ?? mg_term()
        raw.duration = grace.nanosecondsClamped
        _ = try await connection.ask(raw, text: dataDirectory, within: within)
    }

    /// Sets what the guard enforces. It refuses to enforce less without a reason: see the module's page.
    /// - Parameters:
    ///   - term: needed for `.primary` and `.failsafe`, and armed.
    ///   - grace: needed for `.resumed`: how long a primary may run without a renewal (T).
    @discardableResult
    package func setMode(
        _ mode: GuardMode, term: Fence? = nil, grace: Duration = .zero, within: Duration = .seconds(2)
    ) async throws(GuardError) -> GuardStatus {
        var raw = new(MG_SET_MODE)
        raw.mode = mode.rawValue
        raw.term = term?.raw ?? mg_term()
        raw.duration = grace.nanosecondsClamped
        return GuardStatus(try await connection.ask(raw, within: within).status)
    }

    /// Names the watchdog device that resets the host if the guard hangs beyond the end of the lease.
    /// - Parameters:
    ///   - device: its path; empty: none.
    ///   - timeout: the longest time that may pass until it resets the host.
    ///   - isRequired: the guard then refuses a start as primary and a promotion without it.
    /// - Returns: why the device cannot be used; nil if it can. Later changes are reported as `.watchdog`.
    package func useWatchdog(
        _ device: String, timeout: Duration, isRequired: Bool, within: Duration = .seconds(2)
    ) async throws(GuardError) -> String? {
        var raw = new(MG_WATCHDOG)
        raw.mode = isRequired ? 1 : 0
        raw.duration = timeout.nanosecondsClamped
        let failure = try await connection.ask(raw, text: device, within: within).text
        return failure.isEmpty ? nil : failure
    }

    /// Asks the guard for its status.
    package func status(within: Duration = .seconds(2)) async throws(GuardError) -> GuardStatus {
        GuardStatus(try await connection.ask(new(MG_QUERY), within: within).status)
    }

    /// Ends the guard. Refused while any process of PostgreSQL is left.
    package func leave(within: Duration = .seconds(2)) async throws(GuardError) {
        _ = try await connection.ask(new(MG_LEAVE), within: within)
    }

    /// The start time of a process, in clock ticks since boot; nil if there is no such process.
    package static func startTime(of pid: Int32) -> UInt64? {
        let ticks = mg_start_time(pid)
        return ticks > 0 ? ticks : nil
    }

    private func new(_ type: mg_type) -> mg_request {
        var raw = mg_request()
        raw.header.type = UInt16(type.rawValue)
        return raw
    }
}
