package import ClusterModel

/// A bootstrap method that can list its archived WAL, so that the agent can turn a target time into a WAL position.
package protocol SearchableBootstrap: BootstrapMethod {
    /// Nil if the target is not a time.
    func timedRecovery() async throws(PluginFailure) -> TimedRecovery?
}

/// The WAL in which a target time lies.
package struct TimedRecovery: Sendable {
    /// Transactions that end later are left out.
    package var time: WallTime
    package var archive: any WALArchive
    package var backup: BaseBackup
    /// Those of the history that the recovery follows, from the backup to the first gap.
    package var segments: [WALSegment]

    package init(to time: WallTime, archive: any WALArchive, backup: BaseBackup, segments: [WALSegment]) {
        self.time = time
        self.archive = archive
        self.backup = backup
        self.segments = segments
    }
}
