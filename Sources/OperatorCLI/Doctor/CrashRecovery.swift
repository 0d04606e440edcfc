import ClusterModel
import ClusterReports
import PluginInterfaces

/// What PostgreSQL would have to do if it crashed now.
struct CrashRecovery: Hashable, Sendable {
    var files: Int
    /// Since the last checkpoint. A standby counts from its last restartpoint, which may be older.
    var walBytes: UInt64
    /// `recovery_init_sync_method`; nil before PostgreSQL 14.
    var syncMethod: String?

    /// Rough rates for a local SSD, and data that is mostly cached.
    private static let filesPerSecond = 15_000
    private static let megabytesPerSecond = 150

    /// A `primary_start_timeout` within which an ordinary crash recovery ends.
    static let recommendedLimit = Duration.seconds(15)

    private var syncing: Duration { syncMethod == "syncfs" ? .zero : .seconds(files) / Self.filesPerSecond }
    var estimate: Duration { .seconds(1) + syncing + .seconds(walBytes >> 20) / Self.megabytesPerSecond }

    /// - Parameter startTimeout: nil if no standby would replace the primary.
    func outage(startTimeout: Duration?) -> Outage {
        Outage.ofCrash(recovery: estimate, startTimeout: startTimeout)
    }

    var text: String {
        let sync = syncMethod == "syncfs" ? "" : "sync \(files) files at about \(Self.filesPerSecond) a second, and "
        return "recovery from a crash of PostgreSQL would take about \(estimate.secondsText) now: it must \(sync)"
            + "replay \(FreeSpace.size(walBytes)) of WAL at about \(Self.megabytesPerSecond) MB/s"
    }

    /// - Parameter hasWeakerCommits: whether a role or a database has commits that do not wait for standbys.
    func finding(_ store: StoreFacts, hasWeakerCommits: Bool) -> DoctorFinding {
        if store.isPaused {
            return DoctorFinding(.failover, .fine, text + "; while the cluster is paused, there is no failover")
        }
        let limit = store.primaryStartTimeout
        let failsOver = outage(startTimeout: limit).end == .failover
        let isSafe = store.isSynchronous && !store.commitsLocally && !hasWeakerCommits
        let standby =
            "; a standby that can be promoted replaces the primary after \(limit.secondsText) (primary_start_timeout)"
        let recommended = "-s primary_start_timeout=\(Self.recommendedLimit.components.seconds)"
        let loss = isSafe ? "" : ", which can lose the last commits that did not wait for a standby"
        if limit == .zero {
            return DoctorFinding(
                .failover, .warning,
                text + "; with primary_start_timeout 0, even the crash of one backend causes a failover" + loss
                    + ". The former primary must then be rewound, and is no standby meanwhile",
                remedy: "to let an ordinary crash recover in place: matriarch edit-config \(recommended)")
        }
        if failsOver, !isSafe {
            return DoctorFinding(
                .failover, store.isSynchronous ? .warning : .fine, text + standby + loss,
                remedy: "to keep them, raise primary_start_timeout, so that the leader waits for the recovery")
        }
        var changes: [String] = []
        if syncMethod == "fsync", syncing > .seconds(1) { changes.append("-p recovery_init_sync_method=syncfs") }
        if isSafe, !failsOver, outage(startTimeout: Self.recommendedLimit).duration < estimate {
            changes.append(recommended)
        }
        let remedy = "to shorten the downtime: matriarch edit-config \(changes.joined(separator: " "))"
        return DoctorFinding(
            .failover, .fine, text + (failsOver ? standby : ""), remedy: changes.isEmpty ? nil : remedy)
    }
}
