import ClusterModel
import ClusterReports
import HighAvailability
import PluginInterfaces
import PostgresControl

/// What a restore or an undo means for the other members, and how long the cluster does without them.
struct StandbyOutlook {
    /// For the plan.
    private(set) var lines: [String]
    /// Why the restored cluster could not commit.
    private(set) var obstacles: [String] = []

    private static let megabytesPerSecond: UInt64 = 50

    /// - Parameters:
    ///   - presentBytes: the size of the data that each member has now, without WAL.
    ///   - stop: where the recovery stops; nil for an undo.
    init(
        _ report: ClusterReport, member: String, presentBytes: UInt64, newBytes: UInt64, stop: RecoveryTarget?,
        configuration: JSONObject?
    ) {
        let others = report.members.filter { $0.name != member }.sorted { $0.name < $1.name }
        let behind = others.filter { other in
            guard case .position(let position)? = stop else { return other.isDelayed }
            return other.status?.replayedPosition.map { $0 < position } ?? false
        }.map(\.name)
        lines = behind.map {
            "\($0) is behind with its replay. Unless it has passed the target by the cut-over, it keeps its data, discards the "
                + "abandoned WAL, and is not waited for. It restarts, which ends a pause of its replay."
        }
        let copying = others.filter { !behind.contains($0.name) }
        if copying.isEmpty { return }
        let time = RecoveryPlan.words(.seconds(5 + (newBytes >> 20) / Self.megabytesPerSecond))
        lines.append(
            "The standbys (\(copying.map(\.name).joined(last: "and"))) take a new base backup from \(member), and serve no queries "
                + "until then. The cluster has no standby that can take over for about \(time), if \(FreeSpace.size(newBytes)) are "
                + "copied at \(Self.megabytesPerSecond) MB/s.")
        let isSynchronous = ClusterMode(configuration: configuration).isSynchronous
        let isStrict =
            isSynchronous
            && ["synchronous_mode_strict", "synchronous_zone_strict"].contains { configuration?[$0]?.flag == true }
        if isSynchronous {
            lines.append(
                isStrict
                    ? "Synchronous mode is strict, so ALL COMMITS WAIT for that time, about \(time)."
                    : "For that time, commits do not wait for a synchronous standby.")
        }
        let needed = newBytes + CopyDisks.walReserve
        var hopeless: [String] = []
        for standby in copying {
            guard let free = standby.status?.details?.freeBytes, free < needed else { continue }
            let lack = "\(standby.name) has \(FreeSpace.size(free)) of free disk space, so the base backup does not fit"
            if free + presentBytes < needed {
                hopeless.append(standby.name)
                lines.append("\(lack) even without its old data. IT STAYS DOWN until it has more.")
                continue
            }
            lines.append(
                "\(lack) beside its old data. It removes the old data first. Only one standby at a time does so.")
            guard others.count == 1 else { continue }
            lines.append(
                "Until \(standby.name) has its base backup, NO STANDBY HAS ANY DATA. If \(member) is lost in that time, only the "
                    + "archive is left. Free disk space on \(standby.name) to avoid that.")
        }
        let confirming = others.filter {
            !hopeless.contains($0.name) && !$0.isDelayed && !$0.key.tags.isNoSync
        }
        if isStrict, !hopeless.isEmpty, confirming.isEmpty {
            obstacles = [
                "no standby has disk space for the data, so no commit would succeed: free disk space, or turn strict mode off"
            ]
        }
    }
}
