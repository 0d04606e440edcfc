import ClusterModel
import Foundation
import TestServers
import Testing

@testable import PostgresControl

/// Many logical slots of a real server.
@Suite(.enabled(if: PostgresServer.isInstalled), .timeLimit(.minutes(5)))
struct LogicalSlotChangeTests {
    private static let names = (1...6).map { "s\($0)" }

    /// Runs a test on a server that has the slots, and that logs each login.
    private func withSlots(_ body: @Sendable (TestServer) async throws -> Void) async throws {
        try await withServers(["a"]) { layout in
            layout.controlledParameters[0] = ServerSetting("wal_level", "logical")
            layout.parameters.append(ServerSetting("log_connections", "on"))
        } _: { servers in
            try await servers[0].initialize()
            try await servers[0].start(.primary)
            let slots = Self.names.map { PermanentSlot($0, .logical, database: "postgres", plugin: "pgoutput") }
            try await change(servers[0], slots.map { .create($0, isFailover: false) }, inSessions: 1)
            try await body(servers[0])
        }
    }

    private func change(_ server: TestServer, _ changes: [LogicalSlotChange], inSessions count: Int) async throws {
        func logins() -> Int { server.log.components(separatedBy: "connection authorized").count }
        let before = logins()
        try await server.operations.change(logicalSlots: changes, patience: .seconds(60))
        #expect(logins() - before == count)
    }

    private func write(_ server: TestServer) async throws -> LSN {
        _ = try await server.sql("CREATE TABLE public.t (); DROP TABLE public.t")
        return try #require(try await server.sql("SELECT pg_current_wal_flush_lsn()").flatMap { LSN(text: $0) })
    }

    private func slots(_ server: TestServer, where condition: String) async throws -> String? {
        try await server.sql(
            "SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM pg_replication_slots WHERE \(condition)")
    }

    private func advances(_ names: [String], to position: LSN) -> [LogicalSlotChange] {
        names.map { .advance($0, database: "postgres", to: position) }
    }

    @Test func `one session changes all slots, each to its own position, and one that fails holds up no other`()
        async throws
    {
        try await withSlots { server in
            let first = try await write(server)
            let second = try await write(server)
            try await change(
                server, advances(["s1", "s2"], to: second) + advances(["s3", "s4", "s5", "s6", "gone"], to: first),
                inSessions: 1)
            // Never back.
            try await change(server, advances(Self.names, to: first), inSessions: 1)
            #expect(try await slots(server, where: "confirmed_flush_lsn = '\(second)'") == "s1 s2")
            #expect(try await slots(server, where: "confirmed_flush_lsn = '\(first)'") == "s3 s4 s5 s6")

            let more = [("n1", "pgoutput"), ("n2", "missing"), ("n3", "pgoutput")].map {
                LogicalSlotChange.create(
                    PermanentSlot($0, .logical, database: "postgres", plugin: $1), isFailover: false)
            }
            let error = await #expect(throws: PostgresError.self) {
                try await server.operations.change(logicalSlots: more)
            }
            #expect(error?.message.contains("missing") == true)
            try await change(server, Self.names.map { .drop($0) }, inSessions: 1)
            #expect(try await slots(server, where: "true") == "n1 n3")
        }
    }

    @Test func `a slot that hangs holds up no other`() async throws {
        try await withSlots { server in
            // Only s1 still needs the first segment, and the server waits for ever when it opens that.
            let segment = try #require(try await server.sql("SELECT pg_walfile_name(pg_switch_wal())"))
            for _ in 1...3 {
                _ = try await server.sql("CHECKPOINT")
                try await change(server, advances(Array(Self.names[1...]), to: try await write(server)), inSessions: 1)
            }
            try #require(try await slots(server, where: "pg_walfile_name(restart_lsn) = '\(segment)'") == "s1")
            let path = "\(server.layout.dataDirectory)/pg_wal/\(segment)"
            try #require(unlink(path) == 0 && mkfifo(path, 0o644) == 0)

            let position = try await write(server)
            // On a busy machine, others may be slow too. They go on, or have their turn in the next round.
            var hasTimedOut = false
            while try await slots(server, where: "confirmed_flush_lsn < '\(position)'") != "s1" {
                do throws(PostgresError) {
                    try await server.operations.change(
                        logicalSlots: advances(Self.names, to: position), patience: .milliseconds(700))
                } catch {
                    try #require(error.kind == .timedOut, "\(error)")
                    hasTimedOut = true
                }
            }
            #expect(hasTimedOut)
            #expect(try await slots(server, where: "active AND slot_name = 's1'") == "s1")
        }
    }
}
