import ClusterModel
import Testing

@testable import HighAvailability

/// Which copies of logical slots count as ready, and what depends on that.
struct SlotCopyTests {
    private static let now = Instant(nanoseconds: 1_000_000_000)

    private static func slot(_ name: String = "feed", _ change: (inout ReplicationSlot) -> Void = { _ in })
        -> ReplicationSlot
    {
        var slot = ReplicationSlot(name: name, isPhysical: false, restartLSN: LSN(50))
        (slot.database, slot.plugin, slot.confirmedLSN) = ("shop", "pgoutput", LSN(100))
        (slot.isFailover, slot.isSynced) = (true, true)
        change(&slot)
        return slot
    }

    /// The member pg1 on PostgreSQL 18, as the leader or as a standby of pg2.
    private static func world(leads: Bool = false, _ slots: [ReplicationSlot], published: [String] = []) -> World {
        var world = World(
            identity: MemberIdentity(name: "pg1", scope: "demo", connURL: "postgres://pg1", apiURL: "http://pg1"),
            settings: MachineSettings(ttl: .seconds(4)), at: Moment(now: now, wall: WallTime(seconds: 1)))
        var view = ClusterView(revision: StoreRevision(number: 7), requestedAt: now)
        view.leader = .init(
            name: leads ? "pg1" : "pg2", session: nil, version: EntryVersion(created: 5, number: 0),
            fence: Fence(era: 0, number: 5))
        view.members = ["pg1", "pg2"].map { Member(name: $0, state: .running) }
        view.status = ClusterStatus()
        view.status?.failoverSlots = published
        world.store.show(view)
        world.server.started(isAdopted: false, at: now)
        var sample = PostgresSample(takenAt: now, isInRecovery: !leads, serverVersion: 180_001, timeline: Timeline(1))
        sample.slots = slots
        world.take(sample)
        return world
    }

    @Test(arguments: [
        ([], false), ([slot()], true), ([slot { $0.isLost = true }], false), ([slot { $0.isSynced = false }], false),
    ])
    func `only a valid copy of a failover slot is ready, and a promotion drops none`(
        slots: [ReplicationSlot], isReady: Bool
    ) {
        let world = Self.world(slots, published: ["feed"])
        #expect(world.unprovenSlots == (isReady ? [] : ["feed"]))
        #expect(world.doomedByPromotion.isEmpty)
    }

    @Test(arguments: [(99, ["feed"]), (100, [])] as [(UInt64, [String])])
    func `a copy beyond the end of its timeline is dropped by a promotion, unless it has moved on`(
        end: UInt64, doomed: [String]
    ) throws {
        var world = Self.world([Self.slot()], published: ["feed"])
        var sample = try #require(world.sample)
        sample.receiver = .init(status: "streaming", receivedTimeline: Timeline(1))
        world.logicalSlots.noteCopies(sample)
        let history = TimelineHistory(rows: [.init(timeline: Timeline(1), switchLSN: LSN(end), reason: "")])
        world.changeView { $0.history = history }
        sample.timeline = Timeline(2)
        world.logicalSlots.noteCopies(sample)
        #expect(world.doomedByPromotion == doomed && world.unprovenSlots == doomed)
        sample.slots = [Self.slot { $0.confirmedLSN = LSN(200) }]
        world.take(sample)
        world.logicalSlots.noteCopies(sample)
        #expect(world.unprovenSlots.isEmpty)
    }

    @Test func `a planned change of leader reports each slot that the next leader lacks`() {
        var machine = HAMachine(
            identity: Self.world([]).identity, settings: MachineSettings(), at: Self.world([]).moment)
        machine.world = Self.world(leads: true, [Self.slot(), Self.slot("plain") { $0.isFailover = false }])
        machine.reportUncopiedSlots(candidates: ["pg2"])
        #expect(machine.reaction.decisions.map(\.facts) == [[Fact("slot", "plain")]])
    }

    @Test func `among members with the same WAL, one with ready copies wins the election`() throws {
        func yields(own: [ReplicationSlot], theirs: [String]?) throws -> Bool {
            let world = Self.world(own, published: ["feed"])
            let sample = try #require(world.sample)
            var peer = PeerStatus(name: "pg3", askedAt: Self.now, state: .running)
            (peer.isInRecovery, peer.timeline, peer.position) = (true, sample.timeline, sample.position)
            peer.readySlots = theirs
            return ElectionRules.better(among: [peer], world, sample) != nil
        }
        #expect(try yields(own: [], theirs: ["feed"]))
        #expect(try !yields(own: [Self.slot()], theirs: ["feed"]))
        #expect(try !yields(own: [], theirs: nil))
    }

    @Test func `a standby synchronizes slots only while the leader has one or a copy is left`() {
        #expect(!Self.world([]).needsSlotSynchronization)
        #expect(Self.world([], published: ["feed"]).needsSlotSynchronization)
        #expect(Self.world([Self.slot()]).needsSlotSynchronization)
    }

    @Test func `nobody is told to drop a copy that PostgreSQL refuses to drop`() {
        #expect(Self.world([Self.slot()]).remedy(forIdleSlot: "feed").contains("streams directly"))
        #expect(Self.world(leads: true, [Self.slot()]).remedy(forIdleSlot: "feed").contains("pg_drop_replication_slot"))
    }

    @Test func `a switchover needs a copy of each failover slot that the leader has`() {
        let slots = [
            Self.slot(), Self.slot("pg_16390_sync_16385_7301"), Self.slot("lost") { $0.isLost = true },
            Self.slot("plain") { $0.isFailover = false },
        ]
        let eligibility = Eligibility(toSucceed: Self.world(leads: true, slots))
        func objection(ready: [String]?, isUnproven: Bool) -> Objection? {
            var peer = PeerStatus(name: "pg2", askedAt: Self.now, state: .running)
            (peer.readySlots, peer.hasUnprovenSlots) = (ready, isUnproven)
            return eligibility.slotObjection(to: peer)
        }
        #expect(objection(ready: [], isUnproven: false) == .unprovenSlots("feed"), "the standby has not heard of it")
        #expect(objection(ready: ["feed"], isUnproven: true) == nil, "it waits for a slot that the leader lacks")
        #expect(objection(ready: nil, isUnproven: true) == .unprovenSlots(""), "without the list, its own word counts")
        #expect(objection(ready: nil, isUnproven: false) == nil)
    }

    @Test func `the leader publishes every move of a permanent logical slot, also in failsafe mode`() throws {
        var world = Self.world(leads: true, [Self.slot()])
        world.settings.slots.permanent = [PermanentSlot("feed", .logical, database: "shop", plugin: "pgoutput")]
        #expect(world.slotPositions(try #require(world.sample))["feed"] == LSN(100))
        let known = ClusterStatus(slots: ["feed": LSN(100)])
        var status = ClusterStatus(slots: ["feed": LSN(108)])
        #expect(status.isNews(after: known, logical: ["feed"]) && !status.isNews(after: known))
        status.failoverSlots = ["feed"]
        #expect(status.isNews(after: known))
        #expect(ClusterStatus.read(Array(status.storedValue().serialized().utf8)).status == status)
    }
}
