import ClusterModel
import Testing

@testable import HighAvailability

/// What becomes of each slot, row by row.
struct SlotPlanTests {
    private typealias Peer = SlotPlan.Situation.Peer

    private static let now = Instant(nanoseconds: 100_000_000_000_000)
    private static let segment = SlotPlan.segment

    /// pg1 leads, pg2 and pg3 follow, at segment 100. The plan is pg1's by default.
    private static func situation(
        me: String = "pg1", members: [Peer]? = nil, slots: [ReplicationSlot] = [],
        change: (inout SlotPlan.Situation) -> Void = { _ in }
    ) -> SlotPlan.Situation {
        let position = LSN(100 * segment)
        var situation = SlotPlan.Situation(
            me: me, isPrimary: me == "pg1", leader: "pg1",
            members: members ?? ["pg1", "pg2", "pg3"].map { Peer(name: $0, position: position) }, slots: slots,
            position: position, now: now)
        for member in situation.members { situation.lastSeen[ReplicationSlot.name(forMember: member.name)] = now }
        change(&situation)
        return situation
    }

    private static func slot(_ name: String, at segments: UInt64 = 99, isActive: Bool = false) -> ReplicationSlot {
        ReplicationSlot(name: name, isActive: isActive, restartLSN: LSN(segments * segment))
    }

    @Test func `the slot of a partner that is the primary site retains no WAL`() {
        func changes(resting: String?) -> [SlotChange] {
            let slots = [Self.slot("pg2"), Self.slot("pg3"), Self.slot("west", at: 50)]
            return SlotPlan(Self.situation(slots: slots) { $0.resting = resting }).changes
        }
        #expect(changes(resting: "west") == [.advance("west", to: LSN(100 * Self.segment))])
        #expect(changes(resting: nil).isEmpty)
    }

    @Test func `a slot that has to stay is used before idle_replication_slot_timeout ends it`() {
        var slots = ["pg1", "pg3", ArchiveProgress.slot, "foreign"].map { Self.slot($0) }
        for place in slots.indices.dropFirst() { slots[place].isAging = true }
        let start = LSN(99 * Self.segment)
        let plan = SlotPlan(Self.situation(me: "pg2", slots: slots) { $0.archive = start })
        #expect(plan.changes == [.advance("pg3", to: start), .advance(ArchiveProgress.slot, to: start)])
    }

    struct Row: Sendable, CustomTestStringConvertible {
        var testDescription: String
        var situation: SlotPlan.Situation
        var changes: [SlotChange]

        init(_ name: String, _ situation: SlotPlan.Situation, _ changes: [SlotChange] = []) {
            testDescription = name
            self.situation = situation
            self.changes = changes
        }
    }

    // MARK: - Which members get a slot

    private static let all: [Peer] = ["pg1", "pg2", "pg3"].map { Peer(name: $0) }
    private static let cascade = [
        Peer(name: "pg1"), Peer(name: "pg2"), Peer(name: "pg3", tags: Tags(["replicatefrom": "pg2"])),
    ]
    private static let neverLeads = [
        Peer(name: "pg1"), Peer(name: "pg2", tags: Tags(["nofailover": true])),
        Peer(name: "pg3", tags: Tags(["replicatefrom": "pg2"])),
    ]

