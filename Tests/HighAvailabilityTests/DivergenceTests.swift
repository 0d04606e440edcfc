import ClusterModel
import Testing

@testable import HighAvailability

/// Data is compared with a server at position 300 of timeline 4, whose history leaves timeline 1 at 100 and timeline 3 at 200.
struct DivergenceTests {
    private static func history(_ ends: [UInt32: UInt64], of timeline: UInt32) -> TimelineHistory {
        TimelineHistory(
            rows: ends.sorted { $0.key < $1.key }.map {
                .init(timeline: Timeline($0.key), switchLSN: LSN($0.value), reason: "")
            }, timeline: Timeline(timeline))
    }

    private static func path(_ timeline: UInt32, at position: UInt64, after ends: [UInt32: UInt64] = [:]) -> WALPath {
        WALPath(timeline: Timeline(timeline), position: LSN(position), history: history(ends, of: timeline))
    }

    private static let server = UpstreamFacts(
        systemIdentifier: "1", timeline: Timeline(4), position: LSN(300), history: history([1: 100, 3: 200], of: 4))

    static let rows: [(data: WALPath, result: Divergence?)] = [
        (path(1, at: 99), nil),
        (path(1, at: 100), nil),
        (path(3, at: 200), nil),
        (path(3, at: 150, after: [1: 100]), nil),
        (path(4, at: 300, after: [1: 100, 3: 200]), nil),
        (path(1, at: 101), .beyond(Timeline(1), end: LSN(100))),
        (path(3, at: 201), .beyond(Timeline(3), end: LSN(200))),
        (path(4, at: 301), .ahead(of: LSN(300))),
        (path(2, at: 150), .otherTimeline(Timeline(2))),
        (path(5, at: 150), .laterTimeline(Timeline(5))),
        (path(3, at: 150, after: [1: 90]), .otherSwitchpoint(Timeline(3), ancestor: Timeline(1))),
        (path(4, at: 250, after: [1: 100, 3: 210]), .otherSwitchpoint(Timeline(4), ancestor: Timeline(3))),
        (path(5, at: 250, after: [1: 90]), .otherSwitchpoint(Timeline(5), ancestor: Timeline(1))),
        (path(4, at: 250, after: [1: 100]), .otherAncestors(Timeline(4))),
        (path(3, at: 150, after: [1: 100, 2: 120]), .otherAncestors(Timeline(3))),
    ]

    @Test(arguments: rows.indices) func `the result says which condition fails`(_ index: Int) {
        let row = Self.rows[index]
        #expect(Divergence(of: row.data, from: WALPath(Self.server)) == row.result)
    }

    @Test func `a timeline ends no later than its descendants, whatever its row says`() {
        let server = Self.path(3, at: 300, after: [1: 100, 2: 80])
        #expect(Divergence(of: Self.path(1, at: 80), from: server) == nil)
        #expect(Divergence(of: Self.path(1, at: 90), from: server) == .beyond(Timeline(1), end: LSN(80)))
        #expect(Divergence(of: Self.path(3, at: 200, after: [1: 100, 2: 80]), from: server) == nil)
    }

    @Test func `the position in the leader's answer may be old, and does not count`() {
        #expect(Divergence(of: Self.path(4, at: 400), fromLeader: Self.server) == nil)
        #expect(Divergence(of: Self.path(3, at: 400), fromLeader: Self.server) == .beyond(Timeline(3), end: LSN(200)))
    }

    @Test func `a timeline with the leader's number is another one if it has other ancestors`() {
        let data = Self.path(4, at: 250, after: [1: 100])
        #expect(Divergence(of: data, fromLeader: Self.server) == .otherAncestors(Timeline(4)))
    }

    @Test func `the history file of another timeline does not count`() {
        let data = WALPath(timeline: Timeline(3), position: LSN(150), history: Self.history([1: 90], of: 2))
        #expect(Divergence(of: data, from: WALPath(Self.server)) == nil)
    }

    @Test func `a history that begins with the data's timeline is no proof against the data`() {
        let data = Self.path(3, at: 150, after: [1: 100])
        #expect(Divergence(of: data, from: Self.path(4, at: 300, after: [3: 200])) == nil)
    }
}
