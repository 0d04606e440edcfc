import CLeaseGuard
import ClusterModel
import Glibc
import TestServers
import Testing

@testable import LeaseGuard

/// Adopted servers, promotions by hand, crashes and the watchdog.
extension GuardRealTimeTests {
    @Test("A server that was started elsewhere is adopted, and stopped at Q")
    func adoption() async throws {
        try await GuardedServer.with { server in
            try await Shell.runAsAccount(
                "\(PostgresServer.programs)/pg_ctl -w -D \(server.data) -o '-k \(server.base)' -l \(server.base)/postgres.log start"
            )
            let line = try await Shell.run("head -1 \(server.data)/postmaster.pid")
            let pid = try #require(Int32(line.prefix { $0.isNumber }))
            let started = try #require(GuardClient.startTime(of: pid))
            let session = try await server.busySession()
            let client = try await server.connect()
            let reports = Reports(client)
            await refused { () throws(GuardError) in
                try await client.adopt(pid: pid, startTime: started + 1, dataDirectory: server.data)
            }
            await refused { () throws(GuardError) in
                try await client.adopt(pid: pid, startTime: started, dataDirectory: server.base)
            }
            await refused { () throws(GuardError) in _ = try await client.start(server.startRequest(.replica)) }
            try await client.adopt(pid: pid, startTime: started, dataDirectory: server.data)
            #expect(client.latestStatus.isAdopted && client.latestStatus.postmaster == pid)
            let deadline = server.deadline(.milliseconds(1500))
            #expect(client.arm(deadline))
            try await client.setMode(.primary, term: server.term)
            kill(pid, SIGSTOP)
            try #require(BootClock.now < deadline.quit)
            let end = try await gone(server)
            #expect(end - deadline.kill < slack)
            try await reports.wait { $0 == .exited(pid: pid, status: -1) }
            try await reports.wait { $0 == .serverGone }
            #expect(await session.value == nil)
        }
    }

    @Test("An adopted primary without a term is stopped after its grace period")
    func adoptedWithoutTerm() async throws {
        try await GuardedServer.with { server in
            try await Shell.runAsAccount(
                "\(PostgresServer.programs)/pg_ctl -w -D \(server.data) -o '-k \(server.base)' -l \(server.base)/postgres.log start"
            )
            let line = try await Shell.run("head -1 \(server.data)/postmaster.pid")
            let pid = try #require(Int32(line.prefix { $0.isNumber }))
            let client = try await server.connect()
            let reports = Reports(client)
            let adopted = BootClock.now
            try await client.adopt(pid: pid, startTime: nil, dataDirectory: server.data, grace: .seconds(1))
            let stopping = try await reports.wait { $0 == .stopping("the lease was not renewed in time") }
            #expect(stopping - adopted >= .seconds(1))
            try await reports.wait { $0 == .serverGone }
        }
    }

    @Test func `a standby that is promoted by hand is stopped within a fraction of a second`() async throws {
        try await GuardedServer.with(standby: true) { server in
            let client = try await server.connect()
            let reports = Reports(client)
            _ = try await client.start(server.startRequest(.replica))
            try await server.answers()
            let asked = BootClock.now
            _ = try await server.psql("select pg_promote(false)")
            let stopping = try await reports.wait { $0 == .stopping("it is a primary without a lease") }
            // Most of it is PostgreSQL's own work. Without events it would be up to a second more.
            #expect(stopping - asked < .milliseconds(800))
            try await reports.wait { $0 == .serverGone }
        }
    }

    @Test("After the postmaster was killed, its backends are ended and it restarts at once in the same term")
    func restartInPlace() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let reports = Reports(client)
            try await server.startPrimary(client, quit: distant)
            let session = try await server.busySession()
            let postmaster = try #require(client.latestStatus.postmaster)
            let killed = BootClock.now
            kill(postmaster, SIGKILL)
            try await reports.wait { $0 == .exited(pid: postmaster, status: SIGKILL) }
            let stopped = try await reports.wait { $0 == .serverGone }
            #expect(stopped - killed < slack)
            let again = try await client.start(server.startRequest(.primary, term: server.term))
            #expect(again != postmaster)
            try await server.answers()
            #expect(await session.value == nil)
            #expect(client.latestStatus.term == server.term)
            try await client.stopImmediately()
            _ = try await gone(server)
        }
    }

    @Test("A watchdog is fed while the lease lasts and closed properly")
    func watchdog() async throws {
        let device = "/tmp/leaseguard-watchdog-\(getpid())"
        defer { unlink(device) }
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let reports = Reports(client)
            func use(isRequired: Bool) async throws(GuardError) -> String? {
                try await client.useWatchdog(device, timeout: .seconds(2), isRequired: isRequired)
            }
            #expect(try await use(isRequired: true)?.contains("No such file") == true)
            // Without it, PostgreSQL does not become writable.
            try #require(client.arm(server.deadline(.seconds(6))))
            let request = server.startRequest(.primary, term: server.term)
            do throws(GuardError) {
                _ = try await client.start(request)
                Issue.record("started without the watchdog")
            } catch {
                #expect(error.message.contains("the required watchdog cannot be used"))
            }
            try await Shell.runAsAccount("touch \(device)")
            #expect(try await use(isRequired: true) == nil)
            _ = try await client.start(request)
            try await reports.wait { $0 == .serverGone }
            try await waitUntil("it happens") { ((try? await Shell.run("tail -c 1 \(device)")) ?? "") == "V" }
            let fed = try await Shell.run("cat \(device)")
            #expect(fed.contains("Ctimeout=2\n1"))
            #expect(fed.count { $0 == "1" } > 4)
        }
    }
}
