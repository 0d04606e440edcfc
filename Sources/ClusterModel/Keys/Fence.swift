/// The fencing number of one term, which is the time that one leader holds the leader key. It grows with every term.
///
/// The number comes from the store: ZooKeeper's czxid of the leader node, etcd's create revision, Consul's modify
/// index at acquisition. The era increases when a store was restored or replaced.
public struct Fence: Hashable, Sendable, Comparable, CustomStringConvertible {
    public var era: UInt32
    public var number: UInt64

    public init(era: UInt32, number: UInt64) {
        self.era = era
        self.number = number
    }

    public static func < (left: Fence, right: Fence) -> Bool {
        (left.era, left.number) < (right.era, right.number)
    }

    public var description: String { "\(era).\(number)" }

    /// Parses `era.number`; nil for any other text, and for an impossible era.
    public init?(_ text: String) {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 2, let era = Self.era(parts[0]), let number = Decimal.number(parts[1], as: UInt64.self)
        else { return nil }
        self.init(era: era, number: number)
    }

    // MARK: - Eras

    /// The highest possible era. An era starts when a store is restored or replaced, so a higher number is invalid.
    public static let lastEra: UInt32 = (1 << 24) - 1

    /// Parses an era's digits; nil for any other text, and for an impossible era.
    public static func era(_ digits: some StringProtocol) -> UInt32? {
        Decimal.number(digits, as: UInt32.self).flatMap { $0 <= lastEra ? $0 : nil }
    }

    /// The next era. After the last one it stays the same, and terms differ only by their numbers.
    public static func era(after era: UInt32) -> UInt32 { era < lastEra ? era + 1 : lastEra }

    /// An era this far above the store's own does not exist.
    public static let longestLead: UInt32 = 1000

    /// Whether a term can belong to a cluster whose store is in the given era.
    public func isPossible(inStoreOfEra era: UInt32) -> Bool {
        self.era <= Self.lastEra && (self.era <= era || self.era - era <= Self.longestLead)
    }
}
