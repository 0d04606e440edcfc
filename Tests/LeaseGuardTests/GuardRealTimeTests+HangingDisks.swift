import CLeaseGuard
import ClusterModel
import Glibc
import TestServers
import Testing

@testable import LeaseGuard

/// Deadlines while a file that the guard needs does not answer. See ``HangingDiskTests``.
extension GuardRealTimeTests {
    /// Expects the guard itself to stop PostgreSQL at Q, and to go on running.
    private func expectStop(at deadline: GuardDeadline, _ client: GuardClient, _ reports: Reports) async throws {
        try #require(BootClock.now < deadline.quit)
        let stopping = try await reports.wait(.seconds(20)) { $0 == .stopping("the deadline has passed") }
        #expect(stopping >= deadline.quit && stopping - deadline.quit < slack)
        try await reports.wait { $0 == .serverGone }
        #expect(try await client.status().acceptsNoWrites)
    }

    @Test func `with a log that hangs the deadline is enforced, and dropped lines are counted`() async throws {
        try await GuardedServer.with { server in
            let path = server.state + "/guard.log"
            try await Shell.runAsAccount("mkdir -m 700 \(server.state)")
            try await hang(path)
            let log = open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC)
            try #require(log >= 0)
            defer {
                unlink(path)
                close(log)
            }
            var bytes = [UInt8](repeating: 10, count: 4096)
            let client = try await server.connect()
            let reports = Reports(client)
            try await server.startPrimary(client, quit: .seconds(60))
            while write(log, bytes, bytes.count) > 0 {}
            // Each refusal is a line.
            for _ in 0..<2000 {
                let reason = await refused { () throws(GuardError) in try await client.leave() }
                try #require(reason == "PostgreSQL processes are still running")
            }
            let deadline = server.deadline(.seconds(1))
            try #require(client.arm(deadline, shortens: true))
            try await expectStop(at: deadline, client, reports)

            var text = ""
            let until = BootClock.now + .seconds(20)
            while !text.contains("lines because the log could not be written in time"), BootClock.now < until {
                await refused { () throws(GuardError) in try await client.signal(.reload) }
                text = String(text.suffix(100))
                while case let count = read(log, &bytes, bytes.count), count > 0 {
                    text += String(decoding: bytes[..<count], as: UTF8.self)
                }
            }
            #expect(text.contains("lines because the log could not be written in time"))
        }
    }

    @Test func `a promote file that hangs is enforced, and gets no signal`() async throws {
        try await GuardedServer.with(standby: true) { server in
            let client = try await server.connect()
            let reports = Reports(client)
            let pid = try await client.start(server.startRequest(.replica))
            try await server.answers()
            // Otherwise the postmaster would take the pipe for the promote file at any signal of its children.
            kill(pid, SIGSTOP)
            try await hang(server.data + "/promote")
            // Q comes while the guard waits for the file.
            let deadline = server.deadline(.milliseconds(1200))
            try #require(client.arm(deadline))
            let promotion = Task { () -> GuardError.Code? in
                do throws(GuardError) {
                    try await client.promote(dataDirectory: server.data, term: server.term)
                    return nil
                } catch {
                    return error.code
                }
            }
            try await expectStop(at: deadline, client, reports)
            #expect(await promotion.value == .timedOut)
            try await waitUntil("the log says so") {
                let log = try? await Shell.run("cat \(server.state)/guard.log")
                return log?.contains("did not send the promote signal") == true
            }
        }
    }

    @Test func `a resumed primary whose pg_control hangs is stopped after its grace period`() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let reports = Reports(client)
            _ = try await client.start(server.startRequest(.paused))
            try await server.answers()
            try await hang(server.data + "/global/pg_control")
            let resumed = BootClock.now
            try await client.setMode(.resumed, grace: .seconds(1))
            let stopping = try await reports.wait {
                $0 == .stopping("it has no lease, and pg_control cannot be read in time")
            }
            // The guard asks again for one more second.
            #expect(stopping - resumed >= .seconds(2) && stopping - resumed < .seconds(2) + slack)
            try await reports.wait { $0 == .serverGone }
        }
    }

    @Test func `the watchdog is used although its use cannot be recorded in time`() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let reports = Reports(client)
            let (device, marker) = (server.base + "/watchdog", server.state + "/watchdog.on")
            try await Shell.runAsAccount("touch \(device)")
            try await hang(marker)
            // Lets the waiting process go on, so that it ends with the guard.
            defer {
                let reader = open(marker, O_RDONLY | O_NONBLOCK | O_CLOEXEC)
                unlink(marker)
                close(reader)
            }
            #expect(try await client.useWatchdog(device, timeout: .seconds(2), isRequired: true) == nil)
            let deadline = server.deadline(.seconds(4))
            try #require(client.arm(deadline))
            _ = try await client.start(server.startRequest(.primary, term: server.term))
            try await expectStop(at: deadline, client, reports)
            #expect(try await Shell.run("cat \(device)").contains("Ctimeout=2\n1"))
        }
    }
}
