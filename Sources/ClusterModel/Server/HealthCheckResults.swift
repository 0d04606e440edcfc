/// What the agent's own session shows of the server's health.
package enum SessionCheck: Hashable, Sendable {
    /// `flushed`: nil on a standby. `isAwaited`: sessions wait for WAL beyond it.
    case answered(flushed: LSN?, isAwaited: Bool, use: ServerUse? = nil)
    /// The server refuses new sessions.
    case recovering
    /// `flushed`: the position, while a smart shutdown waits for other sessions.
    case shuttingDown(flushed: LSN?)
    /// It has refused the login or has no free connection, so it accepts connections as such.
    case refused
    case noAnswer
}

/// The traces of a server's clients. Only their changes matter.
package struct ServerUse: Hashable, Sendable {
    /// Changes when a session works, or a standby replays WAL.
    package var work: String
    /// When the newest session began.
    package var newestSession: Int64
    /// How often the postmaster has woken up, as it does for each attempt to connect.
    package var wakeUps: UInt64
    /// The same for the autovacuum launcher. Each of its workers wakes it as often as the postmaster.
    package var launcherWakeUps: UInt64 = 0
    /// False if the postmaster is busy, suspended or waiting for a disk.
    package var isPostmasterAsleep: Bool

    package init(work: String, newestSession: Int64, wakeUps: UInt64, isPostmasterAsleep: Bool = true) {
        self.work = work
        self.newestSession = newestSession
        self.wakeUps = wakeUps
        self.isPostmasterAsleep = isPostmasterAsleep
    }
}

/// What a new login shows of the server's health.
package enum LoginCheck: Hashable, Sendable {
    case passed
    /// The server was not reached in time, which other checks judge.
    case unanswered
    /// The server does not admit the agent, or has no free connection.
    case refused
    /// The server cannot start the session, because of an error of its own.
    case failed(String)
}

/// How much work a server's processes have done. Comparing two samples distinguishes a slow server from a hung one.
package struct ServerActivity: Hashable, Sendable {
    /// Processor time in clock ticks.
    package var postmaster: UInt64
    /// Grows while the startup process or the checkpointer does anything.
    package var recovery: UInt64
    /// The clients' sessions that are waiting for a disk, and how often each has gone to sleep.
    package var waitingSessions: [Int32: UInt64]

    package init(postmaster: UInt64, recovery: UInt64, waitingSessions: [Int32: UInt64] = [:]) {
        self.postmaster = postmaster
        self.recovery = recovery
        self.waitingSessions = waitingSessions
    }
}
