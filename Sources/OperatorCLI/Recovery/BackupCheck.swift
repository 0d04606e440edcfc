import ClusterModel
import PluginInterfaces
import PostgresControl

/// Checks a restored backup against the plan, before PostgreSQL starts on it. Another tool may have chosen it by other rules.
struct BackupCheck {
    let host: RecoveryHost
    let plan: RecoveryPlan

    static let remedy =
        "Specify an older backup by its name: with --backup for `matriarch restore`, or as the argument of `matriarch backup rehearse`"

    func require(_ data: String) async throws {
        // The files of a stopped server have no label.
        guard let label = try BackupLabel(dataDirectory: data), let start = label.start,
            let (control, geometry) = try await ControlFile.load(dataDirectory: data)
        else { return }
        let timeline = label["START TIMELINE"].flatMap { Timeline(text: $0) } ?? control.timeline
        // A primary archives where the backup has ended. That of a standby has it in the control file.
        let first = WALSegment(start, timeline, size: UInt64(geometry.walSegmentSize))
        let offset = String(start.bytes - first.start.bytes, radix: 16, uppercase: true)
        let name = "\(first.name).\(String(repeating: "0", count: 8 - offset.count))\(offset).backup"
        let archived = (try? await host.archivedText(name)).map(BackupLabel.init)
        let isOfStandby = label["BACKUP FROM"] == "standby"
        let end = max(
            start, archived?.position("STOP WAL LOCATION") ?? start, isOfStandby ? control.minimumRecoveryEnd : start)
        var followed = plan.timeline
        if followed == nil { followed = try await host.highestTimeline(from: timeline) }
        if let followed, followed != timeline, let history = try await host.history(of: followed),
            history.switchpoint(of: timeline) ?? .zero < end
        {
            throw CommandFailure(
                "the restored backup (timeline \(timeline), WAL position \(start)) is not on the history of timeline \(followed): "
                    + "it belongs to a history that a restore or a failover has abandoned. \(Self.remedy)")
        }
        let isLate =
            switch plan.stop {
            case .position(let position)?: position < end
            // The time is in the zone of the server's log. With another one than UTC, only PostgreSQL finds out.
            case .time(let time)?:
                (archived?["STOP TIME"] ?? label["START TIME"]).flatMap {
                    WallTime.parse(String($0).replacing(" UTC", with: "Z"))
                }
                .map { $0.hasZone && $0.time > time } ?? false
            default: false
            }
        if isLate { throw CommandFailure("the restored backup ends after the target. \(Self.remedy)") }
    }
}