    static let creations = [
        Row("the leader creates one for each other member", situation(), [.create("pg2"), .create("pg3")]),
        Row("so does a replica, which may lead next", situation(me: "pg2"), [.create("pg1"), .create("pg3")]),
        Row(
            "what exists is left alone",
            situation(slots: [slot("pg2", isActive: true), slot("pg3", isActive: true)])),
        Row(
            "a member that never streams gets none",
            situation(members: [Peer(name: "pg1"), Peer(name: "pg2", tags: Tags(["nostream": true]))])),
        Row(
            "a replica that never leads makes them for those that stream from it",
            situation(me: "pg2", members: neverLeads), [.create("pg3")]),
        Row(
            "member_slots_ttl 0: the leader makes them for those that stream from it",
            situation(members: cascade) { $0.settings.memberTTL = .zero }, [.create("pg2")]),
        Row(
            "member_slots_ttl 0: a replica too",
            situation(me: "pg2", members: cascade) { $0.settings.memberTTL = .zero }, [.create("pg3")]),
        Row(
            "member_slots_ttl 0: the leader stands in for a source that is not there",
            situation(members: [Peer(name: "pg1"), Peer(name: "pg3", tags: Tags(["replicatefrom": "pg9"]))]) {
                $0.settings.memberTTL = .zero
            }, [.create("pg3")]),
        Row("use_slots off: none", situation { $0.settings.isOn = false }),
        Row("during a pause as well", situation { $0.isPaused = true }, [.create("pg2"), .create("pg3")]),
        Row(
            "the leader keeps one for an absent member: so does a replica",
            situation(me: "pg2", slots: [slot("pg1"), slot("pg3")]) { $0.retained = ["pg1", "pg2", "pg3", "pg4"] },
            [.create("pg4")]),
    ]

    @Test(arguments: creations) func `members get slots`(row: Row) {
        #expect(SlotPlan(row.situation).changes == row.changes)
    }

    // MARK: - Which slots go

    private static func left(
        _ seconds: Int, slots: [ReplicationSlot] = [slot("pg4")], change: (inout SlotPlan.Situation) -> Void = { _ in }
    ) -> SlotPlan.Situation {
        situation(slots: [slot("pg2", isActive: true), slot("pg3", isActive: true)] + slots) {
            $0.lastSeen["pg4"] = now - .seconds(seconds)
            change(&$0)
        }
    }

    static let drops = [
        Row("a member that has just left keeps its slot", left(1799)),
        Row("after member_slots_ttl it does not", left(1800), [.drop("pg4")]),
        Row("not during a pause", left(1800) { $0.isPaused = true }),
        Row("not while it is used", left(1800, slots: [slot("pg4", isActive: true)])),
        Row("not if `slots` names it", left(1800) { $0.settings.permanent = [PermanentSlot("pg4")] }),
        Row("not if `ignore_slots` does", left(1800) { $0.settings.ignored = [["name": "pg4", "type": "physical"]] }),
        Row(
            "other entries of `ignore_slots` do not matter",
            left(1800) { $0.settings.ignored = [["name": "x"], ["type": "logical"], ["database": "d"], "pg4"] },
            [.drop("pg4")]),
        Row("member_slots_ttl 0: at once", left(1) { $0.settings.memberTTL = .zero }, [.drop("pg4")]),
        Row(
            "a replica keeps it as long as the leader does",
            situation(me: "pg2", slots: [slot("pg1"), slot("pg3"), slot("pg4")]) {
                $0.lastSeen["pg4"] = now - .seconds(9000)
                $0.retained = ["pg4"]
            }),
        Row("never one that is not known as a member's", left(1800, slots: [slot("backup")])),
        Row(
            "never a logical one",
            left(1800, slots: [ReplicationSlot(name: "pg4", isPhysical: false, restartLSN: LSN(segment))])),
        Row(
            "use_slots off: those of members that are here go, unless they are used",
            situation(slots: [slot("pg2"), slot("pg3", isActive: true), slot("backup")]) { $0.settings.isOn = false },
            [.drop("pg2")]),
        Row(
            "member_slots_ttl 0: what a Patroni left on a member that is a replica now",
            situation(me: "pg2", slots: [slot("pg1"), slot("pg3")]) { $0.settings.memberTTL = .zero },
            [.drop("pg1"), .drop("pg3")]),
    ]

    @Test(arguments: drops) func `only the slot of a member that left is dropped`(row: Row) {
        #expect(SlotPlan(row.situation).changes == row.changes)
    }

    // MARK: - What slots keep

    private static func standby(
        _ slot: ReplicationSlot, reached: LSN?, change: (inout SlotPlan.Situation) -> Void = { _ in }
    ) -> SlotPlan.Situation {
        situation(
            me: "pg2", members: [Peer(name: "pg1", position: reached), Peer(name: "pg2")], slots: [slot], change: change
        )
    }

    private static let old = ReplicationSlot(name: "pg1", restartLSN: LSN(segment), hasXmin: true)

