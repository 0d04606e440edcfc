/// A timeline's number; 0 means unknown.
public struct Timeline: Hashable, Sendable, Comparable, CustomStringConvertible {
    public var number: UInt32

    public init(_ number: UInt32) {
        self.number = number
    }

    /// Converts a number from outside; nil if no timeline can have it.
    public init?(stored value: JSONValue?) {
        guard let number = value?.lenientInteger, number > 0, number < Int64(UInt32.max) else { return nil }
        self.number = UInt32(number)
    }

    /// Parses decimal digits; nil if no timeline can have that number.
    public init?(text: some StringProtocol) {
        guard let number = Decimal.number(text, as: UInt32.self), number > 0, number < .max else { return nil }
        self.number = number
    }

    public static func < (left: Timeline, right: Timeline) -> Bool { left.number < right.number }

    /// The next number; the maximum stays the same.
    public var next: Timeline { advanced(by: 1) }

    /// The number this many steps further; at most the maximum.
    public func advanced(by count: UInt32) -> Timeline {
        let (sum, isBeyond) = number.addingReportingOverflow(count)
        return Timeline(isBeyond ? .max : sum)
    }

    /// Each promotion creates one timeline, so no member is this many behind its own cluster. A timeline further ahead
    /// is invalid.
    public static let longestLead: UInt32 = 1000

    /// Whether a cluster can be on this timeline, from the point of view of a member on another one.
    public func isPossible(after own: Timeline) -> Bool { self <= own.advanced(by: Self.longestLead) }

    public var description: String { String(number) }
}
