import ClusterModel
import Testing

@testable import PostgresControl

/// When the first segment of a new timeline may be removed in favour of its ancestor's.
struct UnreachedSegmentTests {
    private static let size = 1 << 17
    private static let fork = 70_000
    /// Every eighth byte is padding.
    private static let wal = (0..<size).map { (offset: Int) -> UInt8 in
        let byte = UInt8(offset % 251)
        return offset % 8 == 7 ? 0 : byte + 1
    }

    private static func filled(with byte: UInt8, in range: Range<Int>) -> [UInt8] {
        var bytes = wal
        bytes.replaceSubrange(range, with: repeatElement(byte, count: range.count))
        return bytes
    }

    private func isIncomplete(_ child: [UInt8], ancestor: [UInt8]? = Self.wal) throws -> Bool {
        let directory = try Files.temporaryDirectory("matriarch-unreached")
        defer { try? Files.removeTree(directory) }
        try Files.replace(directory + "/child", with: child, mode: 0o600)
        if let ancestor { try Files.replace(directory + "/ancestor", with: ancestor, mode: 0o600) }
        return TimelineAncestry.isIncompleteCopy(directory + "/child", of: directory + "/ancestor", upTo: Self.fork)
    }

    @Test(arguments: [0..<size, 65_536..<size, 69_632..<size, 69_988..<size, 4096..<8192] as [Range<Int>])
    func `a file that lacks bytes before the switchpoint is incomplete`(lost: Range<Int>) throws {
        #expect(try isIncomplete(Self.filled(with: 0, in: lost)))
    }

    @Test func `a file that reaches the switchpoint stays`() throws {
        #expect(try !isIncomplete(Self.filled(with: 0, in: Self.fork..<Self.size)))
        #expect(try !isIncomplete(Self.filled(with: 9, in: Self.fork..<Self.size)))
    }

    /// The ancestor's file may be a recycled one.
    @Test(arguments: [UInt8(0), 255], [1, 12, 5000])
    func `a file that has more than its ancestor's stays`(rest: UInt8, lacking: Int) throws {
        #expect(try !isIncomplete(Self.wal, ancestor: Self.filled(with: rest, in: Self.fork - lacking..<Self.size)))
    }

    @Test func `a file stays if it has other WAL, or cannot be compared`() throws {
        let torn = Self.filled(with: 0, in: 8192..<Self.size)
        #expect(try !isIncomplete(torn, ancestor: Self.filled(with: 255, in: 100..<104)))
        #expect(try !isIncomplete(torn, ancestor: nil))
    }
}