    static let upkeep = [
        Row(
            "an unused slot follows its member, a segment behind",
            standby(slot("pg1", at: 50), reached: LSN(90 * segment)), [.advance("pg1", to: LSN(89 * segment))]),
        Row(
            "never beyond what is replayed here",
            standby(slot("pg1", at: 50), reached: LSN(900 * segment)), [.advance("pg1", to: LSN(99 * segment))]),
        Row("not for less than a segment", standby(slot("pg1", at: 89), reached: LSN(91 * segment - 1))),
        Row("not if the member is unknown", standby(slot("pg1", at: 1), reached: nil)),
        Row("not while it is used", standby(slot("pg1", at: 1, isActive: true), reached: LSN(90 * segment))),
        Row(
            "during a pause as well",
            standby(slot("pg1", at: 50), reached: LSN(90 * segment)) { $0.isPaused = true },
            [.advance("pg1", to: LSN(89 * segment))]),
        Row("at the beginning of all WAL", standby(slot("pg1", at: 0), reached: LSN(5))),
        Row(
            "one that lost its WAL is made again",
            standby(ReplicationSlot(name: "pg1", isLost: true), reached: LSN(segment)), [.drop("pg1"), .create("pg1")]),
        Row(
            "so is one that holds old rows for a standby that streams elsewhere", standby(old, reached: LSN(segment)),
            [.drop("pg1"), .create("pg1")]),
        Row("but not during a pause", standby(old, reached: LSN(segment)) { $0.isPaused = true }),
        Row("nor without a leader", standby(old, reached: LSN(segment)) { $0.leader = nil }),
        Row("nor on a leader that is still a standby", standby(old, reached: nil) { $0.leader = $0.me }),
        Row(
            "nor on the leader, where the standby comes back to it",
            situation(slots: [
                ReplicationSlot(name: "pg2", restartLSN: LSN(99 * segment), hasXmin: true), slot("pg3", isActive: true),
            ])),
    ]

    @Test(arguments: upkeep) func `no slot keeps more WAL than its member needs`(row: Row) {
        #expect(SlotPlan(row.situation).changes == row.changes)
    }

    private static func permanent(
        me: String = "pg2", _ slots: [ReplicationSlot], reached: UInt64 = 90,
        change: (inout SlotPlan.Situation) -> Void = { _ in }
    ) -> SlotPlan.Situation {
        situation(me: me, members: [Peer(name: "pg1"), Peer(name: "pg2")], slots: slots) {
            $0.settings.permanent = [PermanentSlot("backup"), PermanentSlot("audit", .logical)]
            $0.permanent = ["backup"]
            $0.published = ["backup": LSN(reached * segment)]
            change(&$0)
        }
    }

    static let ofClients = [
        Row("the leader creates it", permanent(me: "pg1", [slot("pg2")]), [.create("backup")]),
        Row("so does a replica, which may lead next", permanent([slot("pg1")]), [.create("backup")]),
        Row(
            "not one that never leads: no client will look for it there",
            permanent([]) { $0.members[1].tags = Tags(["nofailover": true]) }),
        Row("use_slots off: no", permanent([]) { $0.settings.isOn = false }),
        Row(
            "a replica's follows the leader's",
            permanent([slot("pg1"), slot("backup", at: 50)]), [.advance("backup", to: LSN(90 * segment))]),
        Row(
            "never beyond what is replayed here",
            permanent([slot("pg1"), slot("backup", at: 50)], reached: 900),
            [.advance("backup", to: LSN(100 * segment))]),
        Row("not while a client uses it", permanent([slot("pg1"), slot("backup", at: 50, isActive: true)])),
        Row("the leader's is its client's", permanent(me: "pg1", [slot("pg2"), slot("backup", at: 50)])),
        Row(
            "one that lost its WAL is made again",
            permanent([slot("pg1"), ReplicationSlot(name: "backup", isLost: true)]),
            [.drop("backup"), .create("backup")]),
        Row(
            "removed from the configuration: dropped",
            permanent([slot("pg1"), slot("backup")]) { $0.settings.permanent = [] }, [.drop("backup")]),
        Row(
            "but not during a pause",
            permanent([slot("pg1"), slot("backup")]) {
                $0.settings.permanent = []
                $0.isPaused = true
            }),
        Row(
            "nor a member's",
            permanent([slot("pg1")]) {
                $0.settings.permanent = []
                $0.permanent = ["pg1"]
            }),
        Row(
            "a member's slot may be permanent: the member itself has none of that name",
            permanent([slot("pg1")]) { $0.settings.permanent = [PermanentSlot("pg2"), PermanentSlot("pg1")] }),
    ]

