public import ClusterModel

/// A base backup in the archive.
public struct BaseBackup: Hashable, Sendable {
    /// When it began, in UTC: `20260131T030000Z`.
    public var name: String
    public var systemIdentifier: String
    /// The member that was copied.
    public var member = ""
    /// PostgreSQL's major version.
    public var version = 0
    public var startedAt = WallTime(microseconds: 0)
    /// Nil if it is not complete.
    public var finishedAt: WallTime?
    /// Whether a process is making it now.
    public var isRunning = false
    /// Whether a recovery is reading it, or the WAL after it. Then it stays.
    public var isInUse = false
    /// Whether its description is damaged or from a later release, so that nothing is known of it. Then it stays.
    public var isUnreadable = false
    /// Whether the cluster cannot be recovered from it up to now: it left this timeline before, as in a recovery to an earlier
    /// moment, or the backup on which this one is based no longer exists.
    public var isLeftBehind = false
    public var timeline = Timeline(1)
    /// Recovery needs the WAL from here on.
    public var start = LSN.zero
    /// It can be recovered to any position from here on.
    public var end = LSN.zero
    /// The size of the data, as it is restored.
    public var bytes: UInt64 = 0
    /// The size in the archive, if the backup is compressed and that is known.
    public var storedBytes: UInt64?
    /// The backup that this one adds to; nil if it needs no other.
    public var base: String?
    public var isEncrypted = false
    /// Whether it is one file, as an encrypted or compressed backup is, and not a data directory.
    public var isPacked = false
    /// The directories of the tablespaces on the member that was copied.
    public var tablespaces: [String] = []
    /// The OID of each tablespace, by its directory, as far as it is known.
    public var tablespaceIdentifiers: [String: String] = [:]

    public init(name: String, systemIdentifier: String) {
        self.name = name
        self.systemIdentifier = systemIdentifier
    }

    /// Of the sorted segments of a history, those that follow the end of this backup without a gap.
    package func continuation(in segments: [WALSegment]) -> [WALSegment] {
        var unbroken: [WALSegment] = []
        for segment in segments where segment.end > end && segment.start <= unbroken.last?.end ?? end {
            unbroken.append(segment)
        }
        return unbroken
    }

    public var isComplete: Bool { finishedAt != nil }
    /// By the data. Nothing is written between two backups of an idle cluster.
    var order: (Timeline, LSN, String) { (timeline, end, name) }
    /// Whether the cluster can be recovered from it up to now.
    public var isCurrent: Bool { isComplete && !isLeftBehind }
}

extension Sequence<BaseBackup> {
    /// The one with the newest data. Clocks of members may differ.
    public var newest: BaseBackup? { filter(\.isCurrent).max { $0.order < $1.order } }
}

/// What an archive has.
public struct ArchiveContent: Hashable, Sendable {
    /// Oldest first.
    public var backups: [BaseBackup] = []
    /// WAL files that recovery from the newest backup would need and not find, oldest first. At most a few hundred.
    public var missing: [String] = []
    /// The last WAL file; nil if there is none.
    public var newest: String?
    /// The timeline that a recovery follows; nil if it is not known.
    public var timeline: Timeline?
    /// The segments on the history of that timeline, in the order of their positions. Empty if they cannot be listed.
    public var segments: [WALSegment] = []
    /// The timelines with WAL that is not on that history, as after an in-place restore, and where each diverges from it.
    public var formerTimelines: [Timeline: LSN] = [:]
    /// Whether the archive can say which WAL it has.
    public var listsWAL = true
    /// The directories on this host in which the archive keeps its files, that of the WAL first.
    public var directories: [String] = []

    public init() {}
}
