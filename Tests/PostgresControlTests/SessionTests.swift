import ClusterModel
import Foundation
import PluginInterfaces
import TestServers
import Testing

@testable import PostgresControl

@Suite(.serialized, .enabled(if: PostgresServer.isInstalled), .timeLimit(.minutes(5)))
struct SessionTests {
    @Test func `a password of the agent's roles is reported before it expires, and afterwards`() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            try await server.start(.primary)
            _ = try await server.sampled { _ in true }
            try await server.operations.createRoles(within: .seconds(60))
            let role = server.layout.replication.user
            func report(validUntil day: String) async throws -> [String] {
                _ = try await server.sql("ALTER ROLE \(role) PASSWORD 'secret' VALID UNTIL '\(day)'")
                return try await server.operations.survey(within: .seconds(60)).expiringRoles
            }
            let soon = try #require(try await server.sql("SELECT current_date + 3"))
            #expect(try await report(validUntil: "infinity") == [])
            #expect(try await report(validUntil: soon) == ["\(role) expires on \(soon)"])
            #expect(try await report(validUntil: "2020-01-31") == ["\(role) expired on 2020-01-31"])
        }
    }

    @Test func `the defaults of a role or a database apply to users, but not to the agent and its programs`()
        async throws
    {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            try await server.start(.primary)
            let version = try await server.sampled { _ in true }.serverVersion / 10_000
            var defaults = [
                "default_transaction_isolation": "serializable", "default_transaction_read_only": "on",
                "statement_timeout": "1min", "lock_timeout": "1min", "role": "app", "search_path": "public",
                "DateStyle": "German", "bytea_output": "escape", "exit_on_error": "on", "jit": "on",
            ]
            if version >= 14 { defaults["idle_session_timeout"] = "1min" }
            if version >= 17 { defaults["transaction_timeout"] = "1min" }
            _ = try await server.sql(
                "CREATE ROLE app;"
                    + defaults.map {
                        "ALTER DATABASE postgres SET \($0) = '\($1)'; ALTER ROLE postgres SET \($0) = '\($1)';"
                    }
                    .joined())

            try await server.operations.createRoles(within: .seconds(60))
            _ = try await server.monitor.sample(within: .seconds(60)).get()
            let fromSite = "SELECT count(*) FROM pg_settings WHERE source IN ('user', 'database')"
            #expect(try await server.sql(fromSite) == "0")
            let peer = RemoteServer(endpoint: server.endpoint, layout: server.layout)
            #expect(try await peer.query(fromSite, [], SystemClock.now() + .seconds(10)).value == "0")
            #expect(try await peer.inspect(within: .seconds(60)).majorVersion == version)

            // psql connects as pg_rewind would, and fails with a division by zero if a default applies.
            let rewind = RewindCommand.build(
                server.layout, source: server.endpoint, requiresWritableSource: true, majorVersion: version,
                restoreCommand: nil)
            let check = "SELECT 1 / ((\(fromSite)) = 0 AND current_user = 'rewinder')::int"
            try await server.program(
                "psql", ["-X", "-w", "-d", rewind.arguments[3], "-c", check], environment: rewind.environment)

            let user = ConnectionTarget(endpoint: server.endpoint, login: server.layout.superuser, applicationName: "u")
            let role = try await PostgresConnection.with(user, within: .seconds(60)) {
                connection throws(PostgresError) in
                try await connection.simpleQuery("SELECT current_user", within: .seconds(60)).value
            }
            #expect(role == "app")
        }
    }

    @Test func `a server that refuses its first address is reached as localhost, and not asked there again`()
        async throws
    {
        try await withServers(["a"]) {
            $0.listenAddresses = "127.0.0.2,127.0.0.1"
            // The client's address is the same for both, so the name in the password file makes the difference.
            $0.hbaLines = ["host all all 127.0.0.0/8 scram-sha-256"]
        } _: { servers in
            let server = servers[0]
            try await server.initialize()
            try await server.start(.primary)
            let passfile = server.root + "/site.pgpass"
            let password = try #require(server.layout.superuser.password)
            try Passfile.write(
                passfile,
                [
                    Passfile.Entry(host: "localhost", user: "postgres", password: password),
                    Passfile.Entry(user: "postgres", password: Password("wrong")),
                ])
            var layout = server.layout
            layout.superuser = RoleLogin(user: "postgres", options: [ServerSetting("passfile", passfile)])
            for _ in 0..<3 {
                try await PostgresOperations(layout: layout, logger: server.logger).logIn(within: .seconds(60))
            }
            #expect(server.log.ranges(of: "password authentication failed").count == 1, "\(server.log)")
        }
    }
}