    @Test(arguments: ofClients) func `permanent slots exist on every member`(row: Row) {
        #expect(SlotPlan(row.situation).changes == row.changes)
    }

    @Test func `members with the same slot name are reported, and so are unused slots`() {
        let members = ["pg1", "pg-2", "pg_2", "pg.2"].map { Peer(name: $0) }
        let plan = SlotPlan(Self.situation(members: members, slots: [Self.slot("backup"), Self.slot("pg_2")]))
        #expect(plan.collisions == [["pg-2", "pg.2", "pg_2"]])
        #expect(plan.idle.map(\.name) == ["backup"])
        #expect(plan.changes.isEmpty)
    }
}

/// What is remembered from one view to the next.
struct MemberSlotsTests {
    private let start = Instant(nanoseconds: 1_000_000_000)

    private func view(_ names: [String], _ second: Int, retained: [String] = []) -> ClusterView {
        var view = ClusterView(revision: StoreRevision(number: 1), requestedAt: start + .seconds(second))
        view.members = names.map { Member(name: $0) }
        view.status = ClusterStatus(retainSlots: retained)
        return view
    }

    @Test func `a member's absence is timed from when it was noticed, and its name is known while its slot exists`() {
        var slots = MemberSlots()
        func note(_ names: [String], _ second: Int, existing: [String] = []) -> [String]? {
            slots.note(
                view(names, second), existing: existing.map { ReplicationSlot(name: $0) }, ttl: .seconds(60),
                at: start + .seconds(second))
        }
        #expect(note(["pg1", "PG-2"], 0) == ["pg1", "pg_2"])
        #expect(note(["pg1", "PG-2"], 500) == nil)
        // Quiet for a long time: it may have left at any moment since.
        #expect(note(["pg1"], 1000) == nil)
        #expect(slots.lastSeen["pg_2"] == start + .seconds(1000))
        #expect(note(["pg1"], 1100, existing: ["pg_2"]) == nil)
        #expect(slots.lastSeen["pg_2"] == start + .seconds(1000))
        #expect(note(["pg1"], 1200) == ["pg1"])
    }

    @Test func `slot names that only the leader knows are adopted, unless PostgreSQL would refuse them`() {
        var slots = MemberSlots()
        let many = (0..<2000).map { "m\($0)" }
        _ = slots.note(
            view(["pg1"], 0, retained: ["pg4", "No Name", ""] + many), existing: [], ttl: .seconds(60), at: start)
        #expect(slots.lastSeen["pg4"] == start && slots.lastSeen["No Name"] == nil && slots.lastSeen[""] == nil)
        #expect(slots.lastSeen.count == MemberSlots.mostNames)
    }

    @Test func `an unused slot is reported when it keeps much WAL, and again when that has doubled`() {
        var slots = MemberSlots()
        var sample = PostgresSample(takenAt: start, isInRecovery: false, serverVersion: 150_000, timeline: Timeline(1))
        func named(_ segments: UInt64) -> [UInt64] {
            sample.writeLSN = LSN((segments + 1) * SlotPlan.segment)
            let idle = [ReplicationSlot(name: "backup", restartLSN: LSN(SlotPlan.segment))]
            return slots.toName(idle, sample).map { $0.kept / SlotPlan.segment }
        }
        #expect(named(3) == [])
        #expect(named(4) == [4])
        #expect(named(7) == [])
        #expect(named(9) == [9])
        #expect(slots.toName([], sample).isEmpty)
        #expect(named(9) == [9])
    }
}
