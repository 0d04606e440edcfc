package import ClusterModel

/// What the guard reports without a request.
package enum GuardReport: Hashable, Sendable {
    /// The first report of a connection. Also sent after changes that have no report of their own, for example if
    /// PostgreSQL was promoted by hand, or if ``GuardStatus/isKilled`` has become true.
    case status(GuardStatus)
    case started(pid: Int32)
    /// The postmaster ended. `status` is `waitpid`'s; -1 for an adopted postmaster, whose status is unknown.
    case exited(pid: Int32, status: Int32)
    /// The guard now enforces the first deadline of a term.
    case armed(Fence)
    /// The guard refused a deadline, and why. `armed` is the term whose deadline it enforces instead.
    case refused(String, armed: Fence?)
    /// The guard is stopping PostgreSQL, and why. The term is over.
    case stopping(String)
    /// The guard sent SIGKILL, and to what.
    case killed(String)
    /// No process of PostgreSQL is left.
    case serverGone
    /// Why the watchdog cannot be used; nil: it can be used again.
    case watchdog(String?)
    /// The connection ended, and why. Always the last report. The guard goes on enforcing the last deadlines.
    case disconnected(String)
}
