import AgentConfiguration
package import ArgumentParser
import ClusterModel
import Glibc
import PostgresControl

/// `matriarch generate-config`: a configuration for a server that runs without an agent.
package struct GenerateConfigCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "generate-config",
        abstract: "Write a configuration file for a PostgreSQL server that is running on this host.",
        discussion: """
            Run it as PostgreSQL's user. It copies the server's settings and pg_hba.conf rules, and adds what other \
            members need to join. A comment at the top of the file lists the remaining steps. The agent then adopts \
            the running server without a restart.

            Example: sudo -u postgres matriarch generate-config /var/lib/postgresql/15/main > pg1.yml
            """)

    @Argument(help: ArgumentHelp("The data directory of the running server.", valueName: "directory"))
    var directory: String

    @Option(help: ArgumentHelp("The cluster's name (default: cluster_name).", valueName: "name")) var scope: String?

    @Option(help: ArgumentHelp("This member's name (default: the host's).", valueName: "name")) var name: String?

    @Option(help: ArgumentHelp("The store's section: zookeeper, etcd3 or consul.", valueName: "store"))
    var store = "zookeeper"

    @Option(help: ArgumentHelp("A superuser (default: $PGUSER, or your own name).", valueName: "role")) var user:
        String?

    package init() {}

    package func run() async throws {
        let terminal = CommandEnvironment.current
        let data = DataDirectory(directory).path
        let server = try GeneratedConfiguration.server(in: data)
        let role =
            user ?? terminal.variable("PGUSER") ?? getpwuid(geteuid()).map { String(cString: $0.pointee.pw_name) }
        let target = ConnectionTarget(
            endpoint: ServerEndpoint(host: server.socketDirectory ?? "127.0.0.1", port: server.port),
            login: RoleLogin(
                user: role ?? "postgres", password: terminal.variable("PGPASSWORD").map { Password($0) }),
            applicationName: "matriarch generate-config")
        var made = try await GeneratedConfiguration.read(from: target, dataDirectory: data)
        made.scope = scope
        made.name = name
        made.store = store
        terminal.write(made.text)
    }
}
