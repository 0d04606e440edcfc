import ClusterModel
import Foundation
import Synchronization
import SystemServices
import Testing

@testable import PostgresControl

/// One after the other, because they name the program that all use.
@Suite(.serialized) struct ControlFileTests {
    /// The first 296 bytes of a file that initdb of PostgreSQL 15 wrote.
    static let fifteen: [UInt8] = hexadecimal(
        """
        e531cfd1a864046b140500002577 0d0c 01000000 00000000 a964046b00000000
        881a510100000000 881a510100000000 01000000 01000000 01000000 00000000
        d402000000000000 0535000001000000 00000000cc020000 0100000001000000
        0100000000000000 a964046b00000000 0000000000000000 0000000000000000
        e803000000000000 0000000000000000 0000000000000000 0000000000000000
        0000000000000000 0000000001000000 0000000064000000 080000000a000000
        0000000040000000 0000000008000000 0000000087d63241 0020000000000200
        0020000000000001 4000000020000000 cc07000000080000 0100000000000000
        560268a9758cc7897f9601473b5d3f4ef73b3f43f745cee2e0803cbf064a995c
        2703c28c00000000
        """)

    static func hexadecimal(_ text: String) -> [UInt8] {
        let digits = text.filter { $0.isHexDigit }
        var bytes: [UInt8] = []
        var index = digits.startIndex
        while index < digits.endIndex {
            let next = digits.index(index, offsetBy: 2)
            bytes.append(UInt8(digits[index..<next], radix: 16) ?? 0)
            index = next
        }
        return bytes
    }

