import ClusterModel
import Testing

@testable import PostgresControl

/// What a former primary puts into the archive.
struct UnarchivedWALTests {
    /// Timeline 1 ended in the segment 5, timeline 2 in the segment 9; 3 goes on.
    static let history = TimelineAncestry(
        timeline: Timeline(3),
        steps: [
            .init(timeline: Timeline(1), switchpoint: LSN(0x5000100)),
            .init(timeline: Timeline(2), switchpoint: LSN(0x9000000)),
        ])

    @Test(arguments: [
        ("000000010000000000000004", true), ("000000010000000000000005", false), ("000000010000000000000006", false),
        ("000000020000000000000008", true), ("000000020000000000000009", false), ("0000000300000000000000FF", true),
        ("000000040000000000000001", false), ("00000002.history", true), ("000000010000000000000100", false),
        ("000000010000000000000003.00000028.backup", true), ("", false),
    ])
    func `only WAL that the new primary has is archived`(_ file: String, _ isShared: Bool) {
        #expect(UnarchivedWAL.isShared(file, Self.history, segmentSize: 16 << 20) == isShared)
    }

    @Test(arguments: [
        ("000000010000000000000004", false), ("000000010000000000000005", true), ("000000020000000000000009", true),
        ("000000010000000000000005.partial", false), ("0000000300000000000000FF", false),
        ("000000040000000000000001", false), ("00000002.history", false),
    ])
    func `a segment is abandoned if an ancestor ended before it was complete`(_ file: String, _ isAbandoned: Bool) {
        #expect(UnarchivedWAL.isAbandoned(file, Self.history, segmentSize: 16 << 20) == isAbandoned)
    }
}
