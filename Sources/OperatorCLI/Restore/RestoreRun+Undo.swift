import AgentConfiguration
import ClusterModel
import ClusterReports
import HighAvailability
import PostgresControl

/// `matriarch restore undo` up to the cut-over.
extension RestoreRun {
    /// - Parameter wanted: the name of former data; nil for the newest.
    func undo(_ wanted: String?) async throws {
        let remainder = try await resume { goal in wanted.map { goal == .undo($0) } ?? goal.isUndo }
        var earlier: RestoreJournal?
        switch remainder {
        case .nothing: return
        case .cutOver(let journal): earlier = journal
        case .everything: break
        }
        let report = try await check()
        var wanted = wanted
        if case .undo(let name) = earlier?.goal { wanted = name }
        let former = try await formerData(named: wanted, report)
        let time = former.time.utcText
        let standbys = try await standbyOutlook(report, of: former.data.path, nil)
        terminal.show(
            "Plan: return the cluster \(site.settings.scope) to its data as of the cut-over at \(time)",
            ["That data is in \(former.data.path). No backup is restored."]
                + cutOverPlan(report, standbys))
        terminal.show(
            "What is lost at the cut-over:",
            ["EVERY COMMIT SINCE \(time), in all databases."] + RestoreEffects.losses(report, isUndo: true))
        if options.isDryRun { return terminal.writeLine("\nDry run: the undo is possible, and was not started.") }
        try await confirmCutOver()
        let journal = earlier ?? RestoreJournal(goal: .undo(former.name))
        announce(step: 1, "selecting the former data, while the cluster keeps running")
        if earlier == nil {
            try await site.trial().discard()
            try await site.files(journal.write)
            try await site.files { try $0.stage(former) }
        }
        try await cutOver(journal)
    }

    private func formerData(named wanted: String?, _ report: ClusterReport) async throws -> RestorePlace.Former {
        let all = try await site.files { try $0.formerData() }
        if let wanted {
            if let found = all.first(where: { $0.name == wanted }) { return found }
            throw CommandFailure("this host has no former data '\(wanted)': see \(site.command("restore", "status"))")
        }
        let last = try await site.status(report).record
        if let last, last.isCommitted, all.last?.restoreID != last.id {
            // Older data on this host would undo more than the operator expects.
            throw CommandFailure(
                last.member == name
                    ? "the former data of the last restore has been removed: see \(site.command("restore", "status"))"
                    : "the last restore was run on \(last.member), which has the former data: run this command there")
        }
        guard let newest = all.last else {
            throw CommandFailure("this host has no former data: run this command where the restore was run")
        }
        // A cancelled restore hides the one before it in the store.
        let timeline = report.leader?.status?.timeline ?? Timeline(1)
        guard try await site.files({ try $0.precedesLastRestore(newest, on: timeline) }) else {
            throw CommandFailure(
                "\(newest.name) is not the former data of the cluster's last restore: run this command where that restore "
                    + "was run. To return to this data anyway: \(site.command("restore", "undo", newest.name))")
        }
        return newest
    }
}
