public import ClusterModel

/// One step toward a complete WAL archive. The files are named as in ``WALSurvey``.
public enum ArchiveWork: Hashable, Sendable {
    /// Changes the status of files in `pg_wal`, and wakes PostgreSQL's archiver.
    case mark([String], WALSurvey.Status)
    /// Copies files of `pg_wal` to a place from which PostgreSQL does not remove them.
    case keep([String])
    /// Removes such copies.
    case discard([String])
    /// Gets a file with `restore_command`, and compares it with the member's own if it has one.
    case readBack(String)
    /// Runs `archive_command`.
    case archive(String)

    public enum Outcome: Hashable, Sendable {
        /// For ``readBack(_:)``: the archive has the same file.
        case done
        /// The archive has other bytes under that name.
        case different
        case failed(String)
    }
}
