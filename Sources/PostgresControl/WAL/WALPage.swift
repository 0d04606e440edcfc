import ClusterModel

/// The beginning of a page of WAL, or all of it.
struct WALPage: Equatable {
    var start: LSN
    var bytes: [UInt8]

    private static let shortHeader = 24
    private static let longHeader = 40
    static let recordHeader = 24

    /// Zero beyond the end of the bytes.
    private func number(at offset: Int, size: Int) -> UInt64 {
        bytes.dropFirst(offset).prefix(size).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    /// Whether it was written for this position, in a known format. PostgreSQL reuses old segments with their content.
    var isValid: Bool {
        bytes.count >= Self.shortHeader && WALFormat.known.contains(UInt16(number(at: 0, size: 2)))
            && number(at: 8, size: 8) == start.bytes
    }

    /// Whether it only fills a segment that was switched early.
    var isPadding: Bool { bytes.count >= Self.shortHeader && bytes.allSatisfy { $0 == 0 } }

    /// The timeline on which it was begun.
    var timeline: Timeline { Timeline(UInt32(number(at: 4, size: 4))) }

    /// The offsets at which one record ends, so that the next one begins. The last one may be beyond the bytes.
    private var boundaries: [Int] {
        func aligned(_ length: UInt64) -> Int { Int((length + 7) / 8 * 8) }
        let flags = number(at: 2, size: 2)
        let (continuesRecord, hasLongHeader) = (flags & 1 != 0, flags & 2 != 0)
        var first = hasLongHeader ? Self.longHeader : Self.shortHeader
        if continuesRecord { first += aligned(number(at: 16, size: 4)) }
        let offsets = sequence(first: first) { offset in
            let length = number(at: offset, size: 4)
            return length >= Self.recordHeader ? offset + aligned(length) : nil
        }
        return Array(offsets)
    }

    func hasBoundary(at end: Int) -> Bool { boundaries.contains(end) }

    /// Whether it has a commit. That contains the time, so no other history has the same page.
    var hasCommit: Bool {
        boundaries.contains { number(at: $0 + 17, size: 1) == 1 && number(at: $0 + 16, size: 1) & 0x70 == 0 }
    }

    /// Whether the record of a checkpoint begins at this offset, as far as this page has its header.
    func hasCheckpoint(at offset: Int) -> Bool {
        // Its resource manager is 0, and its type is 0x00 for a shutdown or else 0x10.
        hasBoundary(at: offset) && number(at: offset + 17, size: 1) == 0 && number(at: offset + 16, size: 1) & 0xE0 == 0
    }
}
