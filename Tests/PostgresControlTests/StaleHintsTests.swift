import ClusterModel
import Testing

@testable import PostgresControl

/// The histories diverge after a checkpoint at which transaction 730 was the next.
struct StaleHintsTests {
    private static let time = "2026-01-31 10:00:00.000000 UTC"
    private static let checkpoint =
        "XLOG 0 CHECKPOINT_ONLINE redo 0/1000028; tli 1; prev tli 1; fpw true; xid 0:730; oid 1"
    private static let running =
        "Standby 0 RUNNING_XACTS nextXid 732 latestCompletedXid 728 oldestRunningXid 729; 2 xacts: 731 729"

    /// Each record is its resource manager, its transaction and its description.
    private func obstacle(_ before: [String], _ after: [String], wasPromoted: Bool) async throws -> String? {
        func position(_ index: Int) -> LSN { LSN(16 << 20 + UInt64(index + 1) * 128) }
        let records = try (before + after).enumerated().map { index, text in
            let words = text.split(separator: " ", maxSplits: 2)
            return try #require(
                DumpedRecord(
                    "rmgr: \(words[0]) len (rec/tot): 1/1, tx: \(words[1]), lsn: \(position(index)), prev 0/0, desc: \(words[2])"
                ))
        }
        let search = WALSearch([WALSegment(position(0), Timeline(1), size: 16 << 20)]) { _, range, onRecord in
            records.filter { range.contains($0.position) }.forEach(onRecord)
            return nil
        }
        return try await StaleHints.obstacle(in: search, fork: position(before.count), wasPromoted: wasPromoted)
    }

    @Test(
        "Only a transaction that spans the checkpoint, and may have another outcome, prevents a rewind",
        arguments: [
            ([checkpoint], ["Transaction 729 COMMIT \(time)"], false, 729),
            ([checkpoint], ["Transaction 0 ABORT_PREPARED 700: \(time)"], false, 700),
            ([checkpoint], ["Transaction 730 COMMIT \(time)"], false, nil),
            ([checkpoint], ["Transaction 729 ABORT \(time)"], false, nil),
            ([checkpoint, "Transaction 729 COMMIT \(time)"], [], false, nil),
            ([checkpoint], ["Transaction 4294967290 COMMIT \(time)"], false, 4_294_967_290),
            ([], ["Transaction 730 COMMIT \(time)"], false, 730),
            ([running, checkpoint], [], false, nil), ([running, checkpoint], [], true, 729),
            ([running, checkpoint, "Transaction 729 COMMIT \(time)"], [], true, nil),
        ] as [([String], [String], Bool, UInt32?)])
    func judged(_ before: [String], _ after: [String], _ wasPromoted: Bool, _ culprit: UInt32?) async throws {
        let found = try await obstacle(before, after, wasPromoted: wasPromoted)
        #expect(found?.split(separator: " ")[1] == culprit.map { "\($0)"[...] })
    }
}
