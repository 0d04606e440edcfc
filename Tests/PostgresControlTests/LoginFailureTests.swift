import ClusterModel
import Foundation
import Logging
import PluginInterfaces
import TestServers
import Testing

@testable import PostgresControl

@Suite(.serialized, .timeLimit(.minutes(5))) struct LoginFailureTests {
    private static let speaksRussian =
        PostgresServer.isInstalled && PostgresServer.programs.hasPrefix("/usr/lib/")
        && FileManager.default.fileExists(
            atPath: "/usr/share/locale/ru/LC_MESSAGES/postgres-\(PostgresServer.majorVersion).mo")

    @Test func `the SQLSTATEs are taken out of libpq's message`() {
        let (text, states) = PostgresConnection.separateStates(
            in: "failed: FATAL:  28P01: wrong\nLOCATION:  auth_failed, auth.c:334\nfailed: FATAL:  28000: no entry\n")
        #expect(text == "failed: FATAL:  wrong failed: FATAL:  no entry" && states == ["28P01", "28000"])
        #expect(PostgresConnection.separateStates(in: "failed:  \nFATAL:  123").states == [])
    }

    @Test(.enabled(if: speaksRussian, "this PostgreSQL has no Russian messages"))
    func `a failed login is understood in any language`() async throws {
        let server = try await onThread {
            let server = try PostgresServer(settings: ["lc_messages=C.UTF-8"])
            let rules = "host all postgres,few all trust\nhost replication replicator all scram-sha-256\n"
            try writePrivate(rules, to: server.dataDirectory + "/pg_hba.conf", account: PostgresServer.account)
            try server.start(environment: ["LANGUAGE": "ru", "LC_ALL": "C.UTF-8"])
            return server
        }
        defer { server.stop() }
        let endpoint = ServerEndpoint(host: "127.0.0.1", port: server.port)
        func connect(_ user: String) async throws(PostgresError) -> PostgresConnection {
            let target = ConnectionTarget(endpoint: endpoint, login: RoleLogin(user: user), applicationName: "test")
            return try await PostgresConnection.connect(target, within: .seconds(60))
        }
        func requireFailure(of user: String, _ kind: PostgresError.Kind, _ state: String) async {
            let error = await #expect(throws: PostgresError.self) { try await connect(user) }
            #expect(error?.kind == kind && error?.sqlState == state && error?.isOfPassword == false, "\(error as Any)")
            #expect(error?.message.contains("ВАЖНО") == true && error?.message.contains("LOCATION") == false)
        }
        let session = try await connect("postgres")
        _ = try await session.simpleQuery(
            "CREATE ROLE few LOGIN CONNECTION LIMIT 0; CREATE ROLE replicator LOGIN REPLICATION PASSWORD 'right'",
            within: .seconds(60))
        await requireFailure(of: "stranger", .notAuthorized, "28000")
        await requireFailure(of: "few", .notAccepting, "53300")

        var layout = PostgresLayout(
            dataDirectory: server.dataDirectory, stateDirectory: server.directory, clusterName: "test", memberName: "a")
        layout.connectHost = "127.0.0.1"
        layout.connectPort = server.port
        let logins: [(user: String, password: String?, isRefused: Bool)] = [
            ("replicator", "wrong", true), ("replicator", nil, true), ("replicator", "right", false),
            ("password", "no rule admits this role", false),
        ]
        for (user, password, isRefused) in logins {
            layout.replication = RoleLogin(user: user, password: password.map { Password($0) })
            let refusal = await PostgresOperations(layout: layout, logger: Logger(label: "test"))
                .replicationPasswordRefusal(within: .seconds(60))
            #expect((refusal != nil) == isRefused, "\(user), \(password as Any): \(refusal as Any)")
        }

        // A smart shutdown waits for the open session.
        kill(try #require(server.pid), SIGTERM)
        while await ReadinessProbe.ask(endpoint, within: .seconds(60)) == .accepting { try Task.checkCancellation() }
        await requireFailure(of: "postgres", .notAccepting, "57P03")
        await session.close()
    }

    /// Otherwise a primary whose clients have all connections would count as stalled.
    @Test(.enabled(if: PostgresServer.isInstalled))
    func `a server without a free connection is not taken for one that recovers`() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            try await server.start(.primary)
            var sessions: [PostgresConnection] = []
            while let session = try? await PostgresConnection.connect(
                ConnectionTarget(local: server.layout), within: .seconds(60))
            {
                sessions.append(session)
            }
            #expect(await server.monitor.checkSession(within: .seconds(60)) == .refused)
            #expect(await server.monitor.checkLogin(within: .seconds(60)) == .refused)
            for session in sessions { await session.close() }
        }
    }
}
