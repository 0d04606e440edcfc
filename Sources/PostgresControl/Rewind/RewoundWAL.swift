public import ClusterModel

/// Checks whether a data directory has all the WAL that it needs to become consistent after pg_rewind.
///
/// pg_rewind copies the source's WAL without checking that it starts early enough. If the source itself was cloned
/// after the two servers diverged, the WAL in between is missing, and a standby would wait for it forever without
/// accepting connections.
public enum RewoundWAL {
    /// The first missing segment that recovery needs; nil if none is missing. `leader` is the source's timeline with
    /// its ancestors.
    ///
    /// For each segment, the file of the timeline that wrote its end is needed, because a promotion starts its first
    /// segment with a copy of the old one. The last segment is not checked: the source is still writing it, and a
    /// standby streams it.
    ///
    /// Throws if the control file or the backup label cannot be read.
    public static func firstMissingSegment(
        dataDirectory: String, leader: TimelineAncestry
    ) throws(PostgresError) -> String? {
        guard let (control, geometry) = try ControlFile.read(dataDirectory: dataDirectory),
            let label = try Files.readText(dataDirectory + "/backup_label"), let start = BackupLabel(label).start
        else { return nil }
        let size = UInt64(geometry.walSegmentSize)
        guard size > 0, start < control.minimumRecoveryEnd else { return nil }
        for number in start.bytes / size..<control.minimumRecoveryEnd.bytes / size {
            let owner = leader.owner(ofSegmentEndingAt: LSN((number + 1) * size))
            let name = WALSegment(LSN(number * size), owner, size: size).name
            if Files.facts("\(dataDirectory)/pg_wal/\(name)")?.size != Int64(size) { return name }
        }
        return nil
    }
}
