import ClusterModel
import ClusterReports
import HighAvailability

/// What a restore means for the cluster's clients. The operator reads this before each question.
enum RestoreEffects {
    /// What is lost besides the commits: logical slots, subscriptions, other clients of the WAL, and unlogged tables.
    ///
    /// - Parameter isUndo: the former data still has its slots, at the positions of the cut-over.
    static func losses(_ report: ClusterReport, isUndo: Bool) -> [String] {
        let logical = report.leader?.logicalReplication ?? LogicalReplicationStatus()
        let clients = report.leader?.status?.walClients ?? []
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
        let copies = report.members.map { "\($0.name) copy" }
        lines += clients.filter { $0.logicalSlot == nil && !copies.contains($0.backend.application) }.map {
            "The WAL client that is not a member (\($0.backend)) has WAL that the cluster abandons, and cannot continue."
        }
        return lines + ["Unlogged tables become empty, as after a failover."]
    }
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
