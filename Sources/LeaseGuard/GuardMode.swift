/// The state of PostgreSQL, which decides what the guard enforces.
package enum GuardMode: UInt32, Sendable, Hashable, CaseIterable {
    /// Nothing is running.
    case none = 0
    /// A new cluster without clients. Stopped as soon as the agent's connection ends.
    case bootstrap = 1
    /// A standby. There is no deadline, but it is stopped if it becomes a primary without a term.
    case replica = 2
    /// The promote signal was sent. The deadline is enforced, although PostgreSQL may be in recovery. Only `promote`
    /// sets it.
    case promoting = 3
    /// The deadline is enforced.
    case primary = 4
    /// As `primary`; the deadline comes from the other members' grants.
    case failsafe = 5
    /// PostgreSQL is being stopped. The deadlines cannot change any more.
    case stopping = 6
    /// Nothing is enforced.
    case paused = 7
    /// After a pause: the deadline is enforced from the first renewal on. A primary without a renewal in time is
    /// stopped.
    case resumed = 8
    /// Not started by this guard. As `resumed`, until the agent sets another mode.
    case adopted = 9
}
