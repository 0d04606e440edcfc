import ClusterModel
import Testing

@testable import HighAvailability

/// Data is compared with a server on timeline 4, whose history leaves timeline 1 at 100 and timeline 3 at 200.
struct DivergenceTests {
    private static func history(_ ends: [(UInt32, UInt64)], of timeline: UInt32) -> TimelineHistory {
        TimelineHistory(
            rows: ends.map { .init(timeline: Timeline($0), switchLSN: LSN($1), reason: "") },
            timeline: Timeline(timeline))
    }

    private func compare(_ timeline: UInt32, at position: UInt64, own: [(UInt32, UInt64)]? = nil) -> Divergence? {
        let server = UpstreamFacts(
            systemIdentifier: "1", timeline: Timeline(4), position: LSN(300),
            history: Self.history([(1, 100), (3, 200)], of: 4))
        return Divergence(
            timeline: Timeline(timeline), position: LSN(position), history: own.map { Self.history($0, of: timeline) },
            from: server)
    }

    @Test(arguments: [(1, 99), (1, 100), (3, 200), (4, 250), (4, 400)] as [(UInt32, UInt64)])
    func `data on the server's history can follow it`(timeline: UInt32, position: UInt64) {
        #expect(compare(timeline, at: position) == nil)
    }

    @Test func `data beyond the end of its timeline has diverged`() {
        #expect(compare(1, at: 101) == .beyond(Timeline(1), end: LSN(100)))
        #expect(compare(3, at: 201) == .beyond(Timeline(3), end: LSN(200)))
    }

    @Test(arguments: [2, 5] as [UInt32]) func `so has data on a timeline that the history omits`(timeline: UInt32) {
        #expect(compare(timeline, at: 150) == .otherTimeline(Timeline(timeline)))
    }

    @Test func `a timeline with the same number is another one if it began elsewhere`() {
        #expect(compare(3, at: 150, own: [(1, 100)]) == nil)
        #expect(compare(3, at: 150, own: [(1, 90)]) == .otherHistory(Timeline(3)))
        #expect(compare(4, at: 250, own: [(1, 100), (3, 210)]) == .otherHistory(Timeline(4)))
    }
}
