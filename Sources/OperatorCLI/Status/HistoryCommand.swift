package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch history`: where each timeline ended, and which member led the next one.
package struct HistoryCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "history",
        abstract: "Show failovers and switchovers: timeline, LSN, reason, time, new leader.",
        discussion: """
            Each row shows the LSN where a timeline ended and the leader of the next one. Reason is what PostgreSQL has \
            recorded. Cause says why the leader changed, and who requested it. No Primary is the longest time for which \
            the cluster can have had no primary. Both come from the record of any member that saw the change, and are \
            empty if there is none. `matriarch explain --at TIME` shows the details.
            """)

    @OptionGroup var cluster: ClusterOptions

    @Option(name: .shortAndLong, help: "Output format: table, json, yaml or tsv.")
    var format = OutputFormat.table

    package init() {}

    package func run() async throws {
        try await cluster.withAccess { access in
            let report = try await access.report()
            let answer = try await access.first("GET", of: report.leaderFirst, path: "/history")
            guard answer.status == 200, let history = TimelineHistory.read(Array(answer.body.utf8)).history else {
                throw CommandFailure("cannot read the history: \(answer.message)")
            }
            let decisions = await access.api.keptDecisions(of: report.members, within: ClusterAccess.patience).flatMap {
                $1 ?? []
            }
            let listing = Listing(
                heading: "Cluster: \(report.scope ?? "?")",
                columns: [
                    .init(name: "TL", alignment: .right), .init(name: "LSN", alignment: .right),
                    .init(name: "Reason", expendable: 2), .init(name: "Timestamp", expendable: 1),
                    .init(name: "New Leader"), .init(name: "Cause"),
                    .init(name: "Seconds Without Primary", title: "No Primary", alignment: .right),
                ],
                rows: history.explained(by: decisions).map(cells))
            let environment = CommandEnvironment.current
            environment.write(listing.text(format, width: environment.width()))
        }
    }

    private func cells(_ entry: TimelineHistory.ExplainedRow) -> [JSONValue] {
        let row = entry.row
        // Rounded up, because it is an upper bound.
        let gap = entry.gap.map { gap -> JSONValue in
            let seconds = (Double(gap.milliseconds) / 100).rounded(.up) / 10
            return format.isTable ? .string("\(seconds) s") : .number(seconds)
        }
        return [.integer(Int64(row.timeline.number)), .integer(Int64(clamping: row.switchLSN.bytes))]
            + [row.reason, row.timestamp, row.newLeader, entry.cause].map(JSONValue.optional) + [gap ?? .null]
    }
}

extension ClusterReport {
    /// The members that the user named. As with patronictl, the cluster's name may come first.
    func selected(_ names: [String]) throws -> [Member] {
        var names = names
        if let first = names.first, isNamed(first), member(first) == nil || names.count > 1 { names.removeFirst() }
        if names.isEmpty { return members }
        return try names.map { name in
            guard let member = member(name) else { throw unknown(name) }
            return member
        }
    }

    /// The failure for a name that no member has.
    func unknown(_ name: String) -> CommandFailure {
        let names = members.map(\.name).joined(separator: ", ")
        let others = members.isEmpty ? "no member has a key in the store" : "its members are \(names)"
        return CommandFailure("the cluster '\(scope ?? "?")' has no member '\(name)'; \(others)")
    }
}
