import ClusterModel
import HighAvailability
import Simulation
import Testing

/// The replication slots of a whole cluster.
struct SlotStories {
    private func slots(_ cluster: SimulatedCluster) -> [String: [String]] {
        Dictionary(uniqueKeysWithValues: cluster.all.map { ($0.name, $0.postgres.slots.keys.sorted()) })
    }

    private let whole = ["pg1": ["pg2", "pg3"], "pg2": ["pg1", "pg3"], "pg3": ["pg1", "pg2"]]

    @Test func `every member has a slot for each other member, and a new leader had them before`() throws {
        let (cluster, old, others) = try calmCluster()
        #expect(slots(cluster) == whole)
        for name in others { #expect(cluster[name].postgres.run?.slot == name) }
        cluster.killHost(cluster[old])
        try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(60)) != nil, "\(cluster.story())")
        let new = try #require(cluster.primary)
        #expect(cluster[new].postgres.slots.keys.sorted() == whole[new])
        let created = cluster.decisions(new, "slots.create").count
        cluster.startHost(cluster[old])
        try #require(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(15))
        #expect(cluster.decisions(new, "slots.create").count == created)
        #expect(slots(cluster) == whole)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `the leader publishes the positions of all slots, and which members keep theirs`() throws {
        let (cluster, leader, others) = try calmCluster()
        let position = try #require(cluster.write())
        #expect(position == leader)
        cluster.run(for: .seconds(25))
        let status = try #require(cluster.store.status?.value)
        #expect(status.retainSlots == ["pg1", "pg2", "pg3"])
        #expect(status.slots.keys.sorted() == ["pg1", "pg2", "pg3"])
        for name in others { #expect(status.slots[name] == status.optime, "\(status)") }
        #expect(status.slots[leader] == status.optime)
    }

    @Test func `the slot of a member that left is dropped on all members after member_slots_ttl`() throws {
        let (cluster, leader, others) = try calmCluster { settings, _ in settings.slots.memberTTL = .seconds(600) }
        let (gone, other) = (others[0], others[1])
        cluster.killHost(cluster[gone])
        cluster.run(for: .seconds(590))
        #expect(cluster[leader].postgres.slots[gone] != nil && cluster[other].postgres.slots[gone] != nil)
        #expect(cluster.store.status?.value.retainSlots == ["pg1", "pg2", "pg3"])
        // The others go by the leader's list.
        cluster.run(for: .seconds(700))
        #expect(cluster[leader].postgres.slots.keys.sorted() == [other], "\(cluster.story())")
        #expect(cluster[other].postgres.slots.keys.sorted() == [leader], "\(cluster.story())")
        #expect(cluster.store.status?.value.retainSlots == [leader, other].sorted())
        // It comes back, and finds a slot.
        cluster.startHost(cluster[gone])
        try #require(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(60)) != nil, "\(cluster.story())")
        #expect(slots(cluster) == whole)
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a quiet standby drops an expired slot soon after the leader, and then reads rarely again`() throws {
        let (cluster, leader, others) = try calmCluster { settings, _ in settings.slots.memberTTL = .seconds(120) }
        let (gone, other) = (others[0], others[1])
        // It does not notify about the key `status`.
        cluster.migrate(to: .zooKeeper(tick: .seconds(2)))
        cluster.run(for: .seconds(60))
        try #require(cluster.ruling == 1, "\(cluster.story())")
        cluster.deliver(cluster[gone], .stopAsked)
        cluster.run(for: .seconds(110))
        try #require(cluster[other].postgres.slots[gone] != nil)
        cluster.run(for: .seconds(50))
        #expect(cluster[leader].postgres.slots.keys.sorted() == [other], "\(cluster.story())")
        #expect(cluster[other].postgres.slots.keys.sorted() == [leader], "\(cluster.story())")
        cluster[other].counts = [:]
        cluster.run(for: .seconds(300))
        #expect(cluster[other].counts["read"] == nil)
    }

    @Test func `a member that was away while another left for good drops that member's slot`() throws {
        let (cluster, leader, others) = try calmCluster { settings, _ in settings.slots.memberTTL = .seconds(600) }
        let (gone, away) = (others[0], others[1])
        cluster.killHost(cluster[away])
        cluster.killHost(cluster[gone])
        cluster.run(for: .seconds(1200))
        #expect(cluster[leader].postgres.slots.isEmpty)
        cluster.startHost(cluster[away])
        cluster.run(for: .seconds(300))
        #expect(cluster[away].postgres.slots[gone] != nil)
        cluster.run(for: .seconds(400))
        #expect(cluster[away].postgres.slots.keys.sorted() == [leader], "\(cluster.story())")
    }

    @Test func `a permanent slot is on every member, and is dropped when it is removed from the configuration`() throws
    {
        let (cluster, leader, others) = try calmCluster { settings, _ in
            settings.slots.permanent = [PermanentSlot("backup")]
        }
        for member in cluster.all { #expect(member.postgres.slots["backup"] != nil) }
        #expect(cluster.store.status?.value.slots["backup"] == cluster[leader].postgres.slots["backup"])
        #expect(cluster.store.status?.value.retainSlots == ["pg1", "pg2", "pg3"])
        cluster.killHost(cluster[leader])
        try #require(cluster.run(until: { $0.primary != nil }, within: .seconds(60)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(15))
        #expect(cluster.store.status?.value.slots["backup"] != nil)
        for name in others {
            cluster[name].settings.slots.permanent = []
            cluster.deliver(cluster[name], .settings(cluster[name].settings), after: .zero)
        }
        cluster.run(for: .seconds(25))
        for name in others { #expect(cluster[name].postgres.slots["backup"] == nil, "\(cluster.story())") }
        #expect(cluster.store.status?.value.slots["backup"] == nil)
    }

    @Test func `without use_slots standbys stream without slots, and the slots are dropped`() throws {
        let (cluster, _, others) = try calmCluster { settings, _ in settings.slots.isOn = false }
        #expect(slots(cluster).values.joined().isEmpty)
        for name in others { #expect(cluster[name].postgres.run?.slot == nil) }
        #expect(cluster.store.status?.value.slots.isEmpty == true)
    }

    @Test func `an unused slot keeps no more than a few segments of WAL on a replica`() throws {
        let (cluster, _, others) = try calmCluster()
        for _ in 1...40 {
            cluster.write(8 << 20)
            cluster.run(for: .seconds(5))
        }
        cluster.run(for: .seconds(30))
        for name in others {
            let postgres = cluster[name].postgres
            for (slot, position) in postgres.slots {
                #expect(postgres.lsn.bytes(aheadOf: position) < 64 << 20, "\(name): \(slot)")
            }
        }
        #expect(!cluster.saidAnywhere("slots.idle"))
    }
}
