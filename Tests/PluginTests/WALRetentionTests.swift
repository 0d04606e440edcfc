import ClusterModel
import Glibc
import PluginInterfaces
import Synchronization
import SystemServices
import Testing

@testable import WALArchive

/// The removal of WAL that no backup needs.
@Suite(.timeLimit(.minutes(5))) struct WALRetentionTests {
    /// Three directories with 20 segments each, and a backup that begins in the middle of the third.
    private struct Place: Sendable {
        let playground: Playground
        let cluster: ClusterDirectory
        let log = Collected<String>()

        static let names = (UInt64(0)..<3).flatMap { high in
            (UInt64(1)...20).map { WALSegment(LSN(high << 32 | $0 << 24), Timeline(1), size: 1 << 24).name }
        }

        init(backupIn segment: UInt64 = 11) throws {
            playground = try Playground()
            cluster = ClusterDirectory(
                identifier: "77", keys: [], wal: playground.path, backups: playground.path + "/backups")
            var header = [UInt8](repeating: 0, count: 40)
            header.replaceSubrange(0..<5, with: [0x10, 0xD1, 2, 0, 1])
            header[35] = 1
            for name in Self.names { try write(header, to: "\(name.prefix(16))/\(name)") }
            var backup = BaseBackup(name: "20260131T030000Z", systemIdentifier: "77")
            backup.finishedAt = backup.startedAt
            backup.start = LSN(2 << 32 | segment << 24 | 40)
            try write(Array(BackupRecord.text(backup).utf8), to: "backups/\(backup.name)/backup.json")
        }

        func write(_ bytes: [UInt8], to name: String) throws {
            try makeDirectories(for: "\(playground.path)/\(name)", below: playground.path)
            let target = try ByteTarget("\(playground.path)/\(name)", .replacing)
            try target.write(bytes)
            _ = try target.finish()
        }

        var left: [String] { Self.names.filter { playground.exists("\($0.prefix(16))/\($0)") } }

        func remove(isDry: Bool = false, _ flow: ArchiveFlow = ArchiveFlow()) async throws -> Int {
            try await flow.watch("here") { isCancelled throws(PluginFailure) in
                try cluster.removeUnneededWAL(isDry: isDry, flow, playground.context(log: log), isCancelled)
            }
        }
    }

    @Test func `a removal takes as long as it needs, and leaves nothing`() async throws {
        let place = try Place()
        try place.write([], to: "0000000100000000/000000010000000000000001.zst.k3.new")
        #expect(try await place.remove(isDry: true) == 51 && place.left == Place.names)
        // Each file takes 3 s.
        let start = SystemClock.now()
        let flow = ArchiveFlow { start + .seconds(3 * (Place.names.count - place.left.count)) }
        #expect(try await place.remove(flow) == 51)
        #expect(place.left == Place.names.suffix(10) && !place.playground.exists("0000000100000000"))
        await place.playground.remove()
    }

    @Test func `the newest segment stays, although the backup begins after it`() async throws {
        let place = try Place(backupIn: 21)
        #expect(try await place.remove() == 59 && place.left == Place.names.suffix(1))
        await place.playground.remove()
    }

    @Test func `an access that hangs ends the work`() async {
        let time = Mutex(SystemClock.now())
        let flow = ArchiveFlow { time.withLock { $0 } }
        await #expect(throws: PluginFailure("the archive here does not respond")) {
            let ended = Mutex(false)
            defer { ended.withLock { $0 = true } }
            try await flow.watch("here") { _ throws(PluginFailure) in
                try flow.touching {
                    time.withLock { $0 = $0 + .seconds(61) }
                    while !ended.withLock({ $0 }) { usleep(10_000) }
                }
            }
        }
    }

    @Test func `a backup that begins stops the removal, which has left no gap`() async throws {
        let place = try Place()
        let flow = ArchiveFlow {
            if place.left.count < Place.names.count { mkdir(place.cluster.place(of: "20260201T030000Z"), 0o700) }
            return SystemClock.now()
        }
        #expect(try await place.remove(flow) == 20 && place.left == Place.names.suffix(40))
        #expect(place.log.all == ["warning no WAL is removed while the backup 20260201T030000Z is running"])
        await place.playground.remove()
    }

    @Test func `an unreadable backup keeps all WAL`() async throws {
        let place = try Place()
        try place.write(Array(#"{"later":{}}"#.utf8), to: "backups/20260101T030000Z/backup.json")
        #expect(try await place.remove() == 0 && place.left == Place.names)
        #expect(place.log.all == ["warning no WAL is removed while the backup 20260101T030000Z is unreadable"])
        await place.playground.remove()
    }
}
