import ClusterModel
import TestServers
import Testing

@testable import PostgresControl

/// Replication slots of a real server.
@Suite(.serialized, .enabled(if: PostgresServer.isInstalled), .timeLimit(.minutes(5)))
struct SlotTests {
    @Test func `slots are created, advanced and dropped, on a primary and on a standby`() async throws {
        try await withServers(["a", "b"]) { servers in
            let (a, b) = (servers[0], servers[1])
            try await a.initialize()
            try await a.start(.primary)
            try await a.operations.createRoles(within: .seconds(60))
            _ = try await a.sql("CREATE TABLE public.t (n int)")
            try await b.clone(from: a)
            try await b.start(.standby(StandbySettings(upstream: a.endpoint)))
            try await b.sampled { $0.replicationState == .streaming }
            for server in [a, b] {
                let monitor = server.monitor
                func slots() async throws -> [ReplicationSlot] {
                    try await monitor.sample(within: .seconds(60)).get().slots
                }
                // The second time it is there already.
                for _ in 1...2 { try await monitor.change(slots: [.create("c")], within: .seconds(60)) }
                let made = try #require(try await slots().first)
                #expect(made.name == "c" && made.isPhysical && !made.isActive && !made.hasXmin && !made.isLost)
                let reserved = try #require(made.restartLSN)

                _ = try await a.sql("INSERT INTO public.t SELECT generate_series(1, 1000)")
                let written = try #require(try await a.monitor.sample(within: .seconds(60)).get().writeLSN)
                try await b.sampled { ($0.replayLSN ?? .zero) >= written }
                try await monitor.change(slots: [.advance("c", to: written)], within: .seconds(60))
                #expect(try await slots().first?.restartLSN == written && written > reserved)
                // Never back.
                try await monitor.change(slots: [.advance("c", to: reserved)], within: .seconds(60))
                #expect(try await slots().first?.restartLSN == written)

                for _ in 1...2 { try await monitor.change(slots: [.drop("c")], within: .seconds(60)) }
                #expect(try await slots().isEmpty)
                await monitor.disconnect()
            }
        }
    }

    @Test func `a refused change does not prevent the others`() async throws {
        try await withServers(["a"]) { servers in
            try await servers[0].initialize()
            try await servers[0].start(.primary)
            let monitor = servers[0].monitor
            let refusal = await #expect(throws: PostgresError.self) {
                try await monitor.change(slots: [.create("No Name"), .create("b")], within: .seconds(60))
            }
            #expect(refusal?.kind == .statementFailed)
            #expect(try await monitor.sample(within: .seconds(60)).get().slots.map(\.name) == ["b"])
            await monitor.disconnect()
        }
    }
}
