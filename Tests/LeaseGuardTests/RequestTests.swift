import ClusterModel
import Glibc
import TestServers
import Testing

@testable import LeaseGuard

/// What an agent asks of the guard, with a real guard and a real PostgreSQL.
@Suite("Requests to the guard", .serialized, .timeLimit(.minutes(5)))
struct RequestTests {
    @Test("A promotion needs an accepted deadline for the term, and the guard sends the signal")
    func promotion() async throws {
        try await GuardedServer.with(standby: true) { server in
            let client = try await server.connect()
            _ = try await client.start(server.startRequest(.replica))
            try await server.answers()
            await refused { () throws(GuardError) in
                try await client.promote(dataDirectory: server.data, term: server.term)
            }
            #expect(access(server.data + "/promote", F_OK) != 0)
            #expect(client.arm(server.deadline(distant)))
            await refused { () throws(GuardError) in
                try await client.promote(dataDirectory: server.data, term: Fence(era: 1, number: 8))
            }
            await refused { () throws(GuardError) in
                try await client.promote(dataDirectory: server.base, term: server.term)
            }
            try await client.promote(dataDirectory: server.data, term: server.term)
            #expect(client.latestStatus.mode == .promoting && client.latestStatus.isEnforced)
            try await waitUntil("it happens", within: .seconds(60)) {
                ((try? await server.psql("select pg_is_in_recovery()")) ?? "").hasPrefix("f")
            }
            let status = try await client.setMode(.primary, term: server.term)
            #expect(status.mode == .primary)
            await refused { () throws(GuardError) in try await client.setMode(.replica) }
            await refused { () throws(GuardError) in try await client.leave() }
            client.endTerm()
            _ = try await gone(server)
        }
    }

    @Test func `during a pause a replica can be promoted, but a primary cannot`() async throws {
        try await GuardedServer.with(standby: true) { server in
            let client = try await server.connect()
            _ = try await client.start(server.startRequest(.paused))
            try await server.answers()
            #expect(client.arm(server.deadline(distant)))
            try await client.promote(dataDirectory: server.data, term: server.term)
            #expect(client.latestStatus.mode == .promoting && client.latestStatus.isEnforced)
            try await waitUntil("it happens", within: .seconds(60)) {
                ((try? await server.psql("select pg_is_in_recovery()")) ?? "").hasPrefix("f")
            }
            try await client.setMode(.primary, term: server.term)
            try await client.setMode(.paused)
            await refused { () throws(GuardError) in
                try await client.promote(dataDirectory: server.data, term: server.term)
            }
            client.endTerm()
            try await client.signal(.kill)
            _ = try await gone(server)
        }
    }

