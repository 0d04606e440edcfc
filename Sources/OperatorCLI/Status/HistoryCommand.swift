public import ArgumentParser
import ClusterModel
import ClusterReports

/// `matriarch history`: where each timeline ended, and which member led the next one.
public struct HistoryCommand: AsyncParsableCommand {
    public static let configuration = CommandConfiguration(
        commandName: "history",
        abstract: "Show failovers and switchovers: timeline, LSN, reason, time, new leader.",
        discussion: """
            Each row shows the LSN where a timeline ended and the leader of the next one. To see why, use \
            `matriarch explain`.
            """)

    @OptionGroup var connection: ConnectionOptions

    @Argument(help: ArgumentHelp("The cluster's name (optional).", valueName: "cluster"))
    var cluster: String?

    @Option(name: .shortAndLong, help: "Output format: table, json, yaml or tsv.")
    var format = OutputFormat.table

    public init() {}

    public func run() async throws {
        try await ClusterAccess.with(connection, cluster: cluster) { access in
            let report = try await access.report(of: cluster)
            let answer = try await access.first("GET", of: report.leaderFirst, path: "/history")
            guard answer.status == 200, let rows = answer.json?.array else {
                throw CommandFailure("cannot read the history: \(answer.message)")
            }
            let listing = Listing(
                heading: "Cluster: \(report.scope ?? "?")",
                columns: [
                    .init(name: "TL", alignment: .right), .init(name: "LSN", alignment: .right),
                    .init(name: "Reason"), .init(name: "Timestamp", expendable: 1), .init(name: "New Leader"),
                ],
                rows: rows.compactMap { row in
                    guard let values = row.array else { return nil }
                    return (0..<5).map { $0 < values.count ? values[$0] : .null }
                })
            let environment = CommandEnvironment.current
            environment.write(listing.text(format, width: environment.width()))
        }
    }
}

extension ClusterReport {
    /// Fails if the cluster is not the one that the user named.
    func check(_ name: String?) throws {
        if let name, let scope, scope != name {
            throw CommandFailure("this is the cluster '\(scope)', not '\(name)'")
        }
    }

    /// The members that the user named. As with patronictl, the cluster's name may come first.
    func selected(_ names: [String]) throws -> [Member] {
        var names = names
        if let first = names.first, first == scope, member(first) == nil || names.count > 1 { names.removeFirst() }
        if names.isEmpty { return members }
        return try names.map { name in
            guard let member = member(name) else { throw unknown(name) }
            return member
        }
    }

    /// The failure for a name that no member has.
    func unknown(_ name: String) -> CommandFailure {
        CommandFailure(
            "the cluster '\(scope ?? "?")' has no member '\(name)'; its members are "
                + members.map(\.name).joined(separator: ", "))
    }
}
