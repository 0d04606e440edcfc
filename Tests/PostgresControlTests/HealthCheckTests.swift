import ClusterModel
import Foundation
import Logging
import PluginInterfaces
import TestServers
import Testing

@testable import PostgresControl

@Suite(.serialized, .enabled(if: PostgresServer.isInstalled), .timeLimit(.minutes(5)))
struct HealthCheckTests {
    @Test func `the checks leave nothing behind: no WAL, transaction ID, further file or line in the log`() async throws
    {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            try await server.start(.primary)
            let monitor = PostgresMonitor(layout: server.layout, logger: Logger(label: "test"))
            let directory = server.layout.dataDirectory + "/pg_wal"
            let endpoint = try #require(await monitor.endpoints().first)
            let counters = "SELECT pg_snapshot_xmax(pg_current_snapshot())::text || pg_current_wal_insert_lsn()::text"
            #expect(DiskProbe.write(in: directory, with: nil).0 == .written)
            // The server writes a record by itself now and then, so one quiet round is enough.
            var isQuiet = false
            for _ in 0..<5 where !isQuiet {
                let before = try await (server.sql(counters), Files.list(directory), server.log)
                var probe: DiskProbe?
                for _ in 0..<3 {
                    let (outcome, next) = DiskProbe.write(in: directory, with: probe)
                    probe = next
                    #expect(outcome == .written)
                    #expect(ReadinessProbe.knock(endpoint, within: .seconds(60)) == true)
                    guard case .answered(.some, false, _) = await monitor.checkSession(within: .seconds(60)) else {
                        throw TestFailure("no flush position")
                    }
                }
                isQuiet = try await before == (server.sql(counters), Files.list(directory), server.log)
            }
            #expect(isQuiet, "\(server.log.suffix(1000))")
        }
    }

    @Test func `an idle primary is only asked for its pulse, and the next sample shows each change`() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            try await server.start(.primary)
            let monitor = PostgresMonitor(layout: server.layout, logger: Logger(label: "test"))
            func sample(after change: String) async throws -> PostgresSample {
                let asked = "SELECT count(*) FROM pg_stat_activity WHERE query ~ '^SELECT pg_current_wal_insert_lsn'"
                var isQuiet = false
                for _ in 0..<200 where !isQuiet {
                    _ = try await monitor.sample(within: .seconds(60)).get()
                    isQuiet = try await server.sql(asked) == "1"
                }
                #expect(isQuiet)
                _ = try await server.sql(change)
                return try await monitor.sample(within: .seconds(60)).get()
            }
            #expect(try await sample(after: "SELECT pg_create_physical_replication_slot('s')").slots.count == 1)
            let changed = try await sample(after: "ALTER ROLE postgres SET synchronous_commit = local")
            #expect(changed.otherSynchronousCommits == [.local])
            #expect(try await sample(after: "CHECKPOINT").checkpoint != changed.checkpoint)
            await monitor.disconnect()
        }
    }

    @Test func `a stopped postmaster answers no connection, and a smart shutdown does not wait for the agent`()
        async throws
    {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            try await server.start(.primary)
            let monitor = PostgresMonitor(layout: server.layout, logger: Logger(label: "test"))
            let (process, endpoint) = try (
                #require(server.postmaster.running()), #require(await monitor.endpoints().first)
            )
            _ = try await monitor.sample(within: .seconds(60)).get()
            kill(process.processID, SIGSTOP)
            #expect(ReadinessProbe.knock(endpoint, within: .milliseconds(300)) == false)
            kill(process.processID, SIGCONT)
            kill(process.processID, SIGTERM)
            let until = SystemClock.now() + .seconds(30)
            while process.isRunning, SystemClock.now() < until {
                _ = await monitor.checkSession(within: .seconds(60))
                try await Task.sleep(for: .milliseconds(20))
            }
            #expect(!process.isRunning)
        }
    }

    @Test func `a login fails for an error of the server, but not because it is refused`() async throws {
        try await withServers(["a"]) { servers in
            let server = servers[0]
            try await server.initialize()
            try await server.start(.primary)
            let monitor = PostgresMonitor(layout: server.layout, logger: Logger(label: "test"))
            #expect(await monitor.checkLogin(within: .seconds(60)) == .passed)
            var stranger = server.layout
            stranger.superuser.user = "nobody"
            let refused = PostgresMonitor(layout: stranger, logger: Logger(label: "test"))
            #expect(await refused.checkLogin(within: .seconds(60)) == .refused)
            let session = try await PostgresConnection.connect(
                ConnectionTarget(local: server.layout), within: .seconds(60))
            func run(_ sql: String) async throws { _ = try await session.query(sql, within: .seconds(60)) }
            let missing = "SET session_preload_libraries = 'missing'"
            try await run("ALTER SYSTEM \(missing)")
            try await run("SELECT pg_reload_conf()")
            let fault = LoginCheck.failed("could not access file \"missing\": No such file or directory")
            #expect(await eventually(within: .seconds(60)) { await monitor.checkLogin(within: .seconds(60)) == fault })
            await session.close()
            let map = server.layout.dataDirectory + "/global/pg_filenode.map"
            try #require(rename(map, map + ".moved") == 0)
            let result = await monitor.checkLogin(within: .seconds(60))
            try #require(rename(map + ".moved", map) == 0)
            guard case .failed(let why) = result else { throw TestFailure("the login does not fail") }
            #expect(why.hasPrefix("could not open file \"global/pg_filenode.map\""))
        }
    }

    @Test(
        arguments: [
            ("FATAL:  53300: sorry, too many clients already LOCATION:  InitProcess, proc.c:357", nil),
            ("FATAL:  53100: could not write init file", nil), ("SSL error: certificate verify failed", nil),
            ("FATAL:  28P01: password authentication failed for user \"postgres\"", nil),
            ("FATAL:  28000: pg_hba.conf rejects connection failed: FATAL:  53200: out of memory", "out of memory"),
            ("SCHWERWIEGEND:  58P01: Segment fehlt LOCATION:  dsm_impl_posix, dsm_impl.c:267", "Segment fehlt"),
        ] as [(String, String?)])
    func `the SQLSTATE tells a fault of the server from a refusal`(message: String, fault: String?) {
        #expect(PostgresMonitor.faultOfServer(in: "failed: " + message) == fault)
    }

    @Test(arguments: [
        ("postgres: demo: app shop 10.0.0.4(40112) INSERT", true), ("postgres: app shop [local] COMMIT", true),
        ("postgres: demo: checkpointer ", false), ("postgres: demo: autovacuum worker shop", false),
        ("postgres: demo: walsender replicator 10.0.0.2(40112) sending backup", false),
    ])
    func `only a client's process is a session`(title: String, isSession: Bool) {
        #expect(ServerActivity.isSession(title) == isSession)
    }

    @Test func `only errors of the file system itself are failures`() {
        #expect(DiskProbe.outcome(of: EROFS) == .failed("Read-only file system"))
        #expect(DiskProbe.outcome(of: ENOSPC) == .notPossible("No space left on device"))
        #expect(DiskProbe.write(in: "/nonexistent/directory", with: nil).0 == .notPossible("No such file or directory"))
    }
}
