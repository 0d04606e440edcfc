import ClusterModel
import Foundation
import Logging
import PluginInterfaces
import TestServers
import Testing

@testable import PostgresControl

/// Against a real PostgreSQL.
@Suite(.serialized, .enabled(if: PostgresServer.isInstalled), .timeLimit(.minutes(5)))
struct PostmasterTests {
    @Test func aServerIsInitializedStartedSampledAndStopped() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            #expect(try DataDirectory(server.layout.dataDirectory).state() == .absent)
            try await server.initialize()
            #expect(
                try DataDirectory(server.layout.dataDirectory).state()
                    == .initialized(majorVersion: PostgresServer.majorVersion))
            #expect(server.postmaster.running() == nil)
            #expect(await ReadinessProbe.ask(server.endpoint, within: .seconds(60)) == .noResponse)

            let process = try await server.start(.primary)
            #expect(server.postmaster.running() == process)
            #expect(await ReadinessProbe.ask(server.endpoint, within: .seconds(60)) == .accepting)

            let monitor = server.monitor
            let sample = try await monitor.sample(within: .seconds(60)).get()
            #expect(!sample.isInRecovery)
            #expect(sample.timeline == Timeline(1))
            #expect(sample.serverVersion / 10000 == PostgresServer.majorVersion)
            #expect((sample.writeLSN ?? .zero) > .zero)
            #expect(sample.pendingRestart == nil)
            #expect(sample.receiver == nil && sample.senders.isEmpty)
            #expect(WallTime.parse(sample.postmasterStartTime) != nil)
            let control = try #require(try ControlFile.read(dataDirectory: server.layout.dataDirectory))
            #expect(control.data.systemIdentifier == sample.systemIdentifier)
            #expect(control.data.state == .inProduction)
            #expect(control.data.walLogHints)
            #expect(control.data.settings["max_connections"] == 30)

            // A setting that needs a restart and a controlled one are both reported.
            var layout = server.layout
            layout.parameters.append(ServerSetting("max_files_per_process", "500"))
            layout.controlledParameters[2].value = "40"
            let outcome = try await PostgresConfigurationFiles(layout: layout, catalog: nil).write(.primary)
            #expect(outcome.changed == ["postgresql.conf"])
            try await server.postmaster.reload(process)
            await monitor.use(layout, scope: .configured)
            var pending: JSONObject?
            for _ in 0..<6000 where pending?["max_files_per_process"] == nil {
                pending = try await monitor.sample(within: .seconds(60)).get().pendingRestart
                try await Task.sleep(for: .milliseconds(10))
            }
            #expect(pending?["max_files_per_process"]?["new_value"]?.string == "500")
            #expect(pending?["max_connections"] == .object(["old_value": "30", "new_value": "40"]))
            #expect(
                try await server.sql("SELECT pending_restart FROM pg_settings WHERE name = 'max_files_per_process'")
                    == "t")

            // Another start on the same data is refused.
            await #expect(throws: PostgresError.self) { try await server.postmaster.start(asStandby: false) }
            // So is everything that writes there without a server.
            #expect(throws: PostgresError.self) { try DataDirectory(layout.dataDirectory).moveAside("diverged") }
            await #expect(throws: PostgresError.self) {
                _ = try await PostgresConfigurationFiles(layout: layout, catalog: nil).prepareStart(as: .primary)
            }

            #expect(
                try await server.postmaster.stopFast(process, within: .seconds(60), lingering: .seconds(30))
                    == .stopped(by: .fast))
            #expect(try ControlFile.read(dataDirectory: server.layout.dataDirectory)?.data.state == .shutDown)
            #expect(server.postmaster.running() == nil)
            #expect(try await server.postmaster.stopFast(process, within: .seconds(1)) == .wasStopped)
            await monitor.disconnect()
        }
    }

    @Test func rolesAreCreatedWithoutTellingTheServerTheirPasswords() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            var layout = server.layout
            layout.parameters.append(ServerSetting("log_statement", "all"))
            _ = try await PostgresConfigurationFiles(layout: layout, catalog: nil).prepareStart(as: .primary)
            let process = try await server.postmaster.start(asStandby: false)
            #expect(try await server.postmaster.waitUntilAccepting(process, within: .seconds(60)) == .accepting)
            try await server.operations.createRoles(within: .seconds(60))
            // Again: nothing changes and nothing fails.
            try await server.operations.createRoles(within: .seconds(60))
            #expect(
                try await server.sql(
                    "SELECT string_agg(rolname || ':' || rolreplication || ':' || rolsuper, ',' ORDER BY rolname) FROM pg_roles WHERE rolcanlogin"
                ) == "postgres:true:true,replicator:true:false,rewinder:false:false")
            for login in [server.layout.replication, server.layout.rewindLogin] {
                let connection = try await PostgresConnection.connect(
                    ConnectionTarget(endpoint: server.endpoint, login: login, applicationName: "test"),
                    within: .seconds(60))
                #expect(try await connection.query("SELECT current_user", within: .seconds(60)).value == login.user)
                await connection.close()
            }
            #expect(
                try await server.sql(
                    "SELECT has_function_privilege('rewinder', 'pg_read_binary_file(text)', 'execute')") == "t")
            #expect(!server.log.contains("secret"))
            #expect(!server.log.contains("SCRAM"))
            try await server.operations.checkpoint(within: .seconds(60))

            let wrong = ConnectionTarget(
                endpoint: server.endpoint, login: RoleLogin(user: "replicator", password: Password("no such secret")),
                applicationName: "test")
            let refused = await #expect(throws: PostgresError.self) {
                _ = try await PostgresConnection.connect(wrong, within: .seconds(60))
            }
            #expect(refused?.kind == .notAuthorized)
            #expect(refused?.description.contains("no such secret") == false)
        }
    }

    @Test func deadlinesAndCancellationHold() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            let process = try await server.start(.primary)
            let connection = try await PostgresConnection.connect(
                ConnectionTarget(local: server.layout), within: .seconds(60))

            // The statement is ended on the server too, and the connection stays usable.
            var error = await #expect(throws: PostgresError.self) {
                _ = try await connection.query("SELECT pg_sleep(3600)", within: .milliseconds(300))
            }
            #expect(error?.kind == .timedOut)
            #expect(try await connection.query("SELECT 1", within: .seconds(60)).value == "1")

            // A cancelled task does not wait for the deadline.
            let task = Task { try await connection.query("SELECT pg_sleep(3600)", within: .seconds(3600)) }
            try await Task.sleep(for: .milliseconds(100))
            task.cancel()
            await #expect(throws: (any Error).self) { _ = try await task.value }

            error = await #expect(throws: PostgresError.self) {
                _ = try await connection.query("SELECT 1/0", within: .seconds(60))
            }
            #expect(error?.sqlState == "22012" && error?.kind == .statementFailed)
            #expect(try await connection.query("SELECT $1::text", ["it's"], within: .seconds(60)).value == "it's")
            #expect(try await connection.query("SELECT $1::text", [nil], within: .seconds(60)).rows == [[nil]])

            // Without any time left the server prepares the statement, but no answer is read.
            await #expect(throws: PostgresError.self) {
                _ = try await connection.preparedQuery("SELECT $1::text", ["7"], within: .zero)
            }
            for _ in 0..<2 {
                let answer = try await connection.preparedQuery("SELECT $1::text", ["7"], within: .seconds(60))
                #expect(answer.value == "7")
            }

            // A stopped postmaster accepts at the socket and never answers.
            kill(process.processID, SIGSTOP)
            error = await #expect(throws: PostgresError.self) {
                _ = try await PostgresConnection.connect(
                    ConnectionTarget(local: server.layout), within: .milliseconds(300))
            }
            #expect(error?.kind == .timedOut)
            #expect(await ReadinessProbe.ask(server.endpoint, within: .milliseconds(200)) == .noResponse)
            guard case .failure(let failure) = await server.monitor.sample(within: .milliseconds(200)) else {
                Issue.record("a stopped postmaster was sampled")
                return
            }
            #expect(failure.kind == .timedOut)
            kill(process.processID, SIGCONT)
            await connection.close()

            // A name is resolved, but no server listens at the other address.
            let named = ConnectionTarget(
                endpoint: ServerEndpoint(host: "localhost", port: server.layout.port), login: server.layout.superuser,
                applicationName: "test")
            try await PostgresConnection.connect(named, within: .seconds(60)).close()
            error = await #expect(throws: PostgresError.self) {
                _ = try await PostgresConnection.connect(
                    ConnectionTarget(
                        endpoint: ServerEndpoint(host: "127.0.0.1", port: try LocalPorts.take()),
                        login: server.layout.superuser, applicationName: "test"), within: .seconds(60))
            }
            #expect(error?.kind == .unreachable)
        }
    }

    @Test func theMonitorFollowsAServerThroughARestart() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            var process = try await server.start(.primary)
            let monitor = server.monitor
            let first = try await monitor.sample(within: .seconds(60)).get()
            #expect(try await server.postmaster.stopFast(process, within: .seconds(60)) == .stopped(by: .fast))
            guard case .failure(let failure) = await monitor.sample(within: .seconds(60)) else {
                Issue.record("a stopped server was sampled")
                return
            }
            #expect(failure.kind == .unreachable)
            try await server.start(.primary)
            _ = try await server.sql("CREATE TABLE public.t AS SELECT generate_series(1, 10000)")
            // A crash: the end of recovery is noticed at once, and the first connection succeeds.
            try await server.kill9()
            _ = try await server.files().prepareStart(as: .primary)
            process = try await server.postmaster.start(asStandby: false)
            #expect(try await server.postmaster.waitUntilAccepting(process, within: .seconds(60)) == .accepting)
            #expect(try await server.sql("SELECT count(*) FROM public.t") == "10000")
            let second = try await monitor.sample(within: .seconds(60)).get()
            #expect(first.postmasterStartTime != second.postmasterStartTime)
            #expect(first.systemIdentifier == second.systemIdentifier)
            await monitor.disconnect()
        }
    }

    @Test func aStopEscalatesAndAFailedStartIsSeen() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            var process = try await server.start(.primary)
            let connection = try await PostgresConnection.connect(
                ConnectionTarget(local: server.layout), within: .seconds(60))
            // A smart stop waits for the session; the plan goes on.
            let outcome = try await server.postmaster.stop(
                process, plan: [(.smart, .milliseconds(300)), (.fast, .seconds(20))])
            #expect(outcome == .stopped(by: .fast))
            await connection.close()

            process = try await server.start(.primary)
            kill(process.processID, SIGSTOP)
            #expect(
                try await server.postmaster.stop(
                    process, plan: [(.fast, .milliseconds(200)), (.immediate, .milliseconds(200))])
                    == .stillRunning)
            kill(process.processID, SIGCONT)
            #expect(try await Postmaster.waitForExit(of: process, within: .seconds(60)))

            var layout = server.layout
            layout.parameters.append(ServerSetting("shared_buffers", "no size at all"))
            _ = try await PostgresConfigurationFiles(layout: layout, catalog: nil).prepareStart(as: .primary)
            let broken = try await server.postmaster.start(asStandby: false)
            #expect(try await server.postmaster.waitUntilAccepting(broken, within: .seconds(60)) == .exited)
        }
    }

    @Test func aPrivateServerListensNowhereElse() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            let directory = server.root + "/private"
            try await server.files().preparePrivateStart(in: directory)
            _ = try await server.files().prepareStart(as: .primary)
            let scope = ListeningScope.privateSocket(directory: directory)
            let process = try await server.postmaster.start(scope: scope, asStandby: false)
            #expect(try await server.postmaster.waitUntilAccepting(process, within: .seconds(60)) == .accepting)
            #expect(await ReadinessProbe.ask(server.layout.endpoint(scope), within: .seconds(60)) == .accepting)
            #expect(await ReadinessProbe.ask(server.endpoint, within: .seconds(60)) == .noResponse)
            let operations = PostgresOperations(layout: server.layout, scope: scope, logger: server.logger)
            try await operations.createRoles(within: .seconds(60))
        }
    }

    @Test func aServerIsReachedOverTCPIfItsSocketCannotBeUsed() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            var layout = server.layout
            layout.useUnixSocket = true
            layout.useUnixSocketForReplication = true
            layout.unixSocketDirectories = server.root
            try await server.initialize()
            try await server.start(.primary)
            try await server.operations.createRoles(within: .seconds(60))

            let lines = LineCollector()
            let monitor = PostgresMonitor(
                layout: layout, logger: Logger(label: "test") { _ in CollectingLogHandler(lines: lines) })
            _ = try await monitor.sample(within: .seconds(60)).get()
            #expect(lines.lines == [])
            #expect(unlink("\(server.root)/.s.PGSQL.\(layout.port)") == 0)
            for _ in 0..<2 {
                await monitor.disconnect()
                _ = try await monitor.sample(within: .seconds(60)).get()
            }
            await monitor.disconnect()
            // Once.
            #expect(
                lines.lines.count == 1 && lines.lines.first?.contains("using TCP instead") == true, "\(lines.lines)")

            try await server.kill9()
            guard case .failure(let error) = await monitor.sample(within: .seconds(60)) else {
                throw TestFailure("a server that is down was sampled")
            }
            #expect(error.kind == .unreachable && error.message.contains(server.root), "\(error)")
        }
    }

    @Test func replicationUsesTCPIfNoRuleLetsItInByTheSocket() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            try await server.start(.primary)
            try await server.operations.createRoles(within: .seconds(60))
            // The rule for all databases does not include replication.
            var layout = server.layout
            layout.useUnixSocketForReplication = true
            layout.unixSocketDirectories = server.root
            let connection = try await PostgresConnection.connect(
                ConnectionTarget(
                    endpoint: layout.endpoint(isReplication: true), login: layout.replication, applicationName: "test",
                    isReplication: true), within: .seconds(60))
            #expect(try await connection.simpleQuery("IDENTIFY_SYSTEM", within: .seconds(60))["systemid"] != nil)
            #expect(connection.socketFailure?.kind == .notAuthorized)
            await connection.close()
        }
    }
}

/// Keeps what is logged.
private struct CollectingLogHandler: LogHandler {
    let lines: LineCollector
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.info

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) { lines.append("\(event.message)") }
}
