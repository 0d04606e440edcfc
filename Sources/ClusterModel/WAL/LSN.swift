/// A position in the write-ahead log, in bytes.
public struct LSN: Hashable, Sendable, Comparable, CustomStringConvertible {
    public var bytes: UInt64

    public init(_ bytes: UInt64) {
        self.bytes = bytes
    }

    /// Parses PostgreSQL's `X/X` notation.
    public init?(text: some StringProtocol) {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 2, let high = Hexadecimal.number(parts[0]), let low = Hexadecimal.number(parts[1]) else {
            return nil
        }
        self.bytes = UInt64(high) << 32 | UInt64(low)
    }

    /// Converts a number of bytes from outside; nil if no server can have reached that position.
    public init?(stored value: JSONValue?) {
        guard let number = value?.lenientInteger, number >= 0, number <= Int64(Self.last.bytes) else { return nil }
        self.bytes = UInt64(number)
    }

    public static let zero = LSN(0)

    /// The highest plausible position: at a gigabyte a second it takes 36 years to reach.
    public static let last = LSN(1 << 60)

    public static func < (left: LSN, right: LSN) -> Bool { left.bytes < right.bytes }

    /// How many bytes this position is ahead of another one; 0 if it is not ahead.
    public func bytes(aheadOf other: LSN) -> UInt64 { bytes > other.bytes ? bytes - other.bytes : 0 }

    public var description: String {
        String(bytes >> 32, radix: 16, uppercase: true) + "/" + String(bytes & 0xFFFF_FFFF, radix: 16, uppercase: true)
    }
}
