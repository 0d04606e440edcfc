package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability

/// `matriarch callbacks`: the members' finished, running and waiting callbacks.
package struct CallbacksCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "callbacks",
        abstract: "Show the callbacks that are running, waiting or finished.",
        discussion: """
            Shows the latest 20 callbacks of each member since its agent started. The output of the scripts is in the \
            agents' logs.
            """)

    @OptionGroup var connection: ConnectionOptions

    @Argument(help: ArgumentHelp("Only this member's callbacks.", valueName: "member"))
    var member: String?

    @Option(name: .shortAndLong, help: "Output format: table, json, yaml or tsv.")
    var format = OutputFormat.table

    package init() {}

    package func run() async throws {
        try await ClusterAccess.with(connection, words: member.map { [$0] } ?? []) { access in
            let report = try await access.report()
            let chosen = try report.selected(member.map { [$0] } ?? [])
            let outcomes = await access.api.get(
                "/callbacks", fromEach: chosen.map(\.base), within: ClusterAccess.patience)
            let environment = CommandEnvironment.current
            var rows: [[JSONValue]] = []
            for (member, outcome) in zip(chosen, outcomes) {
                // Patroni has no such page, and answers with its status.
                guard let document = outcome?.answer?.json, document["last"] != nil else {
                    let refusal = outcome?.answer.flatMap { [401, 403].contains($0.status) ? ": \($0.message)" : nil }
                    environment.complain("(\(member.name) did not return its callbacks\(refusal ?? ""))")
                    continue
                }
                for (list, state) in [("last", nil), ("running", "running"), ("waiting", "waiting")] {
                    rows += (document[list]?.array ?? []).map { Self.row(member.name, $0, state) }
                }
            }
            let listing = Listing(
                heading: "Cluster: \(report.scope ?? "?")",
                columns: [
                    .init(name: "member", title: "Member"), .init(name: "time", title: "Time", expendable: 2),
                    .init(name: "action", title: "Action"), .init(name: "role", title: "Role"),
                    .init(name: "state", title: "State"),
                    .init(name: "seconds", title: "Seconds", alignment: .right),
                    .init(name: "failure", title: "Failure"), .init(name: "cause", title: "Cause", expendable: 3),
                    .init(name: "id", title: "Event", expendable: 4),
                ], rows: rows)
            environment.write(listing.text(format, width: environment.width()))
        }
    }

    private static func row(_ member: String, _ entry: JSONValue, _ state: String?) -> [JSONValue] {
        func value(_ key: String) -> JSONValue { entry[key] ?? .null }
        return [
            .string(member), value("time"), value("action"), value("role"),
            state.map(JSONValue.string) ?? value("outcome"), value("seconds"), value("failure"), value("cause"),
            value("id"),
        ]
    }
}
