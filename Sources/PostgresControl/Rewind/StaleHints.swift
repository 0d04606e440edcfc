package import ClusterModel
import SystemServices

/// Finds out whether pg_rewind could leave hint bits behind that contradict the source's history.
///
/// pg_rewind repairs the pages that WAL has changed since the last common checkpoint. A standby does not write its pages at that
/// checkpoint, and logs no hint bits. So a page that was changed earlier can record the outcome of a transaction, and keep it.
/// That requires a transaction that began before the checkpoint, and has another outcome in the source's history.
package enum StaleHints {
    /// Why the data of a stopped server must not be rewound to a source; nil if it can be.
    package static func obstacle(
        _ layout: PostgresLayout, source: TimelineAncestry, run: @escaping WALSearch.Run
    ) async throws(PostgresError) -> String? {
        let directory = layout.dataDirectory
        guard let control = try await ControlFile.load(dataDirectory: directory)?.data,
            let wal = try await blocking({ () throws(PostgresError) in
                try DivergedWAL.find(dataDirectory: directory, leader: source)
            })
        else { return nil }
        let wasPromoted = wal.history.steps.contains { $0.switchpoint >= wal.fork }
        // A primary writes its pages at each checkpoint, and logs the first hint bit after it.
        guard wasPromoted || [.inArchiveRecovery, .shutDownInRecovery].contains(control.state) else { return nil }
        if await blocking({ WALFormat.isUnknown(in: directory + "/pg_wal") }) {
            return "\(WALFormat.complaint), so pg_rewind cannot be checked for wrong hint bits"
        }
        do {
            return try await WALSearch.withOwnWAL(layout, wal.history, through: wal.end, run: run) {
                try await obstacle(in: $0, fork: wal.fork, wasPromoted: wasPromoted)
            }
        } catch {
            throw PostgresError(.program, "cannot check the WAL before the rewind: \(error)")
        }
    }

    /// - Parameter wasPromoted: whether the data's own history has a promotion at the fork or later.
    static func obstacle(in search: WALSearch, fork: LSN, wasPromoted: Bool) async throws -> String? {
        guard search.segments.first?.start ?? LSN(.max) <= fork else {
            return "the WAL at \(fork) has been removed, so pg_rewind cannot be checked for wrong hint bits"
        }
        let checkpoint = try await search.last(["--rmgr=XLOG"], before: fork) {
            $0.verb == "CHECKPOINT_ONLINE" || $0.verb == "CHECKPOINT_SHUTDOWN"
        }
        // `xid 0:728` is the first ID that was not assigned yet. Without the checkpoint, any transaction may be older.
        let next = checkpoint?.rest.text(after: "; xid ")?.text(after: ":").flatMap {
            UInt32($0.prefix(while: \.isNumber))
        }
        @Sendable func isOlder(_ id: UInt32) -> Bool { next.map { Int32(bitPattern: id &- $0) < 0 } ?? true }
        // An ordinary abort is also the outcome in the source's history.
        var found = try await search.first(DumpedRecord.ofTransactions, from: fork) {
            $0.verb != "ABORT" && $0.ended.map(isOlder) == true
        }?.ended
        // The promotion has aborted the open transactions, which the source may have committed.
        if found == nil, wasPromoted,
            let running = try await search.last(
                ["--rmgr=Standby"], before: fork, where: { $0.verb == "RUNNING_XACTS" }),
            checkpoint?.verb != "CHECKPOINT_SHUTDOWN" || running.position > checkpoint?.position ?? .zero
        {
            let listed = running.rest.text(after: " xacts: ")?.prefix { $0 != ";" }.split(separator: " ") ?? []
            for id in listed.compactMap({ UInt32($0) }) where found == nil && isOlder(id) {
                // A transaction stays in that list for a moment after its commit.
                let start = LSN(running.position.bytes(aheadOf: LSN(1 << 20)))
                let end = try await search.last(DumpedRecord.ofTransactions, from: start, before: fork) {
                    $0.ended == id
                }
                if end == nil { found = id }
            }
        }
        return found.map {
            "transaction \($0) began before the last common checkpoint and ended after the histories diverged, so pg_rewind could leave wrong hint bits"
        }
    }
}