    @Test func `a stopping primary keeps its deadline until its shutdown checkpoint`() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            _ = try await server.startPrimary(client, quit: distant)
            try await client.setMode(.stopping, term: server.term)
            await refused { () throws(GuardError) in try await client.setMode(.replica) }
            #expect(client.latestStatus.mode == .stopping && client.latestStatus.isEnforced)
            client.endTerm()
            _ = try await gone(server)
        }
    }

    @Test("A replica that becomes a primary without a term is stopped")
    func strayPrimary() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let reports = Reports(client)
            _ = try await client.start(server.startRequest(.replica))
            try await reports.wait { $0 == .stopping("it is a primary without a lease") }
            try await reports.wait { $0 == .serverGone }
        }
    }

    @Test("A crashed primary that comes back as a replica keeps running, but is stopped if it is promoted by hand")
    func crashedPrimaryAsReplica() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let reports = Reports(client)
            _ = try await client.start(server.startRequest(.paused))
            try await server.answers()
            try await client.signal(.kill)
            try await reports.wait { $0 == .serverGone }
            try await Shell.runAsAccount("touch \(server.data)/standby.signal")
            _ = try await client.start(server.startRequest(.replica))
            try await server.answers()
            // Through several looks at pg_control.
            let rounds = client.rounds
            try await waitUntil("it happens", within: .seconds(60)) { client.rounds > rounds + 2 }
            #expect(client.latestStatus.mode == .replica && client.latestStatus.postmaster != nil)
            #expect(!reports.all.contains { if case .stopping = $0 { true } else { false } })
            _ = try await server.psql("select pg_promote(false)")
            try await reports.wait { $0 == .stopping("it is a primary without a lease") }
            _ = try await gone(server)
        }
    }

    @Test func `an adopted server that is restarted by hand is left alone, and can be adopted again`() async throws {
        try await GuardedServer.with { server in
            func control(_ words: String) async throws {
                try await Shell.runAsAccount(
                    "\(PostgresServer.programs)/pg_ctl -w -D \(server.data) -o '-k \(server.base)' -l \(server.base)/postgres.log \(words)"
                )
            }
            try await control("start")
            let client = try await server.connect()
            let reports = Reports(client)
            for _ in 0..<4 {
                let line = try await Shell.run("head -1 \(server.data)/postmaster.pid")
                let pid = try #require(Int32(line.prefix { $0.isNumber }))
                try await client.adopt(pid: pid, startTime: nil, dataDirectory: server.data, mode: .paused)
                try await control("-m fast restart")
                try await reports.wait { $0 == .exited(pid: pid, status: -1) }
                try await waitUntil("it accepts no writes", within: .seconds(60)) {
                    client.latestStatus.acceptsNoWrites
                }
                try await server.answers()
            }
            #expect(!reports.all.contains { if case .killed = $0 { true } else { false } })
            try await control("-m immediate stop")
        }
    }

    @Test("A bootstrap ends with its agent's connection")
    func bootstrap() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            _ = try await client.start(server.startRequest(.bootstrap))
            try await server.answers()
            client.close()
            _ = try await gone(server)
            let next = try await server.connect(launch: false)
            try await waitUntil("it happens", within: .seconds(60)) {
                (try? await next.status())?.acceptsNoWrites == true
            }
            try await next.leave()
        }
    }

    @Test("A replica keeps running without its agent")
    func replicaWithoutAgent() async throws {
        try await GuardedServer.with(standby: true) { server in
            let client = try await server.connect()
            let pid = try await client.start(server.startRequest(.replica))
            try await server.answers()
            client.close()
            let next = try await server.connect(launch: false)
            #expect(next.latestStatus.postmaster == pid && next.latestStatus.mode == .replica)
            #expect(next.latestStatus.dataDirectory == server.data)
            await refused { () throws(GuardError) in _ = try await next.start(server.startRequest(.replica)) }
            try await next.signal(.fastShutdown)
            _ = try await gone(server)
        }
    }

    @Test("SIGUSR1 is not passed on if it would promote")
    func promotionByHand() async throws {
        try await GuardedServer.with(standby: true) { server in
            let client = try await server.connect()
            let postmaster = try await client.start(server.startRequest(.replica))
            try await server.answers()
            try await client.signal(.reload)
            try await client.signal(.user1)
            // The postmaster may handle that signal late, or get one from a child. It would then promote and remove the file.
            kill(postmaster, SIGSTOP)
            try await waitUntil("the postmaster is stopped", within: .seconds(60)) {
                try readFile("/proc/\(postmaster)/stat").contains(") T ")
            }
            try await Shell.runAsAccount("touch \(server.data)/promote")
            await refused { () throws(GuardError) in try await client.signal(.user1) }
            try await Shell.runAsAccount("rm \(server.data)/promote")
            kill(postmaster, SIGCONT)
            try await client.signal(.immediateShutdown)
            _ = try await gone(server)
        }
    }

    @Test("A program that cannot be started is refused with the reason")
    func badProgram() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            var request = server.startRequest(.replica)
            request.executable = server.base + "/nothing"
            let reason = await refused { () throws(GuardError) in _ = try await client.start(request) }
            #expect(reason?.contains("No such file") == true)
            request = server.startRequest(.primary, term: server.term)
            await refused { () throws(GuardError) in _ = try await client.start(request) }
            request = server.startRequest(.replica)
            request.environment["LONG"] = String(repeating: "x", count: 140_000)
            await #expect(throws: GuardError.self) { _ = try await client.start(request) }
            let status = try await client.status()
            #expect(status.acceptsNoWrites)
        }
    }
}
