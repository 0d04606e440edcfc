/// One file of the WAL, such as `00000001000000000000002A`.
public struct WALSegment: Hashable, Sendable {
    public var timeline: Timeline
    /// Its first position.
    public var start: LSN
    /// In bytes: a power of two from 1 MB to 1 GB.
    public let size: UInt64

    /// The segment that contains a position. A size that PostgreSQL does not have counts as its default, 16 MB.
    public init(_ position: LSN, _ timeline: Timeline, size: UInt64) {
        self.timeline = timeline
        self.size = Self.isSize(size) ? size : 16 << 20
        start = LSN(position.bytes / self.size * self.size)
    }

    /// Nil if no segment of this size has such a name.
    public init?(named name: some StringProtocol, size: UInt64) {
        guard name.utf8.count == 24, Self.isSize(size), let timeline = Hexadecimal.number(name.prefix(8)),
            let high = Hexadecimal.number(name.dropFirst(8).prefix(8)), let low = Hexadecimal.number(name.suffix(8)),
            UInt64(low) < 1 << 32 / size
        else { return nil }
        self.timeline = Timeline(timeline)
        self.size = size
        start = LSN(UInt64(high) << 32 + UInt64(low) * size)
    }

    public static func isSize(_ size: UInt64) -> Bool {
        size.nonzeroBitCount == 1 && (1 << 20...1 << 30).contains(size)
    }

    public var name: String {
        func padded(_ value: UInt64) -> String {
            let digits = String(value, radix: 16, uppercase: true)
            return String(repeating: "0", count: max(0, 8 - digits.count)) + digits
        }
        return padded(UInt64(timeline.number)) + padded(start.bytes >> 32) + padded(start.bytes % (1 << 32) / size)
    }

    /// The position after its last byte.
    package var end: LSN { next?.start ?? LSN(.max) }

    /// The one after it on the same timeline; nil if there can be none.
    public var next: WALSegment? {
        let (following, isBeyond) = start.bytes.addingReportingOverflow(size)
        return isBeyond ? nil : WALSegment(LSN(following), timeline, size: size)
    }
}
