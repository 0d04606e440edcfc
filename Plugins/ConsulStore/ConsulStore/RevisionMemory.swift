import ClusterModel

/// Remembers the newest state that was seen.
///
/// The index of a tree is the highest ModifyIndex in it, including deletions while their tombstones exist (about
/// 15 minutes). So it can go back although the data did not, when the tombstone of the last change is reaped. It
/// also goes back when the servers' state was replaced (a restored snapshot, an emptied data directory). So an
/// index below the highest one seen proves nothing by itself:
/// - If the request was sent before the higher index was seen, the answer is older: drop it.
/// - If the answer needed no quorum, it may come from a server that is behind: drop it.
/// - A `?consistent` read that was sent *after* the higher index was seen is newer, because the leader confirmed
///   its role after the request: accept it. The core never sees a lower number: it gets the highest one until the
///   servers' own exceeds it. Only if keys went back does a new era start, with the servers' number.
struct RevisionMemory: Sendable {
    /// What to do with an answer.
    enum Verdict: Hashable, Sendable {
        case accepted(StoreRevision)
        /// Accept it. Keys have reappeared or are older than before, so the servers' state was replaced.
        case acceptedThoughOlder(StoreRevision)
        /// Older than what was seen: read again.
        case dropped
    }

    /// The highest index of the current state.
    private(set) var index: UInt64 = 0
    /// When it was seen.
    private var seenAt: Instant = .distantPast
    /// The highest number that was passed to the core in this era.
    private(set) var told: UInt64 = 0
    /// The keys of the last accepted answer by path, and its index.
    private(set) var entries: [String: ConsulEntry] = [:]
    private var entriesIndex: UInt64 = 0

    /// How often the servers' state was replaced.
    private(set) var era: UInt32 = 0

    var revision: StoreRevision { StoreRevision(era: era, number: told) }

    mutating func accept(
        _ answered: [ConsulEntry], index answeredIndex: UInt64, requestedAt: Instant, now: Instant,
        isConsistent: Bool
    ) -> Verdict {
        // The header is the highest index, unless the server is behind.
        let number = max(answeredIndex, answered.map(\.modifyIndex).max() ?? 0)
        if number < index, !isConsistent || requestedAt <= seenAt { return .dropped }
        let wentBack = isConsistent && requestedAt > seenAt && goesBack(answered)
        if number != index || wentBack { seenAt = now }
        index = number
        if wentBack {
            // These numbers belong to another state and cannot be compared with earlier ones.
            era &+= 1
            told = number
        }
        told = max(told, number)
        entries = Dictionary(answered.map { ($0.key, $0) }) { $1 }
        entriesIndex = number
        return wentBack ? .acceptedThoughOlder(revision) : .accepted(revision)
    }

    /// A transaction of this process was committed with this as its highest index.
    mutating func note(committed number: UInt64, now: Instant) {
        guard number > index else { return }
        index = number
        seenAt = now
        told = max(told, number)
    }

    /// Whether there are keys that are not newer than the last answer, but were missing or different in it.
    private func goesBack(_ answered: [ConsulEntry]) -> Bool {
        guard entriesIndex > 0 else { return false }
        return answered.contains { entry in
            entry.modifyIndex <= entriesIndex && entries[entry.key]?.modifyIndex != entry.modifyIndex
        }
    }
}
