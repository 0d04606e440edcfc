package import ClusterModel
import HighAvailability

/// The findings about what operators have begun, or have left to do.
extension ClusterReport {
    var maintenanceFindings: [ClusterFinding] {
        var found = restartFindings + OutdatedProgram.allCases.compactMap(outdated)
        let passing = members.filter { $0.health.ownCheck?.isPassing == true }.map(\.name)
        if !passing.isEmpty {
            found.append(ClusterFinding(.healthCheck, .ok, "health_check passes on \(passing.joined(last: "and"))"))
        }
        found += defaultMode.map { [ClusterFinding(.defaultMode, .warning, $0, remedy: DefaultMode.remedy)] } ?? []
        if isDemotionPending {
            found.append(
                ClusterFinding(
                    .partner, .warning, "A demotion of this site is pending",
                    remedy: "to withdraw it, run `matriarch edit-config -s partner.pending=null`"))
        }
        if let restore, let text = restore.remark {
            let brief = "an in-place restore is \(restore.state.rawValue)"
            found.append(ClusterFinding(.restore, of: restore.member, .warning, text, brief: brief))
        }
        if migration != nil {
            let text = "store migration is in progress"
            found.append(ClusterFinding(.migration, .warning, "A \(text)", brief: "a \(text)"))
        }
        found += rollingRestart.flatMap(Self.finding).map { [$0] } ?? []
        if isPaused {
            let remedy = "there is no failover until you run `matriarch resume`"
            found.append(ClusterFinding(.paused, .warning, "Maintenance mode: on", remedy: remedy, brief: "paused"))
        }
        guard let switchover = scheduledSwitchover else { return found }
        let lines = [
            ("Switchover scheduled at", switchover.at), ("                   from", switchover.from),
            ("                     to", switchover.to), ("                to site", switchover.site),
        ].compactMap { label, value in value.map { "\(label): \($0)" } }
        return found + [ClusterFinding(.switchover, .ok, lines.joined(separator: "\n"))]
    }

    private var restartFindings: [ClusterFinding] {
        let imposed = Dictionary(members.flatMap(\.imposed)) { $1 }.sorted { $0.key < $1.key }.map { name, value in
            ClusterFinding(
                .pendingRestart, .ok,
                "\(name) stays \(value) as long as the cluster that this one follows has that value")
        }
        let names = members.filter(\.key.pendingRestart).map(\.name)
        if names.isEmpty { return imposed }
        return imposed + [
            ClusterFinding(
                .pendingRestart, .warning,
                "Changed settings need a restart of PostgreSQL on \(names.joined(last: "and"))",
                remedy:
                    "run `matriarch restart --pending`; with --switchover, the leader switches over before it restarts",
                brief: "pending restart: \(names.joined(separator: ", "))")
        ]
    }

    private func outdated(_ program: OutdatedProgram) -> ClusterFinding? {
        let names = members.filter { $0.key.outdatedPrograms.contains(program) }.map(\.name)
        if names.isEmpty { return nil }
        let subject =
            switch program {
            case .postgresql: "PostgreSQL"
            case .agent: "The agent"
            case .guardProcess: "The guard"
            }
        // A member that is alone cannot switch over.
        let restart = members.count > 1 ? "run `matriarch restart --switchover --outdated`" : "run `matriarch restart`"
        return ClusterFinding(
            .outdated, .warning,
            "\(subject) is outdated on \(names.joined(last: "and")) (another version is installed)",
            remedy: program.isReplacedByRestart
                ? restart
                : "run `matriarch upgrade agent` on \(names.count == 1 ? "that host" : "each of these hosts")")
    }

    private static func finding(_ record: RollingRestartRecord) -> ClusterFinding? {
        switch record.state {
        case .waiting:
            let time = record.request.scheduledAt.map { "scheduled at: \($0.iso8601(fractionDigits: 0))" }
            return ClusterFinding(
                .rollingRestart, .ok, "Rolling restart \(time ?? "requested")\(record.request.selection)")
        case .running:
            let step = record.current.map { ": \($0.text)" } ?? ""
            return ClusterFinding(.rollingRestart, .ok, "Rolling restart in progress\(step)")
        case .stopped:
            let reason = record.reason?.printable ?? "no reason is known"
            return ClusterFinding(
                .rollingRestart, .warning,
                "Rolling restart stopped at \(record.changedAt.iso8601(fractionDigits: 0)): \(reason)",
                remedy: "`matriarch flush restart` removes this line", brief: "a rolling restart has stopped")
        case .done: return nil
        }
    }
}

extension RollingRestartRecord.Request {
    /// Which members it is limited to, in parentheses; empty if it is not limited.
    package var selection: String {
        let reasons = (onlyPending ? ["a pending restart"] : []) + (onlyOutdated ? ["outdated programs"] : [])
        if members.isEmpty, reasons.isEmpty { return "" }
        let names = members.isEmpty ? "members" : members.joined(last: "and").printable
        return " (only \(names)\(reasons.isEmpty ? "" : " with " + reasons.joined(last: "or")))"
    }
}

extension RollingRestartRecord.Step {
    package var text: String {
        switch kind {
        case .standby: "restart the standby \(member.printable)"
        case .switchover: "switch over from \(member.printable), which restarts as a standby"
        case .primary: "restart the primary \(member.printable), which stays the leader"
        }
    }
}
