import ClusterModel
import Testing

@testable import HighAvailability

/// What becomes of permanent logical slots, row by row.
struct LogicalSlotPlanTests {
    static let audit = PermanentSlot("audit", .logical, database: "shop", plugin: "pgoutput")

    private static func slot(_ change: (inout ReplicationSlot) -> Void = { _ in }) -> ReplicationSlot {
        var slot = ReplicationSlot(name: "audit", isPhysical: false, restartLSN: LSN(50))
        slot.database = "shop"
        slot.plugin = "pgoutput"
        slot.confirmedLSN = LSN(100)
        change(&slot)
        return slot
    }

    struct Row: Sendable, CustomTestStringConvertible {
        var testDescription: String
        var isPrimary = false
        var isKeptByServer = false
        var isPaused = false
        var isStreaming = true
        var wanted = [LogicalSlotPlanTests.audit]
        var slots: [ReplicationSlot] = []
        var published: [String: LSN] = [:]
        var changes: [LogicalSlotChange] = []
        var isBlocked = false
        var failover: Set<String> = []
        var hasPatroni = false
        var doomed: Set<String> = []
        var copied: Set<String> = []
    }

    static let rows = [
        Row(
            testDescription: "the primary creates it", isPrimary: true,
            changes: [.create(audit, isFailover: false)]),
        Row(
            testDescription: "from version 17 on, PostgreSQL keeps the copies", isPrimary: true, isKeptByServer: true,
            changes: [.create(audit, isFailover: true)]),
        Row(
            testDescription: "what exists is left alone", isPrimary: true, slots: [slot()],
            published: ["audit": LSN(100)]),
        Row(
            testDescription: "a new leader does not make one that the last leader had", isPrimary: true,
            published: ["audit": LSN(100)], isBlocked: true),
        Row(
            testDescription: "nor one that has lost its WAL", isPrimary: true, slots: [slot { $0.isLost = true }],
            isBlocked: true),
        Row(
            testDescription: "another slot with its name is left alone", isPrimary: true,
            slots: [slot { $0.plugin = "wal2json" }], isBlocked: true),
        Row(
            testDescription: "a copy follows the client, not beyond what was replayed", slots: [slot()],
            published: ["audit": LSN(900)], changes: [.advance("audit", database: "shop", to: LSN(500))]),
        Row(
            testDescription: "a copy never overtakes the client", slots: [slot()], published: ["audit": LSN(300)],
            changes: [.advance("audit", database: "shop", to: LSN(300))]),
        Row(testDescription: "a copy never goes back", slots: [slot()], published: ["audit": LSN(90)]),
        Row(
            testDescription: "a copy that lost its WAL is dropped", slots: [slot { $0.isLost = true }],
            changes: [.drop("audit")]),
        Row(
            testDescription: "PostgreSQL moves its own copies", isKeptByServer: true,
            slots: [slot { ($0.isFailover, $0.isSynced) = (true, true) }], published: ["audit": LSN(900)]),
        Row(
            testDescription: "a former primary's slot makes room for the copy", isKeptByServer: true,
            slots: [slot { $0.isFailover = true }], changes: [.drop("audit")]),
        Row(
            testDescription: "Patroni's copy is kept up while the leader's slot is no failover slot",
            isKeptByServer: true,
            slots: [slot()], published: ["audit": LSN(300)],
            changes: [.advance("audit", database: "shop", to: LSN(300))]),
        Row(
            testDescription: "and makes room once it is one", isKeptByServer: true, slots: [slot()],
            published: ["audit": LSN(300)], changes: [.drop("audit")], failover: ["audit"]),
        Row(
            testDescription: "no slot makes room before there is a new primary", isKeptByServer: true,
            isStreaming: false,
            slots: [slot { $0.isFailover = true }]),
        Row(
            testDescription: "from version 17 on, PostgreSQL has to be told of an older slot", isPrimary: true,
            isKeptByServer: true, slots: [slot()], changes: [.protect("audit")]),
        Row(
            testDescription: "unless a member runs Patroni", isPrimary: true, isKeptByServer: true, slots: [slot()],
            hasPatroni: true),
        Row(
            testDescription: "no client goes on from an incomplete copy", isPrimary: true,
            slots: [slot { $0.isActive = true }], changes: [.dropAtOnce("audit")], doomed: ["audit"]),
        Row(
            testDescription: "a client's own failover slot makes room for the copy too", isKeptByServer: true,
            wanted: [],
            slots: [slot { $0.isFailover = true }], changes: [.drop("audit")], copied: ["audit"]),
        Row(
            testDescription: "unless the leader does not have it", isKeptByServer: true, wanted: [],
            slots: [slot { $0.isFailover = true }], copied: ["other"]),
        Row(
            testDescription: "a promoted copy is dropped when it is removed", isPrimary: true, isKeptByServer: true,
            wanted: [], slots: [slot { ($0.isFailover, $0.isSynced) = (true, true) }], changes: [.drop("audit")]),
        Row(
            testDescription: "a copy of an unfinished slot is dropped", slots: [slot { $0.confirmedLSN = nil }],
            changes: [.drop("audit")]),
        Row(testDescription: "one that was removed is dropped", wanted: [], slots: [slot()], changes: [.drop("audit")]),
        Row(testDescription: "but not in a pause", isPaused: true, wanted: [], slots: [slot()]),
        Row(
            testDescription: "nor while a client uses it", isPrimary: true, wanted: [],
            slots: [slot { $0.isActive = true }]),
    ]

