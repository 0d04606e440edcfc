package import ArgumentParser
import ClusterModel
import ClusterReports
import HighAvailability
import PluginInterfaces

/// `matriarch version`: the version of this program and its plugins, or the versions of the members if a cluster is given.
package struct VersionCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "version",
        abstract:
            "Show this program's version and plugins; with -c or --url, the versions of the members and their PostgreSQL."
    )

    @OptionGroup var connection: ConnectionOptions

    @Argument(help: ArgumentHelp("Members (default: all).", valueName: "member"))
    var members: [String] = []

    @Option(name: .shortAndLong, help: "Output format: table (lines of text), json, yaml or tsv.")
    var format = OutputFormat.table

    package init() {}

    /// The first line that `matriarch version` prints.
    package static var line: String { "matriarch \(matriarchVersion) (a peer of Patroni \(advertisedVersion))" }

    package func run() async throws {
        let environment = CommandEnvironment.current
        let isOfCluster = connection.isGiven || !members.isEmpty
        guard isOfCluster else {
            guard format.isTable else { return environment.write(text(about: environment.plugins)) }
            // In one piece, or a script that reads only the first line could end this program with SIGPIPE.
            return environment.writeLine(([Self.line] + Self.lines(about: environment.plugins)).joined(separator: "\n"))
        }
        if format.isTable { environment.writeLine(Self.line) }
        try await ClusterAccess.with(connection, words: members) { access in
            let report = try await access.fullReport()
            typealias Row = (name: String, agent: String?, server: String?)
            let rows = try report.selected(members).map { member -> Row in
                guard let status = member.status else { return (member.name, nil, nil) }
                let agent = status.release.map { "Matriarch \($0)" } ?? "Patroni \(status.patroniVersion ?? "?")"
                return (member.name, agent, status.serverVersion.map(Self.server))
            }
            if !format.isTable {
                let listing = Listing(
                    columns: ["member", "agent", "postgresql"].map { Listing.Column(name: $0) },
                    rows: rows.map { [.string($0.name), .optional($0.agent), .optional($0.server)] })
                return environment.write(listing.text(format, width: nil))
            }
            for row in rows {
                let server = row.server.map { ", PostgreSQL \($0)" } ?? ""
                environment.writeLine("\(row.name): " + (row.agent.map { $0 + server } ?? "did not respond"))
            }
        }
    }

    /// This program in a format for scripts.
    private func text(about plugins: PluginRegistry) -> String {
        func names(_ list: String) -> JSONValue {
            let names = list == "none" ? [] : list.split(separator: ", ").map(String.init)
            return format == .tsv ? .string(names.joined(separator: ",")) : .array(names.map(JSONValue.string))
        }
        let fields: [(key: String, value: JSONValue)] = [
            ("version", .string(matriarchVersion)), ("patroni_version", .string(advertisedVersion)),
            ("stores", names(plugins.storeNames)), ("bootstrap_methods", names(plugins.bootstrapNames)),
            ("replica_methods", names(plugins.replicaNames)), ("callback_handlers", names(plugins.callbackNames)),
            ("health_checks", names(plugins.healthCheckNames)),
        ]
        switch format {
        case .json: return JSONValue.object(JSONObject(fields)).serializedPretty() + "\n"
        case .yaml, .yml: return YAMLText.write(.object(JSONObject(fields)))
        case .tsv, .table, .pretty:
            return Listing(columns: fields.map { .init(name: $0.key) }, rows: [fields.map(\.value)])
                .text(format, width: nil)
        }
    }

    private static func lines(about plugins: PluginRegistry) -> [String] {
        let scripts = plugins.commands == nil ? "" : " (and scripts)"
        return [
            "stores: \(plugins.storeNames)",
            "bootstrap methods: \(plugins.bootstrapNames)\(scripts)",
            "replica methods: \(plugins.replicaNames)\(scripts)",
            "callback handlers: \(plugins.callbackNames)",
            "health checks: \(plugins.healthCheckNames)",
        ]
    }

    /// 160004 as 16.4.
    static func server(_ number: Int64) -> String {
        number >= 100_000
            ? "\(number / 10_000).\(number % 10_000)" : "\(number / 10_000).\(number / 100 % 100).\(number % 100)"
    }
}
