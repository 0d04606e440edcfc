import CLeaseGuard
import ClusterModel
import Glibc
import TestServers
import Testing

@testable import LeaseGuard

/// Tests which deadline applies, with a real guard and a real PostgreSQL. All other deadlines are out of reach.
/// ``GuardRealTimeTests`` checks that a deadline is enforced on time.
@Suite("Deadlines of a guarded PostgreSQL", .serialized, .timeLimit(.minutes(5)))
struct DeadlineTests {
    @Test("When an agent is replaced, its page is void, and the last deadlines still apply")
    func replaced() async throws {
        try await GuardedServer.with { server in
            let old = try await server.connect()
            let deadline = try await server.startPrimary(old, quit: .seconds(5))
            let page = old.connection.page
            let new = try await server.connect(launch: false)
            #expect(new.latestStatus.term == server.term)
            #expect(new.latestStatus.quit == deadline.quit)
            #expect(new.latestStatus.mode == .primary)
            try await waitUntil("it happens", within: .seconds(60)) { !old.isAlive }
            #expect(!old.arm(server.deadline(distant)))
            // As a thawed agent would that does not know yet: straight into its page.
            var offer = mg_offer()
            let far = server.deadline(distant)
            offer.term = server.term.raw
            offer.quit = far.quit.nanoseconds
            offer.kill = far.kill.nanoseconds
            offer.end = far.end.nanoseconds
            offer.granted = far.granted.nanosecondsClamped
            mg_page_offer(page.page, &offer)
            let end = try await gone(server)
            #expect(end >= deadline.quit)
        }
    }

    @Test("The guard itself refuses deadlines that are earlier, too far away or over")
    func refusals() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let reports = Reports(client)
            let deadline = server.deadline(.seconds(30))
            #expect(client.arm(deadline))
            try await reports.wait { $0 == .armed(server.term) }
            var earlier = deadline
            earlier.quit = earlier.quit - .seconds(1)
            #expect(!client.arm(earlier))
            // Past the client's own check, straight into the page.
            var offer = mg_offer()
            offer.term = server.term.raw
            offer.quit = earlier.quit.nanoseconds
            offer.kill = earlier.kill.nanoseconds
            offer.end = earlier.end.nanoseconds
            offer.granted = earlier.granted.nanosecondsClamped
            mg_page_offer(client.connection.page.page, &offer)
            try await reports.wait { $0 == .refused(MG_REFUSED_SHRINK, armed: server.term) }
            var far = server.deadline(.seconds(90))
            far.granted = .seconds(1)
            #expect(client.arm(far))
            try await reports.wait { $0 == .refused(MG_REFUSED_FAR, armed: server.term) }
            // From now on the guard's own state counts again.
            try await waitUntil("it happens", within: .seconds(60)) { client.arm(server.deadline(.seconds(31))) }
            client.endTerm()
            try await waitUntil("it happens", within: .seconds(60)) {
                (try? await client.status())?.endedTerm == server.term
            }
            #expect(!client.arm(server.deadline(.seconds(32))))
            let status = try await client.status()
            #expect(status.term == nil)
            try await client.leave()
        }
    }

    @Test("Frozen deadlines do not change, and still apply")
    func frozen() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let reports = Reports(client)
            let deadline = try await server.startPrimary(client, quit: .seconds(5))
            client.freeze()
            try await reports.wait { if case .status(let status) = $0 { status.isFrozen } else { false } }
            #expect(!client.arm(server.deadline(distant)))
            let end = try await gone(server)
            #expect(end >= deadline.quit)
        }
    }

    @Test("With a renewal after a pause the deadline is enforced again, also in a newer term")
    func resumed() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            try await server.startPrimary(client, quit: distant)
            try await client.setMode(.paused)
            try await client.setMode(.resumed, grace: distant)
            await refused { () throws(GuardError) in try await client.setMode(.primary, term: Fence(era: 1, number: 9))
            }
            try await client.setMode(.paused)
            let newer = server.deadline(.seconds(5), term: Fence(era: 1, number: 9))
            #expect(client.arm(newer))
            try await client.setMode(.resumed, grace: distant)
            let status = try await client.setMode(.primary, term: newer.term)
            #expect(status.isEnforced && status.endedTerm == server.term)
            let end = try await gone(server)
            #expect(end >= newer.quit)
        }
    }

    @Test("In failsafe mode a newer term replaces the old one, and its deadline is enforced")
    func failsafeTermChange() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let reports = Reports(client)
            try await server.startPrimary(client, quit: distant)
            let status = try await client.setMode(.failsafe, term: server.term)
            #expect(status.isEnforced && status.mode == .failsafe)
            let newer = server.deadline(.seconds(5), term: Fence(era: 2, number: 1))
            #expect(client.arm(newer))
            try await reports.wait { $0 == .armed(newer.term) }
            try await client.setMode(.primary, term: newer.term)
            #expect(client.latestStatus.endedTerm == server.term)
            // Deadlines of the old term do not count any more.
            await refused { () throws(GuardError) in try await client.setMode(.failsafe, term: server.term) }
            let end = try await gone(server)
            #expect(end >= newer.quit)
        }
    }

    @Test("A newer term is refused while PostgreSQL runs under the old one")
    func termChange() async throws {
        try await GuardedServer.with { server in
            let client = try await server.connect()
            let reports = Reports(client)
            try await server.startPrimary(client, quit: distant)
            #expect(client.arm(server.deadline(distant + .seconds(1), term: Fence(era: 1, number: 8))))
            try await reports.wait { $0 == .refused(MG_REFUSED_CHANGE, armed: server.term) }
            // It holds as soon as PostgreSQL is gone.
            try await client.signal(.fastShutdown)
            try await reports.wait { $0 == .armed(Fence(era: 1, number: 8)) }
            #expect(client.latestStatus.term == Fence(era: 1, number: 8))
        }
    }
}
