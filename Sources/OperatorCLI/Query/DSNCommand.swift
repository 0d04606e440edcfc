package import ArgumentParser
import ClusterReports
import HighAvailability

/// `matriarch dsn`: where a member's PostgreSQL listens.
package struct DSNCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "dsn",
        abstract: "Print the host and port of a member's PostgreSQL, for a connection string.",
        discussion: #"Example: psql "$(matriarch dsn -c /etc/matriarch.yml) user=postgres""#)

    @OptionGroup var cluster: ClusterOptions

    @OptionGroup var choice: OneMemberOptions

    package init() {}

    package func run() async throws {
        try await cluster.withAccess { access in
            let report = try await access.report()
            let server = try choice.choose(report)
            CommandEnvironment.current.writeLine("host=\(server.host) port=\(server.port)")
        }
    }
}
