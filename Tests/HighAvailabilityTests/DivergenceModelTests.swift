import ClusterModel
import Testing

@testable import HighAvailability

/// Checks the comparison against a model that knows no histories: WAL is a list of records, each with the timeline that wrote it.
/// Data is an earlier state of a server's if its list is a beginning of the server's.
struct DivergenceModelTests {
    private typealias WAL = [UInt32]

    /// Every WAL of up to 5 records on up to 5 timelines. It begins on timeline 1, and a promotion may skip numbers.
    private static let all: [WAL] = {
        var all: [WAL] = []
        var longest: [WAL] = [[1]]
        for _ in 1...5 {
            all += longest
            longest = longest.flatMap { wal in (wal[wal.count - 1]...5).map { wal + [$0] } }
        }
        return all
    }()

    /// What PostgreSQL reports of that WAL.
    private static func path(_ wal: WAL) -> WALPath {
        let rows = wal.indices.dropFirst().filter { wal[$0] != wal[$0 - 1] }.map {
            TimelineHistory.Row(timeline: Timeline(wal[$0 - 1]), switchLSN: LSN(UInt64($0)), reason: "")
        }
        return WALPath(timeline: Timeline(wal[wal.count - 1]), position: LSN(UInt64(wal.count)), ancestors: rows)
    }

    /// The pairs for which a claim does not hold.
    private func exceptions(to claim: (_ data: WAL, _ server: WAL) -> Bool) -> [[WAL]] {
        Self.all.flatMap { data in Self.all.filter { !claim(data, $0) }.map { [data, $0] } }
    }

    @Test func `the model has every combination`() {
        #expect(Set(Self.all).count == 126)
    }

    @Test func `an earlier state has not diverged, even if its history is not known`() {
        let wrong = exceptions { data, server in
            guard server.starts(with: data) else { return true }
            var bare = Self.path(data)
            bare.ancestors = []
            return [Self.path(data), bare].allSatisfy { Divergence(of: $0, from: Self.path(server)) == nil }
        }
        #expect(wrong == [])
    }

    @Test func `all other data has diverged`() {
        let wrong = exceptions { data, server in
            server.starts(with: data) || Divergence(of: Self.path(data), from: Self.path(server)) != nil
        }
        #expect(wrong == [])
    }

    @Test func `a server that only lags gives one of the two results that say so`() {
        let wrong = exceptions { data, server in
            guard data != server, data.starts(with: server) else { return true }
            switch Divergence(of: Self.path(data), from: Self.path(server)) {
            case .ahead?, .laterTimeline?: return true
            default: return false
            }
        }
        #expect(wrong == [])
    }
}
