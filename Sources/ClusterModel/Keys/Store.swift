/// A store's revision, which orders views of it. The era increases when the store was restored or replaced.
public struct StoreRevision: Hashable, Sendable, Comparable, CustomStringConvertible {
    public var era: UInt32
    public var number: UInt64

    public init(era: UInt32 = 0, number: UInt64) {
        self.era = era
        self.number = number
    }

    public static func < (left: StoreRevision, right: StoreRevision) -> Bool {
        (left.era, left.number) < (right.era, right.number)
    }

    public var description: String { "\(era).\(number)" }
}

/// The version of one key. Compare it only for equality.
///
/// Includes the creation if the store can compare it, because a new znode starts again with version 0.
public struct EntryVersion: Hashable, Sendable, CustomStringConvertible {
    /// The store's revision that created the key.
    public var created: UInt64
    /// The store's version or modification number.
    public var number: UInt64

    public init(created: UInt64, number: UInt64) {
        self.created = created
        self.number = number
    }

    public var description: String { "\(created):\(number)" }

    /// Reads what `description` writes.
    public init?(_ text: String) {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 2, let created = UInt64(parts[0]), let number = UInt64(parts[1]) else { return nil }
        self.init(created: created, number: number)
    }
}

/// The store's identifier of a session or lease, as text.
public struct SessionID: Hashable, Sendable, CustomStringConvertible {
    public var text: String

    public init(_ text: String) {
        self.text = text
    }

    public var description: String { text }
}
