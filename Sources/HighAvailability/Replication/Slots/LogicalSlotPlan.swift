import ClusterModel

/// What the logical slots of this server need next.
struct LogicalSlotPlan: Hashable, Sendable {
    var changes: [LogicalSlotChange] = []
    /// Slots that are not made again, and why.
    var blocked: [String: String] = [:]

    /// - Parameters:
    ///   - isKeptByServer: whether PostgreSQL itself keeps the copies on the standbys.
    ///   - isStreaming: whether this standby follows a primary.
    ///   - hasPatroni: whether a member runs Patroni, which cannot copy a failover slot, and never stops trying.
    ///   - copied: the leader's slots of which a standby needs copies, whether or not they are permanent.
    ///   - failover: the leader's slots that PostgreSQL copies. Until a slot is one, a copy that Patroni has made is kept up.
    ///   - unwanted: slots that the configuration no longer has.
    ///   - leftBehind: other slots on a standby, from when it was the primary.
    ///   - doomed: incomplete copies, from which no client may go on.
    ///   - published: the positions of the leader's slots.
    init(
        isPrimary: Bool, isKeptByServer: Bool, isPaused: Bool = false, isStreaming: Bool = true,
        hasPatroni: Bool = false,
        wanted: [PermanentSlot], copied: Set<String> = [], failover: Set<String> = [],
        unwanted: Set<String> = [], leftBehind: Set<String> = [], doomed: Set<String> = [], slots: [ReplicationSlot],
        published: [String: LSN],
        replayed: LSN
    ) {
        for slot in slots where !slot.isPhysical {
            // It was made while this server was the primary, and is in the way of the copy. Without a primary, this server may
            // become the next one, and go on with it.
            let isInTheWay =
                isKeptByServer && !isPrimary && isStreaming
                && (wanted.contains { $0.name == slot.name } && (slot.isFailover || failover.contains(slot.name))
                    || slot.isFailover && (copied.contains(slot.name) || slot.isForTableSynchronization))
            if isPrimary, doomed.contains(slot.name) {
                changes.append(.dropAtOnce(slot.name))
            } else if isInTheWay || unwanted.contains(slot.name) || leftBehind.contains(slot.name), !slot.isActive,
                !isPaused, isPrimary || !slot.isSynced
            {
                // A standby drops PostgreSQL's copies by itself. They are still marked as synced after a promotion.
                changes.append(.drop(slot.name))
            }
        }
        let existing = Dictionary(slots.map { ($0.name, $0) }) { first, _ in first }
        for slot in wanted where !doomed.contains(slot.name) || !isPrimary {
            let found = existing[slot.name]
            if isPrimary {
                lead(
                    slot, found, isKeptByServer: isKeptByServer && !hasPatroni, isPublished: published[slot.name] != nil
                )
                continue
            }
            guard let found, !found.isActive, !found.isPhysical else { continue }
            if isKeptByServer, found.isFailover || failover.contains(slot.name) { continue }
            if !found.matches(slot) || !found.isUsable {
                if !isPaused { changes.append(.drop(slot.name)) }
            } else if let reached = published[slot.name], let database = slot.database, let own = found.confirmedLSN,
                min(reached, replayed) > own
            {
                changes.append(.advance(slot.name, database: database, to: min(reached, replayed)))
            }
        }
    }

    private mutating func lead(
        _ slot: PermanentSlot, _ found: ReplicationSlot?, isKeptByServer: Bool, isPublished: Bool
    ) {
        guard let found else {
            if isPublished {
                blocked[slot.name] = "it may have been used on another primary, and this member has no complete copy"
            } else {
                changes.append(.create(slot, isFailover: isKeptByServer))
            }
            return
        }
        if !found.matches(slot) {
            blocked[slot.name] = "there is another slot with this name"
        } else if found.isLost {
            blocked[slot.name] = "the WAL that it needs was removed, because of max_slot_wal_keep_size"
        } else if isKeptByServer, !found.isFailover, !found.isActive {
            changes.append(.protect(slot.name))
        }
    }
}
