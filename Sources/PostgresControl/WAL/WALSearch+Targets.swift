package import ClusterModel

/// Finds the WAL records at which a recovery target lies.
extension WALSearch {
    /// The last record at which a transaction ended or was prepared.
    package func lastTransaction(from start: LSN = .zero, before limit: LSN? = nil) async throws -> DumpedRecord? {
        try await last(DumpedRecord.ofTransactions, from: start, before: limit) { $0.time != nil }
    }

    /// The first such record that is later than a time; nil if there is none.
    package func firstTransaction(after time: WallTime) async throws -> DumpedRecord? {
        // The transactions in the segments before `low` are not later.
        var low = 0
        var high = segments.count
        while low < high {
            let middle = (low + high) / 2
            var part = self
            // With the next segment, in which a record may continue.
            part.segments = Array(segments.prefix(middle + 2))
            let end = segments[middle].end
            let last = try await part.last(DumpedRecord.ofTransactions, from: segments[low].start) {
                $0.position < end && $0.time != nil
            }
            if last?.time ?? time > time { high = middle } else { low = middle + 1 }
        }
        guard let segment = segments.dropFirst(max(0, low - 1)).first else { return nil }
        // From one segment earlier, because concurrent transactions are not exactly in the order of their times.
        return try await first(DumpedRecord.ofTransactions, from: segment.start) { $0.time ?? time > time }
    }

    /// Where a recovery from `start` must stop to replay every transaction before `limit`, and nothing after the last one.
    package func stop(from start: LSN, before limit: LSN) async throws -> LSN {
        try await lastTransaction(from: start, before: limit)?.stopAfter ?? start
    }

    package func end(ofTransaction id: UInt32) async throws -> DumpedRecord? {
        try await last(DumpedRecord.ofTransactions) { $0.ended == id }
    }

    /// The newest one. PostgreSQL would stop at the first of that name.
    package func restorePoint(_ name: String) async throws -> DumpedRecord? {
        try await last(["--rmgr=XLOG"]) { $0.verb == "RESTORE_POINT" && $0.rest == name }
    }

    /// Where a transaction began to drop a database or a tablespace; nil if it did not. Those statements remove files, and
    /// commit immediately afterwards.
    package func startOfDrop(by id: UInt32, endingAt end: LSN) async throws -> LSN? {
        let near = LSN(16 << 20)
        let drop = try await last(["--xid=\(id)"], from: LSN(end.bytes(aheadOf: near)), before: end) {
            $0.transaction == id && $0.verb == "DROP" && ["Database", "Tablespace"].contains($0.manager)
        }
        guard let drop else { return nil }
        return drop.manager == "Database" ? try await invalidation(by: id, before: drop.position) : drop.position
    }

    /// Where `DROP DATABASE` marked the database as invalid. That record may have no transaction ID, and precedes the deletion of
    /// the same row of `pg_database`.
    package func invalidation(by id: UInt32, before limit: LSN?) async throws -> LSN? {
        let deletion = try await last(["--xid=\(id)"], before: limit) {
            $0.transaction == id && $0.verb == "DELETE" && $0.sharedRow != nil
        }
        guard let deletion, let row = deletion.sharedRow else { return nil }
        let start = LSN(deletion.position.bytes(aheadOf: LSN(16 << 20)))
        let mark = try await last(["--rmgr=Heap"], from: start, before: deletion.position) {
            $0.verb == "INPLACE" && $0.sharedRow == row
        }
        return (mark ?? deletion).position
    }
}

extension DumpedRecord {
    /// A recovery stops at the first record that begins at or after its target, and records are longer than this.
    package var stopAfter: LSN { LSN(position.bytes &+ 8) }

    /// The row that the record changes in a shared catalog: `off 4, blkref #0: rel 1664/0/1262 blk 0` gives 4, 1262 and 0.
    fileprivate var sharedRow: [Substring]? {
        guard let file = rest.firstRange(of: "rel 1664/0/"), let offset = rest.firstRange(of: "off") else { return nil }
        func numbers(_ start: Substring.Index) -> [Substring] { rest[start...].split { !$0.isNumber } }
        return Array(numbers(offset.upperBound).prefix(1) + numbers(file.upperBound).prefix(2))
    }
}
