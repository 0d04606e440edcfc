import ClusterModel
import PluginInterfaces

/// How a recovery will reach its target, as far as that is known before any data is copied.
struct RecoveryPlan: Sendable {
    /// What the operator has specified; nil: the end of the archived WAL.
    let target: RecoveryTarget?
    /// What PostgreSQL is given: a position if the WAL can be searched, else the target.
    var stop: RecoveryTarget?
    /// Where the first record begins that the target leaves out; nil if that is not known.
    var limit: LSN?
    /// Nil: the newest in the archive.
    let timeline: Timeline?
    /// The backup that the operator has specified.
    let backupName: String?
    /// Nil if another tool chooses it.
    var backup: BaseBackup?
    var dataBytes: UInt64?
    /// The WAL that is replayed ends here or earlier; nil if that is not known.
    var end: LSN?
    /// The plan for the operator.
    var lines: [String] = []
    /// Where the result may differ from what the operator expects.
    var warnings: [String] = []

    init(_ target: RecoveryTarget?, timeline: Timeline?, backup: String?) {
        self.target = target
        stop = target
        self.timeline = timeline
        backupName = backup
    }

    /// At most how much WAL is replayed.
    var walBytes: UInt64? { backup.flatMap { end?.bytes(aheadOf: $0.start) } }

    /// The disk space that the recovery requires. The data grows while the WAL is replayed.
    var neededBytes: UInt64? { dataBytes.map { min($0, 1 << 60) / 4 * 5 + 1 << 30 } }

    /// `40 s` or `3 min 5 s`
    static func words(_ time: Duration) -> String {
        let seconds = max(1, time.components.seconds)
        return seconds < 120 ? "\(seconds) s" : "\(seconds / 60) min \(seconds % 60) s"
    }
}

/// Where a recovery has stopped.
struct RecoveryPoint: Hashable, Sendable {
    /// The end of the last WAL record that was replayed.
    var position: LSN
    /// When the last replayed transaction ended; nil if none ended after the start of the backup.
    var lastCommit: WallTime?

    /// To follow "recovered up to".
    var words: String {
        let commit = lastCommit.map { "the last transaction ended at \(TypedTime.local.words($0))" }
        return "WAL position \(position); \(commit ?? "no transaction ended between the backup and the target")"
    }
}
