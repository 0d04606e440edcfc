/// One row of `pg_replication_slots`.
public struct ReplicationSlot: Hashable, Sendable {
    public var name: String
    public var isPhysical: Bool
    /// Whether a standby or another client is using it.
    public var isActive: Bool
    /// The oldest WAL that it retains; nil if none.
    public var restartLSN: LSN?
    /// Whether it prevents vacuum from removing old rows.
    public var hasXmin: Bool
    /// Whether WAL that it needed was removed because of `max_slot_wal_keep_size`, or it was unused for too long.
    public var isLost: Bool
    /// Whether it has been unused for a part of `idle_replication_slot_timeout` (since version 18).
    public var isAging = false
    /// The database and the output plugin of a logical slot.
    public var database: String?
    public var plugin: String?
    /// Up to where the client of a logical slot has confirmed that it has the changes.
    public var confirmedLSN: LSN?
    /// The oldest transaction whose changes to the catalogs the slot still needs.
    public var catalogXmin: UInt32?
    /// Whether PostgreSQL itself keeps copies of the logical slot on the standbys (since version 17).
    public var isFailover = false
    /// Whether this is such a copy.
    public var isSynced = false
    /// No longer read from PostgreSQL: always nil.
    public var sentTransactions: Int64?
    /// The position that the connected client specified in `START_REPLICATION`; nil before version 15.
    public var requestedLSN: LSN?

    public init(
        name: String, isPhysical: Bool = true, isActive: Bool = false, restartLSN: LSN? = nil, hasXmin: Bool = false,
        isLost: Bool = false
    ) {
        self.name = name
        self.isPhysical = isPhysical
        self.isActive = isActive
        self.restartLSN = restartLSN
        self.hasXmin = hasXmin
        self.isLost = isLost
    }

    /// The maximum length of a name in PostgreSQL.
    public static let longestName = 63

    /// The name of the slot that a member uses on its upstream.
    ///
    /// The same as Patroni's, so that clusters can have members of both kinds.
    public static func name(forMember member: String) -> String {
        if isValid(member) { return member }
        var text = ""
        for scalar in member.lowercased().unicodeScalars {
            switch scalar {
            case "a"..."z", "0"..."9", "_": text.unicodeScalars.append(scalar)
            case "-", ".": text += "_"
            default:
                let digits = String(scalar.value)
                text += "u" + String(repeating: "0", count: max(0, 4 - digits.count)) + digits
            }
        }
        return String(text.prefix(longestName))
    }

    /// The valid names in a list that another member has written.
    package static func names(in list: JSONValue?) -> [String]? {
        list?.array?.prefix(10_000).compactMap(\.string).filter(isValid)
    }

    /// Whether PostgreSQL accepts this slot name.
    public static func isValid(_ name: String) -> Bool {
        (1...longestName).contains(name.utf8.count)
            && name.utf8.allSatisfy { byte in
                switch byte {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "_"):
                    true
                default: false
                }
            }
    }
}

/// An entry of `slots` in the dynamic configuration: a slot for a client that is no member.
public struct PermanentSlot: Hashable, Sendable {
    public enum Kind: String, Hashable, Sendable {
        case physical
        case logical
    }

    public var name: String
    public var kind: Kind
    /// For a logical slot.
    public var database: String?
    public var plugin: String?

    public init(_ name: String, _ kind: Kind = .physical, database: String? = nil, plugin: String? = nil) {
        self.name = name
        self.kind = kind
        self.database = database
        self.plugin = plugin
    }
}

extension ReplicationSlot {
    /// The slot with which a primary retains the WAL that pg_rewind would need after a failover.
    public static let forRewind = "matriarch_rewind"

    /// The slots that have no client, because the agent itself moves them.
    public static let ofAgent = [ArchiveProgress.slot, forRewind]

    /// What an operator can do if one of the agent's own slots retains too much WAL; nil for any other slot.
    package static func remedy(forOwn name: String) -> String? {
        switch name {
        case forRewind: "it retains WAL for pg_rewind, so let the standbys catch up, or lower max_wal_size"
        case ArchiveProgress.slot: "it retains WAL that is not known to be archived, so check the leader's archiving"
        default: nil
        }
    }
}

extension PostgresSample {
    /// The logical slots that PostgreSQL copies to the standbys, and whose clients wait for `synchronized_standby_slots`.
    public var failoverSlots: [ReplicationSlot] { slots.filter { !$0.isPhysical && $0.isFailover } }

    /// How many bytes of WAL the slot retains on this server.
    public func walKept(by slot: ReplicationSlot) -> UInt64 {
        slot.restartLSN.map { position.bytes(aheadOf: $0) } ?? 0
    }

    /// The same for a report. An unused physical slot may wait at the latest checkpoint, whose WAL PostgreSQL keeps anyway.
    public func extraWALKept(by slot: ReplicationSlot) -> UInt64 {
        guard slot.isPhysical, !slot.isActive, let checkpoint else { return walKept(by: slot) }
        return slot.restartLSN.map { checkpoint.redo.bytes(aheadOf: $0) } ?? 0
    }
}

/// One change to a server's physical replication slots.
public enum SlotChange: Hashable, Sendable {
    /// Creates a slot that retains WAL from now on. An existing slot stays unchanged.
    case create(String)
    /// Drops a slot unless it is in use.
    case drop(String)
    /// Advances a slot to a position, so that older WAL can be removed, unless it is in use. PostgreSQL counts that as a use.
    case advance(String, to: LSN)
}

/// One change to a server's logical slots.
public enum LogicalSlotChange: Hashable, Sendable {
    /// Creates a slot for changes from now on. `isFailover`: PostgreSQL keeps copies on the standbys.
    case create(PermanentSlot, isFailover: Bool)
    /// Has PostgreSQL keep copies of an existing slot on the standbys.
    case protect(String)
    /// Drops a slot unless it is in use.
    case drop(String)
    /// Drops a slot whose copy is incomplete, and ends its client's session.
    case dropAtOnce(String)
    /// Moves a standby's copy to a position that the client has confirmed.
    case advance(String, database: String, to: LSN)
    /// Writes a snapshot of the running transactions to the primary's WAL. A slot releases older rows only at such a record.
    case logSnapshot
    /// Wakes a standby's slot synchronization worker.
    case wakeWorker
}

/// A slot of the leader, as a standby sees it.
public struct LeaderSlot: Hashable, Sendable {
    public var slot: ReplicationSlot
    /// Whether the standby has the WAL from which a copy would begin, or can fetch it.
    public var isWALHere: Bool

    public init(_ slot: ReplicationSlot, isWALHere: Bool) {
        self.slot = slot
        self.isWALHere = isWALHere
    }
}
