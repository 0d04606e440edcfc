import ClusterModel
import TestServers
import Testing

@testable import PostgresControl

@Suite(.enabled(if: PostgresServer.isInstalled), .timeLimit(.minutes(5)))
struct WALSurveyTests {
    @Test func `a survey leaves out the earlier history files that are finished and do not wait`() async throws {
        try await withServers(["a"]) { servers in
            try await servers[0].initialize()
            let data = servers[0].layout.dataDirectory
            let (earlier, own) = ("00000002.history", "00000003.history")
            for (name, text) in [(earlier, "1\t0/1\t\(TimelineNumbers.reason)\n"), (own, "1\t0/3000000\tfailover\n")] {
                try Files.replace("\(data)/pg_wal/\(name)", with: Array(text.utf8), mode: 0o600)
            }
            func survey(finished: Range<UInt32>) throws -> WALSurvey {
                let found = try UnarchivedWAL.survey(
                    dataDirectory: data, timeline: Timeline(3), finished: RangeSet(finished))
                return try #require(found)
            }
            try UnarchivedWAL.mark(earlier, as: .ready, dataDirectory: data)
            #expect(try survey(finished: 0..<9).files[earlier] == .ready)
            for name in [earlier, own] { try UnarchivedWAL.markArchived(name, dataDirectory: data) }
            #expect(try survey(finished: 0..<2).files[earlier] == .done)
            #expect(try survey(finished: 0..<2).placeholders == [earlier])
            #expect(try survey(finished: 0..<9).files[earlier] == nil)
            #expect(try survey(finished: 0..<9).files[own] == .done)
        }
    }
}
