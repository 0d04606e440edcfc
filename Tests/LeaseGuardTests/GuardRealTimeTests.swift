import CLeaseGuard
import ClusterModel
import Glibc
import TestServers
import Testing

@testable import LeaseGuard

/// Tests that the guard acts on time, with a real guard and a real PostgreSQL. They need a machine that is not busy: they
/// measure times, and a guard that gets no processor when a deadline passes is ended by its own timer.
@Suite("Punctuality of the guard", .serialized, .timeLimit(.minutes(3)))
struct GuardRealTimeTests {
    /// How much later than its instant a test may observe an event.
    let slack = Duration.milliseconds(700)

    @Test("At Q PostgreSQL is stopped, including a running statement")
    func deadlinePasses() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let reports = Reports(client)
            try await server.startUnenforced(client)
            let session = try await server.busySession()
            let deadline = try await server.enforce(client, quit: .milliseconds(1500))
            try #require(BootClock.now < deadline.quit)
            var isOver = false
            let stopping = try await reports.wait { report in
                if case .disconnected = report { isOver = true }
                if case .stopping = report { return true }
                return isOver
            }
            #expect(stopping >= deadline.quit)
            let end = try await gone(server)
            #expect(end - deadline.quit < slack)
            // If the guard gets no processor for 50 ms at that moment, its own timer ends it, and PostgreSQL with it.
            if isOver { return }
            try await reports.wait { $0 == .serverGone }
            #expect(await session.value == nil)
            let status = try await client.status()
            #expect(status.acceptsNoWrites && status.mode == .none && status.term == nil)
            #expect(status.endedTerm == server.term)
        }
    }

    @Test("A renewed deadline keeps PostgreSQL running, a missed renewal ends it")
    func renewals() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let first = try await server.startPrimary(client, quit: .seconds(1))
            var last = first
            while BootClock.now < first.end {
                let next = server.deadline(.seconds(1))
                #expect(client.arm(next))
                last = next
                try await Task.sleep(for: .milliseconds(200))
            }
            #expect(!processes(in: server.data).isEmpty)
            let end = try await gone(server)
            #expect(end >= last.quit)
            #expect(end - last.quit < slack)
        }
    }

    @Test("A postmaster that is stopped at Q is killed by K, with its backends", arguments: ["", "--scan-by-parent"])
    func postmasterStopped(options: String) async throws {
        try await GuardedServer.with(guardOptions: options) { server in
            let client = try await server.connect()
            let reports = Reports(client)
            try await server.startUnenforced(client)
            let session = try await server.busySession()
            let deadline = try await server.enforce(client, quit: .milliseconds(1500))
            let postmaster = try #require(client.latestStatus.postmaster)
            kill(postmaster, SIGSTOP)
            try #require(BootClock.now < deadline.quit)
            let end = try await gone(server)
            #expect(end - deadline.kill < slack)
            try await reports.wait { if case .killed = $0 { true } else { false } }
            try await reports.wait { $0 == .serverGone }
            #expect(await session.value == nil)
        }
    }

    @Test("A backend that is stopped at Q is killed by K")
    func backendStopped() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            try await server.startUnenforced(client)
            _ = try await server.busySession()
            let backend = try await server.psql("select pid from pg_stat_activity where query like 'select pg_sleep%'")
            let pid = try #require(Int32(backend.prefix { $0.isNumber }))
            let deadline = try await server.enforce(client, quit: .milliseconds(1500))
            kill(pid, SIGSTOP)
            try #require(BootClock.now < deadline.quit)
            let end = try await gone(server)
            #expect(end - deadline.kill < slack)
        }
    }

    @Test("A guard that is stopped at Q ends itself, and PostgreSQL with it")
    func guardStopped() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            try await server.startUnenforced(client)
            let session = try await server.busySession()
            let deadline = try await server.enforce(client, quit: .milliseconds(1500))
            kill(client.latestStatus.pid, SIGSTOP)
            try #require(BootClock.now < deadline.quit)
            let end = try await gone(server)
            #expect(end >= deadline.quit)
            #expect(end - deadline.quit < slack)
            #expect(await session.value == nil)
            try await waitUntil("it happens") { !client.isAlive }
            // The next guard takes the place over.
            let next = try await server.connect()
            #expect(next.latestStatus.acceptsNoWrites)
            try await next.leave()
        }
    }

    @Test("A guard that is killed takes PostgreSQL with it")
    func guardKilled() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let reports = Reports(client)
            try await server.startPrimary(client, quit: distant)
            let session = try await server.busySession()
            let killed = BootClock.now
            kill(client.latestStatus.pid, SIGKILL)
            let end = try await gone(server)
            #expect(end - killed < slack)
            #expect(await session.value == nil)
            try await reports.wait { if case .disconnected = $0 { true } else { false } }
        }
    }

    @Test("A shortened deadline is confirmed, and stops PostgreSQL earlier in the same term")
    func shortened() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            _ = try await server.startPrimary(client, quit: .seconds(30))
            let earlier = server.deadline(.seconds(1))
            #expect(!client.arm(earlier))
            #expect(client.arm(earlier, shortens: true))
            try await waitUntil("the guard has it") { client.latestStatus.quit == earlier.quit }
            #expect(client.latestStatus.term == server.term)
            let end = try await gone(server)
            #expect(end >= earlier.quit)
            #expect(end - earlier.quit < slack)
        }
    }

    @Test("An ended term stops PostgreSQL at once, and the stop cannot be undone")
    func endedTerm() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let reports = Reports(client)
            try await server.startPrimary(client, quit: distant)
            let ended = BootClock.now
            client.endTerm()
            #expect(!client.arm(server.deadline(distant + .seconds(1))))
            try await reports.wait { $0 == .stopping("the agent ended the term") }
            let end = try await gone(server)
            #expect(end - ended < slack)
            try await reports.wait { $0 == .serverGone }
            await refused { () throws(GuardError) in
                _ = try await client.start(server.startRequest(.primary, term: server.term))
            }
        }
    }

    @Test("An idle guard sleeps for an eighth of the lease, but accepts an offer at once")
    func rounds() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            // T = 8.6 s: a round each 1075 ms.
            try await server.startPrimary(client, quit: .seconds(8))
            var last = try #require(client.lastRound)
            var pause: Duration = .zero
            // The guard may still be handling the last request. From then on it sleeps.
            for _ in 0..<4 {
                let before = last
                try await waitUntil("it happens") { client.lastRound.map { $0 > before } ?? false }
                last = client.lastRound ?? last
                pause = last - before
                #expect(pause <= .milliseconds(1075) + slack)
            }
            #expect(pause >= .milliseconds(1075))
            let rounds = client.rounds
            let offered = BootClock.now
            client.arm(server.deadline(.seconds(8)))
            try await waitUntil("it happens") { client.rounds > rounds }
            #expect(BootClock.now - offered < .milliseconds(900))
        }
    }

    @Test("A pause suspends the deadline; without a renewal after it PostgreSQL is stopped within the grace period")
    func pause() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let reports = Reports(client)
            let deadline = try await server.startPrimary(client, quit: .seconds(1))
            try await client.setMode(.paused)
            try await waitUntil("it happens") { BootClock.now > deadline.end }
            let rounds = client.rounds
            try await waitUntil("it happens") { client.rounds > rounds + 1 }
            #expect(try await client.status().postmaster != nil)
            let resumed = BootClock.now
            try await client.setMode(.resumed, grace: .seconds(1))
            let stopping = try await reports.wait { $0 == .stopping("the lease was not renewed in time") }
            #expect(stopping - resumed >= .seconds(1))
            _ = try await gone(server)
        }
    }
}
