import ClusterModel
import PostgresControl
import SystemServices
import Testing

@testable import AgentRuntime

struct CatalogScheduleTests {
    /// A server whose databases were all examined from second 0 to second 2.
    private final class Scene {
        var schedule = CatalogSchedule()
        private let zero = SystemClock.now()

        init(mismatched: [String] = [], closed: Set<String> = []) throws {
            var found = HostMismatches()
            if !mismatched.isEmpty { found.databases["the library x is not installed"] = mismatched }
            found.closed = closed
            end(try #require(due(0)), found, at: 2)
        }

        func due(_ second: Int, server: String = "first", position: UInt64 = 1) -> CatalogSchedule.Round? {
            schedule.due(server: server, position: LSN(position), at: zero + .seconds(second))
        }

        func end(_ round: CatalogSchedule.Round, _ found: HostMismatches = HostMismatches(), at second: Int) {
            schedule.end(round, found, at: zero + .seconds(second))
        }
    }

    @Test func `reloads do not raise the share of the time that all databases take`() throws {
        let scene = try Scene()
        for second in [3, 10, 201] {
            scene.schedule.noteReload()
            #expect(scene.due(second) == nil)
        }
        let round = try #require(scene.due(202))
        #expect(round.only == nil)
        scene.end(round, at: 203)
        #expect(scene.due(1000) == nil)
    }

    @Test func `after a reload, what an operator may have repaired is examined at once, and once`() throws {
        let scene = try Scene(mismatched: ["a"], closed: ["b"])
        #expect(scene.due(3) == nil)
        scene.schedule.noteReload()
        let round = try #require(scene.due(3))
        #expect(round.only == ["a", "b"] && round.except.isEmpty)
        var found = HostMismatches()
        found.closed = ["b"]
        scene.end(round, found, at: 4)
        #expect(scene.due(5) == nil)
        let rest = try #require(scene.due(202))
        #expect(rest.only == nil && rest.except == ["b"])
    }

    @Test func `a reload during a round is not lost`() throws {
        let scene = try Scene(closed: ["b"])
        let round = try #require(scene.due(302, position: 2))
        scene.schedule.noteReload()
        var found = HostMismatches()
        found.closed = round.except
        scene.end(round, found, at: 304)
        #expect(scene.due(305)?.only == ["b"])
    }

    @Test func `without a reload, a restart, new WAL, a mismatch or an hour makes it due`() throws {
        let scene = try Scene(closed: ["b"])
        #expect(scene.due(3, server: "second")?.except == [])
        #expect(scene.due(301, position: 2) == nil && scene.due(302, position: 2)?.except == ["b"])
        #expect(scene.due(3901) == nil && scene.due(3902) != nil)
        let mismatched = try Scene(mismatched: ["a"])
        #expect(mismatched.due(201) == nil && mismatched.due(202) != nil)
    }
}