    @Test func readsWhatInitdbOfPostgreSQL15Wrote() throws {
        let (data, geometry) = try ControlFile.decode(Self.fifteen)
        #expect(data.systemIdentifier == "7711399138202431973")
        #expect(data.state == .shutDown)
        #expect(data.timeline == Timeline(1))
        #expect(data.checkpoint == LSN(text: "0/1511A88"))
        #expect(data.minimumRecoveryEnd == .zero && data.minimumRecoveryTimeline == Timeline(0))
        #expect(!data.hasChecksums && !data.walLogHints)
        #expect(
            data.settings == [
                "max_connections": 100, "max_worker_processes": 8, "max_wal_senders": 10,
                "max_prepared_transactions": 0, "max_locks_per_transaction": 64,
            ])
        #expect(geometry.walSegmentSize == 16 << 20 && geometry.walBlockSize == 8192)
        #expect(geometry.catalogVersion == 202_209_061)
    }

    /// A file of the given format with recognizable values, checksummed.
    static func synthetic(version: UInt32, state: UInt32) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: 8192)
        func put(_ value: UInt64, _ offset: Int, _ width: Int) {
            for index in 0..<width { bytes[offset + index] = UInt8(truncatingIfNeeded: value >> (8 * UInt64(index))) }
        }
        put(7_000_000_000_000_000_001, 0, 8)
        put(UInt64(version), 8, 4)
        put(UInt64(state), 16, 4)
        put(0x5_0000_0028, 32, 8)
        put(9, 48, 4)
        put(0x5_0000_1000, 136, 8)
        put(10, 144, 4)
        put(1, 176, 1)
        put(321, 180, 4)
        put(8192, 224, 4)
        put(16 << 20, 228, 4)
        put(1, 252, 4)
        let offset = [1800: 292, 1905: 308][version] ?? 288
        if version == 1800 { put(1, 256, 1) }
        if version == 1905 {
            for (place, count) in [(248, 4), (224, 4), (64, 8)] {
                bytes.insert(contentsOf: repeatElement(0, count: count), at: place)
            }
            bytes.removeLast(16)
        }
        put(UInt64(CRC32C.checksum(bytes[0..<offset])), offset, 4)
        return bytes
    }

    @Test(arguments: [1300, 1700, 1800, 1905] as [UInt32]) func readsEachKnownFormat(_ version: UInt32) throws {
        let states: [ControlData.State] = [
            .startingUp, .shutDown, .shutDownInRecovery, .shuttingDown, .inCrashRecovery, .inArchiveRecovery,
            .inProduction, .unrecognized,
        ]
        for (number, state) in states.enumerated() {
            let (data, _) = try ControlFile.decode(Self.synthetic(version: version, state: UInt32(number)))
            #expect(data.state == state)
            #expect(data.systemIdentifier == "7000000000000000001")
            #expect(data.timeline == Timeline(9) && data.minimumRecoveryTimeline == Timeline(10))
            #expect(data.checkpoint == LSN(0x5_0000_0028) && data.minimumRecoveryEnd == LSN(0x5_0000_1000))
            #expect(data.hasChecksums && data.walLogHints && data.settings["max_connections"] == 321)
        }
    }

    @Test func refusesWhatItDoesNotKnowOrCannotTrust() {
        #expect(throws: PostgresError.self) { try ControlFile.decode([]) }
        #expect(throws: PostgresError.self) {
            try ControlFile.decode(Array(Self.synthetic(version: 1905, state: 1).prefix(300)))
        }
        #expect(throws: PostgresError.self) { try ControlFile.decode(Self.synthetic(version: 1201, state: 1)) }
        #expect(throws: PostgresError.self) { try ControlFile.decode(Self.synthetic(version: 1900, state: 1)) }
        for index in stride(from: 0, to: 292, by: 7) where !(8..<12).contains(index) {
            var torn = Self.fifteen
            torn[index] ^= 0x40
            #expect(throws: PostgresError.self) { try ControlFile.decode(torn) }
        }
    }

    private static let report = """
        pg_control version number:            1902
        Database system identifier:           7000000000000000001
        Database cluster state:               in archive recovery
        Latest checkpoint location:           A/1511A88
        Latest checkpoint's TimeLineID:       3
        Minimum recovery ending location:     A/2000000
        Min recovery ending loc's timeline:   4
        wal_log_hints setting:                on
        max_connections setting:              100
        max_prepared_xacts setting:           7
        WAL block size:                       8192
        Bytes per WAL segment:                67108864
        Data page checksum version:           1
        """

    @Test func readsTheReportOfPgControldata() throws {
        let lines = Self.report.split(separator: "\n").map(String.init)
        let (data, geometry) = try #require(ControlFile.parseReport(lines))
        #expect(data.state == .inArchiveRecovery)
        #expect(data.checkpoint == LSN(text: "A/1511A88") && data.minimumRecoveryEnd == LSN(text: "A/2000000"))
        #expect(data.timeline == Timeline(3) && data.minimumRecoveryTimeline == Timeline(4))
        #expect(data.hasChecksums && data.walLogHints)
        #expect(data.settings == ["max_connections": 100, "max_prepared_transactions": 7])
        #expect(geometry.controlVersion == 1902 && geometry.walSegmentSize == 64 << 20)
        #expect(ControlFile.parseReport(["nothing: here"]) == nil)
        for label in ["Minimum recovery", "Min recovery"] {
            #expect(ControlFile.parseReport(lines.filter { !$0.hasPrefix(label) }) == nil)
        }
        let odd = lines.map { $0.replacing("67108864", with: "0") }
        #expect(ControlFile.parseReport(odd) == nil)
    }

    /// Runs `body` on data whose control file has a format of the future. A program is used that counts its runs.
    private func withNewerFormat(
        _ script: String, _ body: (_ root: String, _ runs: () -> Int) async throws -> Void
    ) async throws {
        let root = try TestServer.makeRoot()
        defer { try? FileManager.default.removeItem(atPath: root) }
        try FileManager.default.createDirectory(atPath: root + "/global", withIntermediateDirectories: true)
        try Files.replace(root + "/global/pg_control", with: Self.synthetic(version: 1902, state: 5), mode: 0o600)
        let text = "#!/bin/sh\necho \"$*\" >> \(root)/runs\n\(script)\n"
        try Files.replace(root + "/pg_controldata", with: Array(text.utf8), mode: 0o755)
        ControlFile.use(program: root + "/pg_controldata")
        defer { ControlFile.use(program: nil) }
        try await body(root) {
            let runs = (try? Files.readText(root + "/runs")) ?? nil
            return (runs ?? "").split(separator: "\n").count { $0 == "-D \(root)" }
        }
    }

    @Test func `a file of a newer PostgreSQL is read by its own program`() async throws {
        let script = "test \"$LC_ALL\" = C || exit 7\ncat <<END\n\(Self.report)\nEND"
        try await withNewerFormat(script) { root, runs in
            for _ in 0..<3 {
                let (data, geometry) = try #require(try await ControlFile.load(dataDirectory: root))
                #expect(data.systemIdentifier == "7000000000000000001" && data.state == .inArchiveRecovery)
                #expect(geometry.walSegmentSize == 64 << 20)
            }
            #expect(runs() == 1, "the file has not changed")
            #expect(try ControlFile.readAsData(dataDirectory: root)?.timeline == Timeline(3))
            // The guard would take this standby for a primary.
            try Files.replace(root + "/global/pg_control", with: Self.synthetic(version: 1902, state: 6), mode: 0o600)
            let error = await #expect(throws: PostgresError.self) { try await ControlFile.load(dataDirectory: root) }
            #expect(error?.message.contains("the guard cannot read it") == true)
            #expect(runs() == 2)
            // It cannot be asked for a file with another name.
            try Files.move(root + "/global/pg_control", to: root + "/global/pg_control.old")
            #expect(throws: PostgresError.self) {
                try ControlFile.read(dataDirectory: root, name: "pg_control.old")
            }
            #expect(try await ControlFile.load(dataDirectory: root) == nil)
        }
    }

    @Test(arguments: [
        ("echo 'pg_controldata: warning: calculated CRC checksum does not match value stored in control file'", "CRC"),
        ("echo no such thing >&2; exit 3", "no such thing"), ("echo something else", "is incomplete"),
    ])
    func `a program that cannot read it either says why`(_ script: String, _ why: String) async throws {
        try await withNewerFormat(script) { root, _ in
            let error = await #expect(throws: PostgresError.self) {
                _ = try await ControlFile.load(dataDirectory: root)
            }
            #expect(error?.message.contains("unknown format 1902") == true, "\(error?.message ?? "")")
            #expect(error?.message.contains(why) == true, "\(error?.message ?? "")")
        }
    }

    @Test(.timeLimit(.minutes(5))) func `a program that does not end, or prints without end, is ended`() {
        for (program, argument) in [("sleep", "600"), ("yes", "no")] {
            #expect(throws: PostgresError.self) {
                try ControlReport.output(of: program, [argument], within: .milliseconds(300))
            }
        }
    }

    @Test func theChecksumIsCastagnolis() {
        #expect(CRC32C.checksum(Array("123456789".utf8)) == 0xE306_9283)
        // From RFC 3720, in two pieces.
        for split in 0...32 {
            var sum = CRC32C()
            sum.add([UInt8](0..<32)[..<split])
            sum.add([UInt8](0..<32)[split...])
            #expect(sum.value == 0x46DD_794E)
        }
    }
}
