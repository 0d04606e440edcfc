import ClusterModel
import ClusterReports
import HighAvailability
import PluginInterfaces
import PostgresControl

/// What a restore means for the cluster's clients and standbys. The operator reads this before each question.
enum RestoreEffects {
    /// What is lost besides the commits: logical slots, subscriptions, other clients of the WAL, and unlogged tables.
    ///
    /// - Parameter isUndo: the former data still has its slots, at the positions of the cut-over.
    static func losses(_ report: ClusterReport, isUndo: Bool) -> [String] {
        let own = report.leader?.status?["x_matriarch"]
        let logical = LogicalReplicationStatus(json: own?["logical_replication"])
        let clients = (own?["wal_clients"]?.array ?? []).compactMap(WALClient.init(json:))
        var lines = logical.slots.map { slot in
            let client = clients.first { $0.logicalSlot == slot.name }?.backend.description ?? "not connected now"
            let fate = isUndo ? "is replaced by that of the former data, if there is one" : "is lost"
            return "The logical slot \(slot.name) \(fate). Its client (\(client)) keeps the changes that the cluster "
                + "loses, and must be resynchronized."
        }
        lines += logical.subscriptions.map {
            "The subscription \($0.name) in the database \($0.database) loses the changes that it has applied in "
                + "those commits. Its publisher does not send them again."
        }
        lines += clients.filter { $0.logicalSlot == nil }.map {
            "The WAL client that is not a member (\($0.backend)) has WAL that the cluster abandons, and cannot continue."
        }
        return lines + ["Unlogged tables become empty, as after a failover."]
    }

    /// What happens to the other members, and how long the cluster does without them.
    ///
    /// - Parameter stop: where the recovery stops; nil for an undo.
    static func ofStandbys(
        _ report: ClusterReport, member: String, dataBytes: UInt64, stop: RecoveryTarget?, configuration: JSONObject?
    ) -> [String] {
        let others = report.members.filter { $0.name != member }.sorted { $0.name < $1.name }
        let behind = others.filter { other in
            guard case .position(let position)? = stop else { return other.isDelayed }
            return LSN(stored: other.status?["xlog"]?["replayed_location"]).map { $0 < position } ?? false
        }.map(\.name)
        var lines = behind.map {
            "\($0) is behind with its replay. Unless it has passed the target by the cut-over, it keeps its data, discards the "
                + "abandoned WAL, and is not waited for."
        }
        let copying = others.filter { !behind.contains($0.name) }
        if copying.isEmpty { return lines }
        let megabytesPerSecond: UInt64 = 50
        let time = RecoveryPlan.words(.seconds(5 + (dataBytes >> 20) / megabytesPerSecond))
        lines.append(
            "The standbys (\(copying.map(\.name).joined(last: "and"))) take a new base backup from \(member), and serve no queries "
                + "until then. The cluster has no standby that can take over for about \(time), if \(FreeSpace.size(dataBytes)) are "
                + "copied at \(megabytesPerSecond) MB/s.")
        if ClusterMode(configuration: configuration).isSynchronous {
            let isStrict = ["synchronous_mode_strict", "synchronous_zone_strict"].contains {
                configuration?[$0]?.flag == true
            }
            lines.append(
                isStrict
                    ? "Synchronous mode is strict, so ALL COMMITS WAIT for that time, about \(time)."
                    : "For that time, commits do not wait for a synchronous standby.")
        }
        let short = copying.filter { $0.freeBytes ?? .max < dataBytes + CopyDisks.walReserve }
        lines += short.map {
            "\($0.name) has \(FreeSpace.size($0.freeBytes ?? 0)) of free disk space, so the base backup does not fit beside its old "
                + "data. It removes the old data first. Only one standby at a time does so."
        }
        if others.count == 1, let only = short.first {
            lines.append(
                "Until \(only.name) has its base backup, NO STANDBY HAS ANY DATA. If \(member) is lost in that time, only the "
                    + "archive is left. Free disk space on \(only.name) to avoid that.")
        }
        return lines
    }
}

extension ClusterReport.Member {
    /// Whether its replay waits for `recovery_min_apply_delay`.
    var isDelayed: Bool { ReplayWait(json: status?["x_matriarch"]?["replay_wait"])?.cause == .delay }

    /// The free space on all disks of its data together; nil unless the member has reported its details.
    var freeBytes: UInt64? { status?["details"]?["free_bytes"]?.integer.map { UInt64(clamping: $0) } }
}

extension CommandEnvironment {
    /// Prints a heading and its sentences.
    func show(_ heading: String, _ sentences: [String]) {
        writeLine("\n" + heading)
        for sentence in sentences {
            for line in TextTable.wrap(sentence, to: max(40, (width() ?? .max) - 4), after: "  - ") { writeLine(line) }
        }
    }
}
