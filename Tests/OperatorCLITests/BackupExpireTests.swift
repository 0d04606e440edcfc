import AgentConfiguration
import ClusterModel
import ConfigurationTree
import Foundation
import HighAvailability
import Testing
import WALArchive

@testable import OperatorCLI

/// `matriarch backup expire` when no backup expires, and which clusters get compressed backups.
@Suite struct BackupExpireTests {
    /// An archive with the segments 1 to 6 and one backup. The standbys have replayed up to segment 4.
    private final class Site {
        let root = NSTemporaryDirectory() + "matriarch-expire-\(UUID())"
        let fake = FakeCluster(nodes: [
            "pg1.yml": ConfigurationNode(
                ["restapi": ["connect_address": "10.0.0.1:8008"]], at: SourceMark(source: "pg1.yml"))
        ])
        private var wal: String { root + "/demo/7277/0000000100000000" }

        init(backupIn segment: Int) throws {
            let backup = root + "/demo/7277/backups/20260131T030000Z"
            for directory in [wal, backup, root + "/data"] {
                try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
            }
            var header = [UInt8](repeating: 0, count: 40)
            header.replaceSubrange(0..<5, with: [0x10, 0xD1, 2, 0, 1])
            header[35] = 1
            for number in 1...6 { try Data(header).write(to: URL(filePath: "\(wal)/00000001000000000000000\(number)")) }
            try """
            {"system_identifier":"7277","postgresql":15,"started":"2026-01-31T03:00:00Z","finished":"2026-01-31T03:01:00Z",\
            "timeline":1,"start_lsn":"0/\(segment)000028","end_lsn":"0/\(segment)000100"}
            """.write(toFile: backup + "/backup.json", atomically: false, encoding: .utf8)
            let mark = SourceMark(source: "pg1.yml")
            var settings = Settings(
                scope: "demo", name: "pg1",
                store: StoreSection(name: "etcd3", node: ConfigurationNode(.map([]), at: mark)))
            settings.tree = ConfigurationNode(["wal_archive": ["directory": .string(root)]], at: mark)
            settings.postgresql.dataDirectory = root + "/data"
            fake.settings = settings
            fake.answer("GET /cluster", JSONValue.object(FakeCluster.cluster()).serialized())
            fake.answer("POST /expired-backups", "recorded")
        }

        deinit { try? FileManager.default.removeItem(atPath: root) }

        /// Returns how many segments are left.
        func expire(_ options: String...) async throws -> Int {
            var environment = fake.environment
            environment.archive = WALArchivePlugin()
            _ = await CommandEnvironment.$current.withValue(environment) {
                await CommandLineTool.run(
                    Root.self, arguments: ["backup", "expire", "-c", "pg1.yml", "--keep=1"] + options)
            }
            return try FileManager.default.contentsOfDirectory(atPath: wal).count
        }
    }

    @Test func `WAL that an earlier call has left goes, once that is confirmed`() async throws {
        let site = try Site(backupIn: 4)
        #expect(try await site.expire("--dry-run") == 6)
        #expect(site.fake.output == "all 1 backups stay\nno backup needs 3 of the WAL files\n")
        site.fake.reply("n", "y")
        #expect(try await site.expire() == 6)
        #expect(try await site.expire() == 3)
        #expect(site.fake.calls.filter { $0.method == "POST" }.map(\.body) == [["backups": [], "wal_files": 3]])
    }

    @Test func `WAL that a standby has not replayed stays`() async throws {
        let site = try Site(backupIn: 5)
        #expect(try await site.expire("--force") == 6)
        #expect(site.fake.output.contains("pg2 has not replayed up to the backup"))
    }

    @Test func `WAL stays if the members cannot be asked`() async throws {
        let site = try Site(backupIn: 4)
        site.fake.answer("GET /cluster", "no document")
        #expect(try await site.expire("--force") == 6)
        #expect(site.fake.output.contains("positions are not known"))
    }

    @Test func `a compressed backup gives way before its WAL fills the copied member's disk`() throws {
        func status(at position: Int, free: Int) throws -> MemberReport {
            let text = #"{"xlog":{"location":\#(position)},"details":{"free_bytes":99999,"wal_free_bytes":\#(free)}}"#
            return MemberReport(try #require(try JSONValue.parse(text).object))
        }
        var room = SourceRoom(hasOtherWay: true)
        #expect(room.objection(nil) == nil)
        #expect(room.objection(try status(at: 5000, free: 1000)) == nil)
        #expect(room.objection(try status(at: 5500, free: 1000)) == nil)
        #expect(room.objection(try status(at: 5501, free: 1000)) != nil)
        // Something else has used the space.
        #expect(room.objection(try status(at: 5100, free: 100)) == nil)
        #expect(room.objection(try status(at: 5100, free: 99)) != nil)
        #expect((1...20).map { _ in room.objection(nil) }.firstIndex { $0 != nil } == 19)
        // An encrypted backup would fail, so it goes on for as long as it can.
        room = SourceRoom(hasOtherWay: false)
        #expect((1...30).allSatisfy { _ in room.objection(nil) == nil })
        // Recycled segments take far more than the free space.
        for position in stride(from: 5000, through: 9000, by: 20) {
            #expect(room.objection(try status(at: position, free: 1000)) == nil)
        }
        #expect(room.objection(try status(at: 9000, free: 500)) != nil)
        #expect(room.objection(try status(at: 9500, free: 1000)) != nil)
        // After a long silence, the measurement is newer than all earlier positions.
        #expect((1...30).allSatisfy { _ in room.objection(nil) == nil })
        #expect(room.objection(try status(at: 12_000, free: 500)) == nil)
    }

    @Test(arguments: [
        (#"{"fence":"guarded","default_mode":true}"#, "", true), (#"{"fence":"guarded"}"#, "", false),
        ("null", "", false),
        (#"{"fence":"guarded","default_mode":true}"#, #"{"name":"pg3"}"#, false),
    ])
    func `backups are compressed only if every member is known to read them`(
        own: String, missing: String, isCompressed: Bool
    ) throws {
        let text = """
            {"members":[{"name":"pg1","x_matriarch":{"fence":"guarded","default_mode":true}},{"name":"pg2","x_matriarch":\(own)}],\
            "x_matriarch":{"missing_members":[\(missing)]}}
            """
        #expect(ClusterReport(try JSONValue.parse(text))?.readsCompressedBackups == isCompressed)
    }
}
