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
    /// Runs `archive_command`, on a server that has no archiver.
    case archive(String)
    /// Gives files to PostgreSQL's archiver, and takes back the rest when one fails. The files `past` are out of its queue
    /// meanwhile. If no file is given, the work ends with the archiver's next file.
    case offer([String], past: [String])

    public enum Outcome: Hashable, Sendable {
        /// For ``readBack(_:)``: the archive has the same file.
        case done
        /// The archive has other bytes under that name.
        case different
        /// The archive lacks the file, although `restore_command` has just fetched another one.
        case absent
        /// What the archiver has finished during ``offer(_:past:)``, and the file for which it has then failed.
        case tried(archived: [String], failed: String?)
        case failed(String)
    }
}
