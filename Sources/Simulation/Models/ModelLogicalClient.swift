package import ClusterModel

/// The client of a failover slot. It reads from every running primary, including one that is cut off or has been replaced.
package struct ModelLogicalClient {
    /// The highest position that it has received on each branch.
    var received: [Int: LSN] = [:]
    /// Why no guarantee applies at the moment, and the earliest time at which one may apply again.
    package var gap: (excuse: Excuse, until: Instant)?
    /// The branches that a leader was allowed to leave behind. A former primary may still send from them.
    var abandoned: [Int: Excuse] = [:]
    /// The members that it has overtaken because their slots were created at a position that they had not reached.
    package var overtaken: Set<String> = []

    static let slotName = "subscriber"

    package func isCovered(by postgres: ModelPostgres) -> Bool {
        received.allSatisfy { $0.value <= postgres.end(ofBranch: $0.key) }
    }

    package func has(_ position: LSN, of postgres: ModelPostgres) -> Bool {
        received[postgres.branch(at: position)] ?? .zero >= position
    }
}

/// `synchronized_standby_slots`, as in PostgreSQL 17 and later.
package struct ModelStandbySlots {
    var inFile = ""
    package var inEffect = ""
    /// The physical slots whose position no standby has confirmed yet.
    package var unconfirmed: Set<String> = []

    package var names: [String] { inEffect.split(separator: ",").map(String.init) }
}

extension ModelPostgres {
    /// How far a logical sender may go: to the position that all listed slots have reached. A missing slot blocks it.
    var logicalLimit: LSN { (standbySlots?.names ?? []).reduce(lsn) { min($0, slots[$1] ?? .zero) } }

    /// How much of a branch this server has.
    package func end(ofBranch number: Int) -> LSN {
        branch.number == number ? lsn : past.last { $0.branch.number == number }?.end ?? .zero
    }

    /// The number of the branch on which the WAL before this position was written.
    package func branch(at position: LSN) -> Int { (past.first { position <= $0.end }?.branch ?? branch).number }

    /// A standby reports its position as soon as it has connected. That can also move its slot back.
    mutating func confirm(_ position: LSN, through slot: String) {
        slots[slot] = position
        standbySlots?.unconfirmed.remove(slot)
    }

    /// The client's slot on a primary, or its copy on a standby.
    var failoverSlot: ReplicationSlot {
        var slot = ReplicationSlot(
            name: ModelLogicalClient.slotName, isPhysical: false, isActive: isWritable, restartLSN: lsn)
        slot.isFailover = true
        slot.isSynced = run?.isPrimary == false
        return slot
    }
}
