/// The values of `archive_mode`.
public enum ArchiveMode: String, Hashable, Sendable {
    case off, on, always
}

/// What a member sees of the cluster's WAL archive.
public struct ArchiveReport: Hashable, Sendable {
    /// The files of this member that wait for `archive_command`.
    public var waiting = 0
    /// How long the oldest of them has been waiting.
    public var waitingFor: Duration = .zero
    /// Whether the agent itself can read the archive (`wal_archive`).
    public var isKnown = false
    /// The number of checks of the archive so far. It distinguishes a new result from a repeated report.
    public var look = 0
    /// Why it cannot be read now.
    public var failure: String?
    /// WAL files that are missing from the archive and would stop recovery from the newest backup early.
    public var missing: [String] = []
    /// When the last complete backup was begun.
    public var lastBackupAt: WallTime?
    /// Where its WAL begins.
    public var backupStart: LSN?
    public var isBackupRunning = false

    public init() {}
}
