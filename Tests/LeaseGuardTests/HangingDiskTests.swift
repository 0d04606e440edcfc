import ClusterModel
import Glibc
import TestServers
import Testing

@testable import LeaseGuard

/// The guard while a file that it needs does not answer.
///
/// A named pipe stands in for the file: opening it waits for the other end, and writing waits when it is full. That needs no
/// privileges, and unlike a frozen file system it can make reads wait too.
@Suite("Disks that hang", .serialized, .timeLimit(.minutes(5)))
struct HangingDiskTests {
    @Test func `a standby whose pg_control hangs keeps running until it loses its signal file`() async throws {
        try await GuardedServer.with(standby: true) { server in
            let client = try await server.connect()
            let reports = Reports(client)
            _ = try await client.start(server.startRequest(.replica))
            try await server.answers()
            try await hang(server.data + "/global/pg_control")
            try await waitUntil("the reader is replaced", within: .seconds(60)) {
                let log = try? await Shell.run("cat \(server.state)/guard.log")
                return log?.contains("replacing guard-reader") == true
            }
            let stop = GuardReport.stopping("it is a primary without a lease")
            #expect(!reports.all.contains { $0 == stop })
            try await Shell.run("rm \(server.data)/standby.signal")
            try await reports.wait { $0 == stop }
            try await reports.wait { $0 == .serverGone }
        }
    }

    @Test func `a start whose data directory hangs is refused, and works when it answers again`() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let control = server.data + "/global/pg_control"
            try await Shell.run("mv \(control) \(control).kept")
            try await hang(control)
            let reason = await refused { () throws(GuardError) in
                _ = try await client.start(server.startRequest(.paused), within: .seconds(60))
            }
            #expect(reason?.contains("does not answer") == true)
            try await Shell.run("mv \(control).kept \(control)")
            try await waitUntil("it starts", within: .seconds(60)) {
                (try? await client.start(server.startRequest(.paused))) != nil
            }
            try await server.answers()
        }
    }

    @Test func `helpers that were killed are replaced, and end with the guard`() async throws {
        try await GuardedServer.with(standby: true) { server in
            let client = try await server.connect()
            let reports = Reports(client)
            _ = try await client.start(server.startRequest(.replica))
            try await server.answers()
            let guardPID = client.latestStatus.pid
            @Sendable func helpers() async -> [Int32] {
                let text = try? await Shell.run("pgrep -P \(guardPID) -x 'guard-(log|reader)'")
                return (text ?? "").split(separator: "\n").compactMap { Int32($0) }
            }
            try await waitUntil("both run", within: .seconds(60)) { await helpers().count == 2 }
            for pid in await helpers() { kill(pid, SIGKILL) }
            _ = try await server.psql("select pg_promote(false)")
            try await reports.wait { $0 == .stopping("it is a primary without a lease") }
            try await reports.wait { $0 == .serverGone }
            let last = await helpers()
            try #require(!last.isEmpty)
            try await client.leave()
            try await waitUntil("all have ended", within: .seconds(60)) {
                (last + [guardPID]).allSatisfy { kill($0, 0) != 0 }
            }
            #expect(try await Shell.run("cat \(server.state)/guard.log").contains("stopping PostgreSQL"))
        }
    }
}
