import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability
import Simulation

struct PlanRestartCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restart",
        abstract: "Show which members would restart, in which order, and whether that is needed.",
        discussion: """
            Takes the arguments and options of `matriarch restart`.

            Example: matriarch plan restart -c /etc/matriarch.yml --pending
            """)

    @OptionGroup var planned: RestartOptions

    @Option(name: .shortAndLong, help: "Output format: table, json, yaml or tsv.") var format = OutputFormat.table

    func run() async throws {
        try await PlanReport.answer {
            try await ClusterAccess.with(planned.connection, words: planned.members) { access in
                let report = try await access.fullReport(withDetails: true)
                let at = try planned.scheduled.flatMap { try ScheduleTime.parse($0) }
                if planned.switchover { return try await printRolling(report, access, at: at) }
                let chosen = try planned.chosen(report)
                let request = RestartRequest(
                    scheduledAt: at.flatMap { WallTime.parse($0)?.time }, postgresVersion: planned.version)
                try Self.print(chosen, request, try await LivePicture(report, access), format)
            }
        }
    }

    private func printRolling(_ cluster: ClusterReport, _ access: ClusterAccess, at: String?) async throws {
        let preview = try await SwitchoverRestart(options: planned, access: access).preview(cluster, at: at)
        var report = PlanReport()
        report.sentences =
            preview.obstacle.map { ["The rolling restart would be refused: \($0)."] } ?? preview.sentences
        if format == .tsv { report.members = preview.steps.map { ($0.member, $0.text) } }
        report.document = [
            "possible": .bool(preview.obstacle == nil), "leader": .optional(cluster.leader?.name),
            "steps": .array(preview.steps.map { ["member": .string($0.member), "kind": .string($0.kind.rawValue)] }),
        ]
        try report.print(format, isGood: preview.obstacle == nil)
    }

    private static func print(
        _ chosen: [ClusterReport.Member], _ request: RestartRequest, _ live: LivePicture, _ format: OutputFormat
    ) throws {
        let forecasts = live.picture.forecast(restarting: chosen.map(\.name), request)
        var report = PlanReport(steps: forecasts.flatMap(\.steps), remarks: live.remarks)
        var rows: [JSONValue] = []
        var isGood = true
        for (member, forecast) in zip(chosen, forecasts) {
            let isPending = member.key.pendingRestart
            let reasons = member.pendingRestartReasons
            let restarts = forecast.answer?.isSuccess == true
            let isLeader = member.name == live.picture.leader
            if !restarts, forecast.answer?.isUnneeded != true { isGood = false }
            var text = restarts ? "restarts" : "does not restart: \(forecast.answer?.text ?? "it does not respond")"
            if restarts, isLeader {
                text += " and stays the leader"
                if live.picture.settings.standbyCluster == nil { text += "; writes stop during the restart" }
            }
            text +=
                isPending
                ? "; a restart is pending" + (reasons.isEmpty ? "" : ": \(reasons)") : "; no restart is pending"
            report.members.append((member.name, text))
            rows.append([
                "member": .string(member.name), "restarts": .bool(restarts),
                "answer": .optional(forecast.answer?.text), "pending": .bool(isPending),
                "pending_reasons": .string(reasons), "is_leader": .bool(isLeader),
            ])
        }
        let order = chosen.map(\.name)
        report.sentences = [
            order.count == 1 || request.scheduledAt != nil
                ? "\(order.joined(last: "and")) would restart." : "In this order: \(order.joined(separator: ", "))."
        ]
        var heirs: [String] = []
        if let leader = live.picture.leader, order.contains(leader) {
            heirs = live.picture.forecast(losing: [leader]).leaders
            report.sentences.append(
                heirs.isEmpty
                    ? "If \(leader) failed to start, no other member could be promoted."
                    : "If \(leader) failed to start, \(heirs.joined(last: "or")) would take over.")
        }
        report.document = [
            "possible": .bool(isGood), "restarts": .array(rows),
            "leader": .optional(live.picture.leader),
            "next_leaders_if_it_fails": .array(heirs.map(JSONValue.string)),
        ]
        try report.print(format, isGood: isGood)
    }
}

extension OperatorAnswer {
    /// Whether a restart was refused only because its conditions are not met.
    fileprivate var isUnneeded: Bool { text.contains("conditions are not satisfied") }
}
