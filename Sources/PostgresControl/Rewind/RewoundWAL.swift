package import ClusterModel

/// Checks whether a data directory has all the WAL that it needs to become consistent after pg_rewind.
///
/// pg_rewind copies the source's WAL without checking that it starts early enough. If the source itself was cloned
/// after the two servers diverged, the WAL in between is missing, and a standby would wait for it forever without
/// accepting connections.
package enum RewoundWAL {
    /// The files in `pg_wal` that pg_rewind may read, and their size. The data has been shut down. Blocks.
    ///
    /// - Parameter checkpoint: the data's last checkpoint before any crash recovery.
    package static func inputs(
        dataDirectory: String, checkpoint: LSN, source: TimelineAncestry
    ) throws(PostgresError) -> (files: [String], size: UInt64) {
        guard let (control, geometry) = try ControlFile.read(dataDirectory: dataDirectory) else { return ([], 0) }
        let history = try TimelineAncestry.read(dataDirectory: dataDirectory, of: control)
        guard let fork = history.fork(from: source) else { return ([], 0) }
        let size = UInt64(geometry.walSegmentSize)
        // It is not known where the checkpoint before the last one is. The last record may go on in the next segment.
        let first = checkpoint < fork ? checkpoint : .zero
        let last = LSN(max(control.checkpoint, control.minimumRecoveryEnd).bytes + size)
        let timelines = Set(history.steps.map(\.timeline) + [history.timeline])
        let names = try Files.list(dataDirectory + "/pg_wal") ?? []
        let segments = names.filter { name in
            WALSegment(named: name, size: size).map {
                timelines.contains($0.timeline) && $0.end > first && $0.start <= last
            } == true
        }
        return (
            segments.sorted() + names.filter { $0 == TimelineAncestry.fileName(history.timeline) },
            UInt64(segments.count) * size
        )
    }

    /// The first missing segment that recovery needs; nil if none is missing. `leader` is the source's timeline with
    /// its ancestors.
    ///
    /// For each segment, the file of the timeline that wrote its end is needed, because a promotion starts its first
    /// segment with a copy of the old one.
    ///
    /// `written` is the source's position before pg_rewind began. Its segment and later ones are not checked: the source
    /// went on writing after pg_rewind had listed its files, and a standby streams that WAL.
    ///
    /// Throws if the control file or the backup label cannot be read.
    package static func firstMissingSegment(
        dataDirectory: String, leader: TimelineAncestry, written: LSN = .last
    ) throws(PostgresError) -> String? {
        guard let (control, geometry) = try ControlFile.read(dataDirectory: dataDirectory),
            let label = try Files.readText(dataDirectory + "/backup_label"), let start = BackupLabel(label).start
        else { return nil }
        let size = UInt64(geometry.walSegmentSize)
        let end = min(control.minimumRecoveryEnd, written)
        guard size > 0, start < end else { return nil }
        for number in start.bytes / size..<end.bytes / size {
            let owner = leader.owner(ofSegmentEndingAt: LSN((number + 1) * size))
            let name = WALSegment(LSN(number * size), owner, size: size).name
            if Files.facts("\(dataDirectory)/pg_wal/\(name)")?.size != Int64(size) { return name }
        }
        return nil
    }
}
