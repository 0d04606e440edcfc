import CLeaseGuard
package import ClusterModel

/// The guard's state at one moment.
package struct GuardStatus: Hashable, Sendable {
    /// The guard's process ID.
    package var pid: Int32
    /// The running postmaster; nil if it has exited, even if some of its child processes are left.
    package var postmaster: Int32?
    /// Its data directory, until all its processes have exited.
    package var dataDirectory: String?
    /// The guard did not start this postmaster. If the guard dies, it is not stopped.
    package var isAdopted: Bool
    package var mode: GuardMode
    /// The armed term; nil if there is no deadline.
    package var term: Fence?
    /// The newest term that has ended. The guard accepts no more deadlines for it.
    package var endedTerm: Fence?
    package var quit: Instant?
    package var kill: Instant?
    /// The term's deadlines cannot change any more.
    package var isFrozen: Bool
    /// No process of PostgreSQL is left.
    package var acceptsNoWrites: Bool
    /// Every process of PostgreSQL that is left has a pending SIGKILL. None of them answers a client again.
    package var isKilled: Bool
    /// The guard is stopping PostgreSQL. This cannot be undone.
    package var isStopping: Bool
    /// PostgreSQL runs and will be stopped at the deadline.
    package var isEnforced: Bool
    /// What the guard lacks, each as a short sentence.
    package var degradations: [String]

    init(_ raw: mg_status) {
        func has(_ flag: UInt32) -> Bool { raw.flags & flag != 0 }
        let isArmed = has(MG_FLAG_ARMED)
        pid = raw.guard
        postmaster = raw.postmaster > 0 ? raw.postmaster : nil
        let directory = withUnsafePointer(to: raw) { String(cString: mg_status_directory($0)) }
        dataDirectory = directory.isEmpty ? nil : directory
        isAdopted = has(MG_FLAG_ADOPTED)
        mode = GuardMode(rawValue: raw.mode) ?? .none
        term = isArmed ? Fence(raw.term) : nil
        endedTerm = mg_term_is_none(raw.over) ? nil : Fence(raw.over)
        quit = isArmed ? Instant(nanoseconds: raw.quit) : nil
        kill = isArmed ? Instant(nanoseconds: raw.kill) : nil
        isFrozen = has(MG_FLAG_FROZEN)
        acceptsNoWrites = has(MG_FLAG_SILENT)
        isKilled = has(MG_FLAG_KILLED)
        isStopping = has(MG_FLAG_STOPPING)
        isEnforced = has(MG_FLAG_ENFORCED)
        degradations = Self.texts.filter { raw.degraded & $0.0 != 0 }.map(\.1)
    }

    static let texts: [(UInt32, String)] = [
        (MG_DEGRADED_MEMORY, "its memory is not locked"),
        (MG_DEGRADED_OOM, "the kernel may kill it when memory runs out"),
        (MG_DEGRADED_PRIORITY, "its priority is not raised"),
        (MG_DEGRADED_CHILDREN, "the kernel does not list child processes, so a slower search is used"),
        (MG_DEGRADED_WATCHDOG, "the watchdog cannot be used"),
        (MG_DEGRADED_TIMER, "it has no timer that kills it if it hangs"),
    ]
}

extension Fence {
    init(_ raw: mg_term) {
        self.init(era: raw.era, number: raw.number)
    }

    var raw: mg_term { mg_term(era: era, reserved: 0, number: number) }
}
