import ClusterModel
import Foundation
import PluginInterfaces
import TestServers
import Testing

@testable import PostgresControl

/// A standby whose `wal_retrieve_retry_interval` is PostgreSQL's own 5 s, and longer.
@Suite(.serialized, .enabled(if: PostgresServer.isInstalled), .timeLimit(.minutes(5)))
struct ReceiverTests {
    /// Starts `a` as primary and `b` as its streaming standby.
    private func pair(_ a: TestServer, _ b: TestServer) async throws {
        try await a.initialize()
        try await a.start(.primary)
        try await a.operations.createRoles(within: .seconds(60))
        try await b.clone(from: a)
        try await b.start(.standby(StandbySettings(upstream: a.endpoint)))
        try await b.sampled { $0.replicationState == .streaming }
    }

    /// Makes the pause between two attempts so long that only a wake-up ends it before a test gives up.
    private static func patient(_ layout: inout PostgresLayout) {
        layout.parameters.append(ServerSetting("wal_retrieve_retry_interval", "1h"))
    }

    /// Waits until the startup process is in such a pause, according to its wait event. Returns its process ID.
    @discardableResult
    private func startup(of server: TestServer, waitsFor event: String, _ session: PostgresConnection) async throws
        -> Int32
    {
        let until = SystemClock.now() + .seconds(60)
        while true {
            let found = try await session.simpleQuery(
                "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event = '\(event)'",
                within: .seconds(60))
            if let number = found.value.flatMap({ Int32($0) }) { return number }
            guard SystemClock.now() < until else { throw TestFailure("no \(event): \(server.log.suffix(2000))") }
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    private func session(_ server: TestServer) async throws -> PostgresConnection {
        try await PostgresConnection.connect(ConnectionTarget(local: server.layout), within: .seconds(60))
    }

    /// Between two tries to stream.
    private static let pause = "RecoveryRetrieveRetryInterval"

    @Test func `a standby that pauses between attempts streams at once when it is woken`() async throws {
        try await withServers(["a", "b"], change: Self.patient) { servers in
            let (a, b) = (servers[0], servers[1])
            try await pair(a, b)
            let session = try await session(b)
            try await a.kill9()
            try await startup(of: b, waitsFor: Self.pause, session)
            await session.close()
            try await a.start(.primary)
            let monitor = b.monitor
            try await b.postmaster.wakeReceiver(monitor, within: .seconds(60))
            try await b.sampled { $0.replicationState == .streaming }
            await monitor.disconnect()
        }
    }

    @Test func `a WAL receiver that hangs while it connects is ended`() async throws {
        try await withServers(["a", "b"], change: Self.patient) { servers in
            let (a, b) = (servers[0], servers[1])
            try await pair(a, b)
            let monitor = b.monitor
            #expect(try await !monitor.endHangingReceiver(within: .seconds(60)), "one that streams is left alone")
            // A stopped postmaster takes connections, by way of the kernel, and never answers.
            let session = try await session(a)
            let process = try #require(a.postmaster.running())
            kill(process.processID, SIGSTOP)
            _ = try await session.simpleQuery(
                "SELECT pg_terminate_backend(pid) FROM pg_stat_replication", within: .seconds(60))
            await session.close()
            try await b.sampled { $0.receiver == nil }
            let until = SystemClock.now() + .seconds(30)
            while try await !monitor.endHangingReceiver(within: .seconds(60)) {
                try #require(SystemClock.now() < until, "\(b.log.suffix(2000))")
                try await Task.sleep(for: .milliseconds(100))
            }
            kill(process.processID, SIGCONT)
            try await b.postmaster.wakeReceiver(monitor, within: .seconds(60))
            try await b.sampled { $0.replicationState == .streaming }
            await monitor.disconnect()
        }
    }

    @Test(arguments: [false, true])
    func `a standby that has let go receives nothing more`(isReplayPaused: Bool) async throws {
        try await withServers(["a", "b"]) { servers in
            let (a, b) = (servers[0], servers[1])
            try await pair(a, b)
            if isReplayPaused { _ = try await b.sql("SELECT pg_wal_replay_pause()") }
            let session = try await session(b)
            // A startup process that does not run may ask for a receiver as soon as it does.
            let startup = try #require(
                try await session.simpleQuery(
                    "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'", within: .seconds(60)
                ).value.flatMap { Int32($0) })
            if !isReplayPaused {
                kill(startup, SIGSTOP)
                defer { kill(startup, SIGCONT) }
                _ = try await b.files().write(.standby(StandbySettings(upstream: nil)))
                try await b.postmaster.reload(try #require(b.postmaster.running()))
                await #expect(throws: PostgresError.self) { try await b.monitor.endReceiver(within: .seconds(1)) }
            }
            _ = try await b.files().write(.standby(StandbySettings(upstream: nil)))
            try await b.postmaster.reload(try #require(b.postmaster.running()))
            try await b.monitor.endReceiver(within: .seconds(60))
            let received = try await b.receiver()
            _ = try await a.sql("SELECT pg_switch_wal()")
            if isReplayPaused { _ = try await b.sql("SELECT pg_wal_replay_resume()") }
            for _ in 0..<10 {
                let now = try await b.receiver()
                #expect(!now.isRunning && now.received == received.received)
            }
            await session.close()
        }
    }

    @Test func `a promotion while a WAL receiver starts does not wait for the pause to end`() async throws {
        try await withServers(["a", "b"], change: Self.patient) { servers in
            let (a, b) = (servers[0], servers[1])
            try await pair(a, b)
            let session = try await session(b)
            try await a.kill9()
            let number = try await startup(of: b, waitsFor: Self.pause, session)
            let process = try #require(b.postmaster.running())
            // The startup process asks for a receiver, and the postmaster does not come to start it.
            kill(process.processID, SIGSTOP)
            kill(number, SIGHUP)
            try await startup(of: b, waitsFor: "RecoveryWalStream", session)
            try b.promote()
            // The signal that the postmaster would pass on.
            kill(number, SIGUSR2)
            try await startup(of: b, waitsFor: Self.pause, session)
            await session.close()
            kill(process.processID, SIGCONT)
            #expect(try await b.postmaster.waitForPromotion(process, within: .seconds(50)))
        }
    }
}
