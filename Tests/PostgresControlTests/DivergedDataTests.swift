import ClusterModel
import Foundation
import PluginInterfaces
import Testing

@testable import PostgresControl

/// Where data left the leader's history, and what is remembered of it.
struct DivergedDataTests {
    /// `1:500 2`: timeline 1 ended at 0x500, timeline 2 goes on.
    private static func history(_ text: String) -> TimelineAncestry {
        let words = text.split(separator: " ").map { $0.split(separator: ":") }
        return TimelineAncestry(
            timeline: Timeline(text: words.last?.first ?? "") ?? Timeline(0),
            steps: words.dropLast().map {
                .init(timeline: Timeline(text: $0[0]) ?? Timeline(0), switchpoint: LSN(UInt64($0[1], radix: 16) ?? 0))
            })
    }

    @Test(
        arguments: [
            ("1", "1:500 2", 0x500), ("1:500 2", "1:500 2:900 3", 0x900), ("1:400 2", "1:500 3", 0x400),
            ("1:600 2", "1:500 3", 0x500), ("1:500 2", "1:500 3", 0x500), ("1:500 2", "1:400 2", 0x400),
            ("1:500 2", "1", 0x500), ("1", "1", nil), ("1:500 2", "1:500 2", nil), ("2", "1", nil),
        ] as [(String, String, UInt64?)])
    func `two histories part at the fork`(own: String, leader: String, fork: UInt64?) {
        #expect(Self.history(own).fork(from: Self.history(leader)) == fork.map { LSN($0) })
    }

    /// The server of timeline 3 was promoted at 0x300, on its way to timeline 2.
    @Test(
        arguments: [
            ("1", 0x300, 0x500), ("1:500 2", 0x300, 0x300), ("1:700 4", 0x300, 0x500), ("1:200 4", 0x200, 0x200),
            ("1:500 2:300 3:900 4", 0x900, 0x900),
        ] as [(String, UInt64, UInt64)])
    func `a later line with an earlier position corrects a history`(own: String, fork: UInt64, claimed: UInt64) {
        let leader = Self.history("1:500 2:300 3")
        #expect(Self.history(own).fork(from: leader) == LSN(fork))
        #expect(Self.history(own).claimedFork(from: leader) == LSN(claimed))
        #expect(leader.switchpoint(of: Timeline(1)) == LSN(0x300))
        #expect(leader.owner(ofSegmentEndingAt: LSN(0x400)) == Timeline(3))
    }

    @Test func `WAL of several timelines is read in parts`() {
        let parts = DivergedWAL.parts(of: Self.history("1:500000 2:900000 3"), from: LSN(0x612345))
        #expect(
            parts == [
                .init(timeline: Timeline(2), start: LSN(0x600000), end: LSN(0x900000)),
                .init(timeline: Timeline(3), start: LSN(0x900000), end: nil),
            ])
    }

    @Test func `what is kept is listed until it is removed`() throws {
        let root = NSTemporaryDirectory() + "matriarch-diverged-\(UInt64.random(in: .min ... .max))"
        try FileManager.default.createDirectory(atPath: root + "/data.diverged-1", withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: root) }
        let place = DivergedDirectory(stateDirectory: root)
        #expect(try place.list() == [])
        func add(_ directory: OldData?) throws -> DivergedData {
            try place.prepare()
            return try place.add(
                DivergedData(
                    time: WallTime(seconds: 1_800_000_000), member: "pg1", timeline: Timeline(3), fork: LSN(0x500),
                    end: LSN(0x2000), transactions: 2, size: 1 << 24, directory: directory))
        }
        let wal = try add(nil)
        let data = try add(OldData(path: root + "/data.diverged-1", outside: ["/wal.diverged-1"]))
        #expect([wal.name, data.name] == ["2027-01-15-080000", "2027-01-15-080000-2"])
        #expect(try place.list() == [wal, data])
        #expect(place.wal(of: wal) == "\(root)/diverged/2027-01-15-080000/pg_wal")
        #expect(place.wal(of: data) == "\(root)/data.diverged-1/pg_wal")
        #expect(
            place.removal(of: data).arguments.suffix(3) == [
                "\(root)/data.diverged-1", "/wal.diverged-1", "\(root)/diverged/\(data.name)",
            ])
        try FileManager.default.removeItem(atPath: root + "/data.diverged-1")
        #expect(try place.list() == [wal])
        // A description that names other data would have it removed one day.
        let forged = #"{"member":"pg1","time":"2027-01-15T08:00:00Z","timeline":1,"size":1,"data":["/"]}"#
        try forged.write(toFile: "\(root)/diverged/\(wal.name)/description.json", atomically: true, encoding: .utf8)
        #expect(try place.list() == [])
    }

    @Test(arguments: [
        ("base/5/16384", "1663/5/16384"), ("base/5/16384_init", "1663/5/16384"), ("global/1262", "1664/0/1262"),
        ("pg_tblspc/16400/PG_15_202209061/5/16390", "16400/5/16390"), ("base/5", nil), ("", nil), ("base/5/x", nil),
    ]) func `a path names a file`(path: String, expected: String?) {
        #expect(RelationFile(path: path)?.description == expected)
    }
}
