import ClusterModel
import PluginInterfaces
import PostgresControl
import Testing

@testable import OperatorCLI

/// In this archive, segment N has a commit at hour N, and transaction N ends in it.
@Suite struct ArchivePlannerTests {
    private static let size: UInt64 = 16 << 20

    private static func hour(_ number: Double) -> WallTime { WallTime(seconds: Int64(number * 3600)) }
    private static func position(_ segment: UInt64, _ offset: UInt64 = 0) -> LSN { LSN(segment * size + 1000 + offset) }
    private static func text(_ number: Double) -> String { hour(number).iso8601(separator: " ", zone: " UTC") }

    private static func record(_ segment: UInt64, _ offset: UInt64, _ manager: String, _ id: UInt32, _ text: String)
        -> DumpedRecord?
    {
        DumpedRecord(
            "rmgr: \(manager) len (rec/tot): 34/34, tx: \(id), lsn: \(position(segment, offset)), prev 0/0, desc: \(text)"
        )
    }

    /// The backups end in the segments 2, 5 and 7. That of segment 7 is on a history that the cluster has left.
    private func plan(
        _ target: RecoveryTarget?, missing: UInt64? = nil, backup: String? = nil, more: [DumpedRecord?] = []
    ) async throws
        -> RecoveryPlan
    {
        var content = ArchiveContent()
        content.segments = (1...9).filter { $0 != missing }.map {
            WALSegment(Self.position($0), Timeline(1), size: Self.size)
        }
        content.backups = [2, 5, 7].map { (number: UInt64) in
            var backup = BaseBackup(name: "b\(number)", systemIdentifier: "1")
            (backup.start, backup.end) = (LSN(number * Self.size), Self.position(number))
            backup.finishedAt = Self.hour(Double(number))
            backup.isLeftBehind = number == 7
            return backup
        }
        let commits = (1...9).map { Self.record($0, 8, "Transaction", UInt32($0), "COMMIT \(Self.text(Double($0)))") }
        let records = (commits + more + [Self.record(4, 300, "XLOG", 0, "RESTORE_POINT x")]).compactMap(\.self)
            .sorted { $0.position < $1.position }
        let search = WALSearch(content.segments) { _, range, onRecord in
            records.filter { range.contains($0.position) }.forEach(onRecord)
            return nil
        }
        let planner = ArchivePlanner(content: content, search: search)
        var plan = RecoveryPlan(target, timeline: nil, backup: backup)
        try await planner.complete(&plan)
        return plan
    }

    @Test(
        "The backup is the newest before the target on the current history",
        arguments: [
            (nil, "b5"), (.time(hour(8.5)), "b5"), (.time(hour(4.5)), "b2"), (.position(position(4)), "b2"),
            (.transaction(8, isIncluded: false), "b5"), (.transaction(3, isIncluded: false), "b2"),
        ] as [(RecoveryTarget?, String)])
    func chosen(_ target: RecoveryTarget?, _ name: String) async throws {
        #expect(try await plan(target).backup?.name == name)
    }

    @Test("A restore point becomes its position, and a gap outside the way does no harm")
    func restorePoint() async throws {
        let found = try await plan(.restorePoint("x"), missing: 6)
        #expect(found.backup?.name == "b2" && found.stop == .position(Self.position(4, 300)))
        #expect(try await plan(.time(Self.hour(8.5)), missing: 3).backup?.name == "b5")
    }

    @Test(
        "A target that cannot be reached is refused before anything is copied",
        arguments: [
            (.time(hour(1.5)), nil, "too early"), (.position(position(1)), nil, "too early"),
            (.time(hour(9.5)), nil, "the archive ends before"),
            (.position(position(10)), nil, "the archive ends before"),
            (.time(hour(8.5)), 7, "000000010000000000000007 is missing"), (.time(hour(6.5)), 7, "is missing"),
            (.transaction(8, isIncluded: false), 6, "000000010000000000000006 is missing"), (nil, 8, "is missing"),
            (.transaction(99, isIncluded: false), nil, "is not in the archived WAL"),
        ] as [(RecoveryTarget?, UInt64?, String)])
    func refused(_ target: RecoveryTarget?, _ missing: UInt64?, _ reason: String) async {
        let error = await #expect(throws: CommandFailure.self) { try await plan(target, missing: missing) }
        #expect(error?.description.contains(reason) == true, "\(String(describing: error))")
    }

    @Test(
        "A time or a transaction becomes the position just after the last transaction that is kept",
        arguments: [
            (.time(hour(6)), position(6, 16)), (.time(hour(6.9)), position(6, 16)), (.time(hour(3.5)), position(3, 16)),
            (.transaction(8, isIncluded: false), position(7, 16)), (.transaction(8, isIncluded: true), position(8, 16)),
            // Nothing has ended since the backup.
            (.transaction(5, isIncluded: false), position(5)),
        ] as [(RecoveryTarget, LSN)])
    func placed(_ target: RecoveryTarget, _ stop: LSN) async throws {
        #expect(try await plan(target).stop == .position(stop))
    }

    @Test("A prepared transaction counts, and a commit that overtook a later one does not")
    func order() async throws {
        let prepared = Self.record(6, 100, "Transaction", 50, "PREPARE gid a: \(Self.text(9)): b: \(Self.text(6.1))")
        #expect(try await plan(.time(Self.hour(6.5)), more: [prepared]).stop == .position(Self.position(6, 108)))
        let overtaken = Self.record(7, 100, "Transaction", 51, "COMMIT \(Self.text(6.4))")
        #expect(try await plan(.time(Self.hour(6.5)), more: [overtaken]).stop == .position(Self.position(6, 16)))
    }

    @Test(
        "The recovery stops before DROP DATABASE marks the database, although others commit meanwhile",
        arguments: [
            ("off 4,", "off 4 flags 0x00,"), ("off: 4; inval msgs: catcache 21,", "xmax: 8, off: 4, flags: 0x00,"),
        ])
    func dropped(_ mark: String, _ deletion: String) async throws {
        let block = "blkref #0: rel 1664/0/1262 blk 0"
        let found = try await plan(
            .transaction(8, isIncluded: false),
            more: [
                Self.record(6, 100, "Heap", 0, "INPLACE \(mark) \(block)"),
                Self.record(6, 200, "Transaction", 60, "COMMIT \(Self.text(6.1))"),
                Self.record(6, 300, "Heap", 0, "INPLACE off 1, \(block)"),
                Self.record(6, 400, "Heap", 8, "DELETE \(deletion) \(block)"),
                Self.record(7, 100, "Database", 8, "DROP dir 1663/16384"),
            ])
        #expect(found.stop == .position(Self.position(6, 16)) && found.warnings.count == 1)
    }

    @Test("A backup of a former history requires its timeline")
    func formerHistory() async {
        let error = await #expect(throws: CommandFailure.self) { try await plan(nil, backup: "b7") }
        #expect(error?.description.contains("--timeline 1") == true)
    }
}
