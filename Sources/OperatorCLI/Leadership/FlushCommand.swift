package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch flush`: cancels scheduled restarts or the scheduled switchover, or dismisses the warning about a logical slot.
package struct FlushCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "flush",
        abstract: "Cancel scheduled restarts or a switchover, or dismiss a slot warning.",
        discussion: """
            Without members and --role, `restart` also cancels a rolling restart (`restart --switchover`). One that is \
            in progress stops after its current step.

            Examples:
              matriarch flush -c /etc/matriarch.yml switchover
              matriarch flush -c /etc/matriarch.yml pg2 restart
              matriarch flush -c /etc/matriarch.yml slot-warning --slot orders
            """)

    @OptionGroup var connection: ConnectionOptions

    @Argument(
        help: ArgumentHelp(
            "Members (default: all), then what to cancel: restart, switchover or slot-warning.",
            valueName: "member ... what"))
    var words: [String] = []

    @Option(name: .shortAndLong, help: "Only members with this role: leader, replica, any ...")
    var role = RoleChoice.any

    @Option(help: "With slot-warning: the logical slot whose warning is dismissed.")
    var slot: String?

    @Flag(help: "Do not ask for confirmation.")
    var force = false

    package init() {}

    package func validate() throws {
        guard ["restart", "switchover", "slot-warning"].contains(words.last) else {
            throw ValidationError("specify what to cancel as the last argument: restart or switchover, or slot-warning")
        }
        guard (words.last == "slot-warning") == (slot != nil) else {
            throw ValidationError("slot-warning and --slot must be specified together")
        }
    }

    package func run() async throws {
        try await ClusterAccess.with(connection, words: words.dropLast()) { access in
            let report = try await access.report()
            // For a switchover too: a wrong name may be that of another cluster.
            let named = try report.selected(words.dropLast())
            if let slot {
                try await Self.dismissWarning(about: slot, access, report)
            } else if words.last == "switchover" {
                try await Self.cancelSwitchover(access, report)
            } else {
                var chosen = named.filter(role.includes)
                if let record = report.rollingRestart, chosen.count == report.members.count {
                    try await cancelRollingRestart(record, access, report)
                    chosen.removeAll { $0.key.scheduledRestart == nil }
                    if chosen.isEmpty { return }
                } else if report.rollingRestart?.isActive == true {
                    CommandEnvironment.current.writeLine("The rolling restart stays; to cancel it, specify no members")
                }
                try await cancelRestarts(access, chosen)
            }
        }
    }

    private static func cancelSwitchover(_ access: ClusterAccess, _ report: ClusterReport) async throws {
        let environment = CommandEnvironment.current
        guard report.scheduledSwitchover != nil else { return environment.writeLine("No switchover is scheduled") }
        environment.writeLine("Success: \(try await access.delete("/switchover", in: report))")
    }

    private static func dismissWarning(about slot: String, _ access: ClusterAccess, _ report: ClusterReport)
        async throws
    {
        guard report.slotWarnings.contains(where: { $0.slot == slot }) else {
            throw CommandFailure("there is no warning about the slot \(slot); `matriarch list` shows the warnings")
        }
        guard report.leader != nil else { throw CommandFailure.noLeader }
        let message = try await access.delete("/slot-warning?slot=\(slot)", in: report)
        CommandEnvironment.current.writeLine("Success: \(message)")
    }

    private func cancelRollingRestart(
        _ record: RollingRestartRecord, _ access: ClusterAccess, _ report: ClusterReport
    ) async throws {
        if record.isActive, !force { try Prompt.confirm("Cancel the rolling restart?") }
        try await access.delete("/rolling-restart", in: report)
        let outcome =
            switch record.state {
            case .waiting: "the scheduled rolling restart was cancelled"
            case .running: "the rolling restart stops after its current step"
            case .done, .stopped: "the record of the last rolling restart was removed"
            }
        CommandEnvironment.current.writeLine("Success: \(outcome)")
    }

    private func cancelRestarts(_ access: ClusterAccess, _ chosen: [ClusterReport.Member]) async throws {
        let environment = CommandEnvironment.current
        guard !chosen.isEmpty else { throw CommandFailure("no member matches") }
        let scheduled = chosen.filter { $0.key.scheduledRestart != nil }
        for member in chosen where member.key.scheduledRestart == nil {
            environment.writeLine("No scheduled restart for member \(member.name)")
        }
        if scheduled.isEmpty { return }
        if !force { try Prompt.confirm("Cancel the restart of \(scheduled.map(\.name).joined(separator: ", "))?") }
        try await MemberAction.each(scheduled, access, "flush scheduled restart for member") { base in
            await access.api.call("DELETE", base: base, path: "/restart", body: nil, within: ClusterAccess.patience)
        } details: { answer in
            answer.status == 200 ? (true, "") : (false, answer.message)
        }
    }
}
