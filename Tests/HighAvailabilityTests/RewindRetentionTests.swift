import ClusterModel
import Testing

@testable import HighAvailability

/// Which WAL the slots retain for a rewind. Positions are in segments.
struct RewindRetentionTests {
    private static func at(_ segments: UInt64) -> LSN { LSN(segments * SlotPlan.segment) }

    /// The server is at segment 100. Its checkpoints began at 40, 60 and 80, and each took ten segments.
    private func plan(
        of me: String, others: [UInt64], slots: [String: UInt64], change: (inout SlotPlan.Situation) -> Void = { _ in }
    ) -> [SlotChange] {
        let names = ["pg1", "pg2", "pg3"].filter { $0 != me }
        var situation = SlotPlan.Situation(
            me: me, isPrimary: me == "pg1", leader: "pg1",
            members: [.init(name: me)] + zip(names, others).map { .init(name: $0, position: Self.at($1)) },
            slots: slots.sorted { $0.key < $1.key }.map {
                ReplicationSlot(
                    name: $0.key, isActive: me == "pg1" && $0.key.hasPrefix("pg"), restartLSN: Self.at($0.value))
            }, position: Self.at(100), now: Instant(nanoseconds: 1))
        situation.hasRoomForRewindSlot = me == "pg1"
        for redo: UInt64 in [40, 60, 80] {
            situation.rewindPoints.note(.init(location: Self.at(redo + 10), redo: Self.at(redo)))
        }
        change(&situation)
        return SlotPlan(situation).changes
    }

    @Test(arguments: [(100, 80), (91, 80), (90, 60), (71, 60), (55, 40), (50, nil)] as [(UInt64, UInt64?)])
    func `a standby's slot for a member stops at the last checkpoint that the member has`(
        reached: UInt64, stop: UInt64?
    ) {
        #expect(
            plan(of: "pg2", others: [reached, 100], slots: ["pg1": 30, "pg3": 80])
                == (stop.map { [.advance("pg1", to: Self.at($0))] } ?? []))
    }

    @Test func `the primary's own slot follows the slowest member that could be promoted`() {
        let slots: [String: UInt64] = ["pg2": 100, "pg3": 75, ReplicationSlot.forRewind: 40]
        #expect(plan(of: "pg1", others: [100, 75], slots: slots) == [.advance("matriarch_rewind", to: Self.at(60))])
        let changes = plan(of: "pg1", others: [100, 75], slots: slots) {
            $0.members[2].tags = Tags(["nofailover": true])
        }
        #expect(changes == [.advance("matriarch_rewind", to: Self.at(80))])
    }

    @Test func `retention for a rewind takes at most half of max_slot_wal_keep_size`() {
        let changes = plan(of: "pg2", others: [100, 100], slots: ["pg1": 80, "pg3": 95]) {
            $0.walLimit = 10 * SlotPlan.segment
        }
        #expect(changes == [.advance("pg1", to: Self.at(95))])
    }

    @Test func `the primary's own slot comes after the members' slots`() {
        #expect(plan(of: "pg1", others: [100, 100], slots: ["pg2": 100]) == [.create("pg3")])
        #expect(plan(of: "pg1", others: [100, 100], slots: ["pg2": 100, "pg3": 100]) == [.create("matriarch_rewind")])
    }

    @Test func `the slot is dropped when there can be no failover, or no slot is spare`() {
        let reasons: [(inout SlotPlan.Situation) -> Void] = [
            { $0.isPaused = true }, { $0.usesRewind = false }, { $0.hasRoomForRewindSlot = false },
            { for index in 1...2 { $0.members[index].tags = Tags(["nofailover": true]) } },
        ]
        for reason in reasons {
            let slots: [String: UInt64] = ["pg2": 100, "pg3": 100, ReplicationSlot.forRewind: 80]
            #expect(plan(of: "pg1", others: [100, 100], slots: slots, change: reason) == [.drop("matriarch_rewind")])
        }
    }

    @Test func `the checkpoints of a history that was rewound are forgotten`() {
        var points = RewindPoints()
        for (location, redo): (UInt64, UInt64) in [(50, 40), (70, 60), (65, 55)] {
            points.note(.init(location: Self.at(location), redo: Self.at(redo)))
        }
        #expect(points.start(before: Self.at(100)) == Self.at(55))
    }

    @Test func `without pg_rewind, a member's slot retains only what the member needs to stream`() {
        let changes = plan(of: "pg2", others: [100, 100], slots: ["pg1": 80, "pg3": 99]) { $0.usesRewind = false }
        #expect(changes == [.advance("pg1", to: Self.at(99))])
    }

    @Test func `the bound never takes WAL that a member needs to stream`() {
        let changes = plan(of: "pg2", others: [55, 100], slots: ["pg1": 30, "pg3": 80]) {
            $0.rewindPoints.note(.init(location: Self.at(90), redo: Self.at(80)), maxWALSize: 2 * SlotPlan.segment)
        }
        #expect(changes == [.advance("pg1", to: Self.at(54))])
    }

    @Test(arguments: [1, 33, 100, 500] as [UInt64])
    func `retention follows a member that is many checkpoints behind, up to twice max_wal_size`(lag: UInt64) throws {
        var points = RewindPoints()
        for redo: UInt64 in 1...1000 {
            points.note(.init(location: Self.at(redo), redo: Self.at(redo)), maxWALSize: 100 * SlotPlan.segment)
            guard redo > lag + 10 else { continue }
            let start = try #require(points.start(before: Self.at(redo - lag)))
            let expected = lag > 200 ? redo - 200...redo - 200 : redo - lag - 8...redo - lag - 1
            try #require(expected.contains(start.bytes / SlotPlan.segment), "at checkpoint \(redo)")
        }
    }
}
