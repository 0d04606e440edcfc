package import ClusterModel

/// The deadlines of one term. The agent computes them from a proven renewal, the guard enforces them.
///
/// The guard sends SIGQUIT at `quit` and SIGKILL at `kill`. No process of PostgreSQL may be left at `end`. It refuses
/// deadlines that are not in the order `quit < kill <= end`, that are earlier than before in the same term (unless the agent
/// says that it shortens them), or that are more than `granted` away.
package struct GuardDeadline: Hashable, Sendable {
    /// The term that these deadlines belong to.
    package var term: Fence
    /// Q: SIGQUIT to every process of PostgreSQL.
    package var quit: Instant
    /// K: SIGKILL to every process of PostgreSQL.
    package var kill: Instant
    /// E': the end of the lease, less an allowance for clocks of different rates.
    package var end: Instant
    /// T: the lifetime that the store granted.
    package var granted: Duration

    package init(term: Fence, quit: Instant, kill: Instant, end: Instant, granted: Duration) {
        self.term = term
        self.quit = quit
        self.kill = kill
        self.end = end
        self.granted = granted
    }
}
