import AgentConfiguration
import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability
import PostgresControl

/// `matriarch restore status`.
struct RestoreStatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Show the cluster's last restore, and the data that this host keeps for it.")

    @OptionGroup var file: AgentFileOptions

    func run() async throws {
        let terminal = CommandEnvironment.current
        try await RestoreSite.with(try file.path(), writes: false) { site in
            // This host's part comes first, because it can be shown even if no member responds.
            for line in try await site.files({ try Self.lines(of: $0, site) }) { terminal.writeLine(line) }
            let status = try await site.status(try await site.access.report())
            terminal.writeLine(Self.line(of: status))
        }
    }

    private static func line(of status: RestoreStatus) -> String {
        guard let record = status.record else { return "No cut-over has been prepared or made in this cluster." }
        if let remark = record.remark { return remark + (status.step.map { " (\($0))" } ?? "") + "." }
        let outcome =
            switch record.state {
            case .done: "was completed on timeline \(record.timeline)"
            case .revoked: "was revoked by a manual failover"
            default: "was cancelled"
            }
        return "The last restore, on \(record.member)\(record.target.map { " to \($0)" } ?? ""), \(outcome)."
    }

    private static func lines(of place: RestorePlace, _ site: RestoreSite) throws -> [String] {
        var lines: [String] = []
        let staged = try place.staged()
        if let staged {
            let goal = try RestoreJournal.read(place).map { " for a restore to \($0.goal.words)" } ?? ""
            let state = staged.seal == nil ? "is being prepared" : "is ready for the cut-over"
            lines += [
                "\(staged.path) \(state)\(goal).", "  To go on:   repeat the command, unless it is still running",
                "  To give up: \(site.command("restore", "cancel"))",
            ]
        }
        for former in try place.formerData() where former.data.path != staged?.path {
            lines += [
                "Former data \(former.name): \(FreeSpace.size(former.data.size())), replaced at \(former.time.utcText).",
                "  To return to it: \(site.command("restore", "undo", former.name))",
                "  To remove it:    \(former.data.removal)",
            ]
        }
        return lines.isEmpty ? ["This host has no recovered data and no former data."] : lines
    }
}

/// `matriarch restore cancel`.
struct RestoreCancelCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cancel", abstract: "Give up a restore before its cut-over, and remove the recovered data.",
        discussion: "The cluster's data is not changed. Cancelling an undo does not remove the former data.")

    @OptionGroup var file: AgentFileOptions

    @Flag(help: "Do not ask for confirmation.") var force = false

    @Option(help: ConnectionOptions.reasonHelp) var reason: String?

    func run() async throws {
        try await RestoreSite.with(try file.path(), reason: reason) { site in
            let lock = try await site.files { try $0.lock() }
            defer { lock.release() }
            try await cancel(site)
        }
    }

    private func cancel(_ site: RestoreSite) async throws {
        let terminal = CommandEnvironment.current
        let staged = try await site.files { try $0.staged() }
        var open: (record: RestoreRecord, members: [ClusterReport.Member])?
        var last: RestoreRecord?
        do {
            let report = try await site.access.report()
            last = try await site.status(report).record
            if let last, last.isOpen { open = (last, report.leaderFirst) }
        } catch  where staged != nil && staged?.seal == nil {
            // No cut-over can use data without a seal, so its disk space can be freed even while the cluster is down.
            terminal.complain("warning: \(error)\n  Run this command again when the cluster responds.")
        }
        if last?.state == .committed {
            throw CommandFailure(
                "the cut-over is committed, and cannot be cancelled: when it is complete, run `matriarch restore undo`")
        }
        guard open != nil || staged != nil else { return terminal.writeLine("There is no restore to cancel.") }
        if !force {
            let removal = staged.flatMap { $0.isFormer ? nil : ", and remove \($0.path)" } ?? ""
            try Prompt.confirm("Cancel the restore on \(open?.record.member ?? site.settings.name)\(removal)?")
        }
        if let open { try await site.access.cancelRestore(id: open.record.id, via: open.members) }
        try await site.discard()
        terminal.writeLine("The restore is cancelled, and the cluster's data is unchanged.")
        if let member = open?.record.member, member != site.settings.name {
            terminal.writeLine("To remove the recovered data, run this command on \(member) too.")
        }
    }
}
