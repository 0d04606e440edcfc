/// A command of the administrator's that PostgreSQL runs during a recovery. Until it ends, the recovery stands still, and so
/// does a promotion.
public enum RecoveryCommand: String, Hashable, Sendable, CaseIterable {
    case restore = "restore_command"
    case end = "recovery_end_command"
}

/// One such command that is running.
public struct RecoveryCall: Hashable, Sendable {
    public var command: RecoveryCommand
    public var process: Int32
    /// How many bytes it and its descendants have written.
    public var written: UInt64

    public init(_ command: RecoveryCommand, process: Int32, written: UInt64 = 0) {
        self.written = written
        self.command = command
        self.process = process
    }
}

/// A known reason for which a standby exits by itself.
public enum ExitCause: Hashable, Sendable {
    /// PostgreSQL takes this failure of a command for fatal. `file`: the one that it asked for, if that is known.
    case command(RecoveryCommand, file: String?, why: String)
    /// It has received only a part of the WAL of a newer timeline, and does not get past that.
    case partOfTimeline
}