    @Test(arguments: rows) func `permanent logical slots`(row: Row) {
        let plan = LogicalSlotPlan(
            isPrimary: row.isPrimary, isKeptByServer: row.isKeptByServer, isPaused: row.isPaused,
            isStreaming: row.isStreaming, hasPatroni: row.hasPatroni, wanted: row.wanted, copied: row.copied,
            failover: row.failover,
            unwanted: row.wanted.isEmpty && row.copied.isEmpty ? ["audit"] : [], doomed: row.doomed, slots: row.slots,
            published: row.published, replayed: LSN(500))
        #expect(plan.changes == row.changes)
        #expect(plan.blocked.isEmpty != row.isBlocked)
    }

    @Test func `a copy is complete once it needs nothing that the leader may have removed`() {
        let now = Instant(nanoseconds: 1_000_000_000)
        var slots = LogicalSlots()
        slots.note(configured: ["audit"], existing: [])
        /// The catalog's oldest rows that the leader's slot needs, our copy, and the leader's slot for this standby.
        func look(theirs: UInt32, ours: UInt32?, held: UInt32?) -> LogicalSlots.Proof? {
            var own = ReplicationSlot(name: "pg2")
            own.catalogXmin = held
            let there = [
                LeaderSlot(own, isWALHere: true), LeaderSlot(Self.slot { $0.catalogXmin = theirs }, isWALHere: true),
            ]
            var sample = PostgresSample(takenAt: now, isInRecovery: true, serverVersion: 150_004, timeline: Timeline(1))
            sample.replayLSN = LSN(500)
            sample.slots = ours.map { xmin in [Self.slot { $0.catalogXmin = xmin }] } ?? []
            slots.seen(there, feedback: "pg2", wanted: [Self.audit], sample, at: now)
            return slots.proofs["audit"]
        }
        #expect(look(theirs: 4_294_967_290, ours: nil, held: 5) == nil)
        #expect(slots.copyable == ["audit"])
        #expect(look(theirs: 4_294_967_290, ours: 4_294_967_290, held: nil) == nil, "nothing holds the rows yet")
        #expect(look(theirs: 3, ours: 4_294_967_290, held: 2) == nil, "nor if the leader knows only newer needs")
        #expect(look(theirs: 3, ours: 4_294_967_290, held: 4_294_967_280) == .from(3))
        #expect(look(theirs: 9, ours: 3, held: 3) == .done, "the numbers have begun again")
        slots.restarted()
        #expect(slots.proofs["audit"] == .done, "a newer copy needs no older rows")
        slots.follow(Fence(era: 0, number: 9))
        #expect(slots.proofs.isEmpty, "another leader removes other rows")
    }

    @Test func `what is complete stays so through a restart of everything`() {
        var slots = LogicalSlots()
        slots.own(["audit"])
        #expect(slots.takeRecord() == CompleteSlots(["audit"]))
        #expect(slots.takeRecord() == nil, "it is on disk already")
        var next = LogicalSlots()
        next.remember(CompleteSlots(["audit"]), isRunning: false)
        next.restarted()
        next.note(configured: ["audit"], existing: [Self.slot()])
        #expect(next.proofs["audit"] == .done && next.takeRecord() == nil)
        next.note(configured: ["audit"], existing: [])
        #expect(next.takeRecord() == CompleteSlots(), "the data was replaced")

        // Only the agent of a standby was restarted, and it follows the same leader.
        let leader = Fence(era: 0, number: 9)
        next.remember(CompleteSlots(["audit"], leader: leader), isRunning: true)
        next.follow(leader)
        #expect(next.proofs["audit"] == .done)
        next.remember(CompleteSlots(["audit"], leader: leader), isRunning: false)
        next.follow(leader)
        #expect(next.proofs.isEmpty)
    }

    @Test func `a slot is copied once it is finished, and again after a growing pause if that fails`() {
        var slots = LogicalSlots()
        let now = Instant(nanoseconds: 1_000_000_000)
        let sample = PostgresSample(takenAt: now, isInRecovery: true, serverVersion: 150_004, timeline: Timeline(1))
        func copyable(_ theirs: ReplicationSlot) -> Set<String> {
            slots.seen([LeaderSlot(theirs, isWALHere: true)], feedback: "pg2", wanted: [Self.audit], sample, at: now)
            return slots.copyable
        }
        #expect(copyable(Self.slot { $0.confirmedLSN = nil }).isEmpty)
        #expect(copyable(Self.slot { $0.isLost = true }).isEmpty)
        for pause in [60, 240, 960] {
            #expect(copyable(Self.slot()) == ["audit"])
            slots.copies(at: now)
            #expect(slots.nextCopyAt == now + .seconds(pause))
        }
    }
}
