import ClusterModel
import Foundation
import PluginInterfaces
import TestServers
import Testing

@testable import PostgresControl

/// A real standby is compared with its primary, before and after that has gone back to a snapshot.
@Suite(.serialized, .enabled(if: PostgresServer.isInstalled), .timeLimit(.minutes(5)))
struct WALComparisonTests {
    private static let switchSegment = "SELECT pg_catalog.pg_switch_wal()"

    private func stop(_ server: TestServer) async throws {
        _ = try await server.postmaster.stopFast(try #require(server.postmaster.running()), within: .seconds(60))
    }

    private func isForked(_ standby: TestServer, from primary: TestServer, lacking: UInt64 = 0) async throws -> Bool {
        let replayed = try #require(try await standby.sampled { _ in true }.replayLSN)
        let server = RemoteServer(endpoint: primary.endpoint, layout: standby.layout)
        var facts = try await server.inspect(within: .seconds(60))
        if lacking > 0 { facts.position = LSN(replayed.bytes - lacking) }
        return await server.hasOtherWAL(thanReplayed: replayed, on: Timeline(1), facts, within: .seconds(60))
    }

    @Test(arguments: [false, true])
    func `only other WAL is a fork`(endsWithSegment: Bool) async throws {
        try await withServers(["a", "b"]) { servers in
            let (primary, standby) = (servers[0], servers[1])
            let data = primary.layout.dataDirectory
            try await primary.initialize()
            try await primary.start(.primary)
            try await primary.operations.createRoles(within: .seconds(60))
            try await primary.monitor.change(slots: [.create("kept")], within: .seconds(60))
            _ = try await primary.sql("CREATE TABLE public.t (line text)")
            try await standby.clone(from: primary)
            try await stop(primary)
            try await primary.perform(.init("/bin/cp", ["-a", data, data + ".snapshot"]))
            try await primary.start(.primary)
            try await standby.start(.standby(StandbySettings(upstream: primary.endpoint)))

            let inserts = [1, 70, 900].map { "INSERT INTO public.t SELECT 'abandoned' FROM generate_series(1, \($0))" }
            for statement in inserts + ["CHECKPOINT"] + (endsWithSegment ? [Self.switchSegment] : []) {
                _ = try await primary.sql(statement)
                let written = try await primary.sampled { _ in true }.position
                try await standby.sampled { $0.replayLSN ?? .zero >= written }
                _ = try await standby.sql("CHECKPOINT")
                #expect(try await !isForked(standby, from: primary), "after \(statement)")
            }
            if endsWithSegment {
                #expect(try await !isForked(standby, from: primary, lacking: 1 << 20), "the switch is under way")
                #expect(try await isForked(standby, from: primary, lacking: (16 << 20) - 100), "records are missing")
            }
            #expect(!primary.log.contains("ERROR") && !primary.log.contains("unexpected EOF"), "\(primary.log)")

            _ = try await standby.files().write(.standby(StandbySettings(upstream: nil)))
            try await standby.postmaster.reload(try #require(standby.postmaster.running()))
            try await standby.sampled { $0.receiver == nil }
            _ = try await primary.sql(inserts[2])
            #expect(try await !isForked(standby, from: primary), "the standby only lags")

            try await stop(primary)
            try FileManager.default.removeItem(atPath: data)
            try FileManager.default.moveItem(atPath: data + ".snapshot", toPath: data)
            try await primary.start(.primary)
            #expect(try await isForked(standby, from: primary), "the standby is ahead")
            for _ in 1...2 {
                _ = try await primary.sql("INSERT INTO public.t SELECT 'new' FROM generate_series(1, 5000)")
                _ = try await primary.sql(Self.switchSegment)
            }
            #expect(try await isForked(standby, from: primary), "the primary has passed it")

            // As the WAL receiver does.
            let replayed = try #require(try await standby.sampled { _ in true }.replayLSN)
            let file = "/pg_wal/" + WALSegment(replayed, Timeline(1), size: 16 << 20).name
            try await primary.perform(.init("/bin/cp", [data + file, standby.layout.dataDirectory + file]))
            #expect(try await isForked(standby, from: primary), "its last segment was overwritten")
        }
    }
}

struct WALPageTests {
    /// A page with the last 13 bytes of a record, and then records of 30 and 50 bytes.
    private static var page: WALPage {
        var bytes = [UInt8](repeating: 0, count: 200)
        for (offset, byte): (Int, UInt8) in [
            (0, 0x10), (1, 0xD1), (2, 1), (9, 0x20), (16, 13), (40, 30), (57, 10), (72, 50),
        ] {
            bytes[offset] = byte
        }
        return WALPage(start: LSN(0x2000), bytes: bytes)
    }

    @Test func `records end where their aligned lengths say`() {
        #expect(Self.page.isValid && !WALPage(start: LSN(0x4000), bytes: Self.page.bytes).isValid)
        #expect((0...200).filter(Self.page.hasBoundary) == [40, 72, 128])
        #expect(!Self.page.hasCheckpoint(at: 40) && Self.page.hasCheckpoint(at: 72))
    }

    @Test func `a damaged or truncated page has only aligned boundaries`() {
        for offset in 0..<130 {
            var page = Self.page
            page.bytes[offset] = 0xFF
            let truncated = WALPage(start: page.start, bytes: Array(page.bytes.prefix(offset + 1)))
            for page in [page, truncated] {
                #expect((0...200).filter(page.hasBoundary).allSatisfy { $0 >= 24 && $0.isMultiple(of: 8) })
            }
        }
    }
}
