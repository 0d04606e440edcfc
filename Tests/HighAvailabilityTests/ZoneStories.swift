import ClusterModel
import Simulation
import Testing

@testable import HighAvailability

/// Members in zones. A layout has one letter for each member: that of its zone.
struct ZoneStories {
    private func cluster(
        _ layout: String, _ mode: SynchronousSettings.Mode = .quorum,
        _ change: @escaping (inout MachineSettings) -> Void = { _ in }
    ) throws -> SimulatedCluster {
        let cluster = SimulatedCluster(layout.count, ttl: .seconds(3)) { settings, name in
            settings.loopWait = .seconds(1)
            settings.tags = Tags(["zone": .string(String(Array(layout)[(Int(name.dropFirst(2)) ?? 1) - 1]))])
            settings.synchronous = SynchronousSettings(mode: mode)
            settings.bootstrapConfiguration?["synchronous_mode"] = mode == .quorum ? "quorum" : .bool(mode == .on)
            change(&settings)
        }
        cluster.startAll()
        try settle(cluster)
        return cluster
    }

    private func settle(_ cluster: SimulatedCluster) throws {
        try #require(
            cluster.run(until: { $0.isHealthy($0.all.count) }, within: .seconds(60)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(8))
    }

    private func members(_ cluster: SimulatedCluster, in zone: String?) -> [SimulatedMember] {
        cluster.all.filter { $0.settings.tags.zone == zone }
    }

    private func leadersZone(_ cluster: SimulatedCluster) -> String? {
        cluster.primary.flatMap { cluster[$0].settings.tags.zone }
    }

    @Test(
        arguments: ["aab", "aabb", "aabbcc", "aaabb"],
        [(SynchronousSettings.Mode.on, 1), (.on, 2), (.quorum, 1), (.quorum, 2)])
    func `the others elect after the loss of the leader's zone`(layout: String, mode: (SynchronousSettings.Mode, Int))
        throws
    {
        let cluster = try cluster(layout, mode.0) { $0.synchronous.count = mode.1 }
        for _ in 0..<2 {
            let zone = leadersZone(cluster)
            let lost = members(cluster, in: zone)
            let names = try #require(cluster.primary.flatMap { cluster[$0].postgres.standbyNames })
            #expect(lost.count { names.names.contains($0.name) } < names.number)
            for member in lost { cluster.killHost(member) }
            #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(15)) != nil, "\(cluster.story())")
            for member in lost { cluster.startHost(member) }
            try settle(cluster)
        }
        #expect(cluster.violations.isEmpty)
    }

    @Test(arguments: [false, true]) func `without another zone, commits go on with a warning, or wait`(isStrict: Bool)
        throws
    {
        let cluster = try cluster("aabb") { ($0.synchronous.isZoneStrict, $0.synchronous.isStrict) = (isStrict, true) }
        let leader = try #require(cluster.primary)
        let near = members(cluster, in: leadersZone(cluster)).map(\.name)
        let far = cluster.all.filter { !near.contains($0.name) }
        for member in far { cluster.killHost(member) }
        cluster.run(for: .seconds(15))
        #expect(cluster[leader].postgres.standbyNames.names.contains(where: near.contains) == !isStrict)
        #expect(cluster.said(leader, "zone.alone") == !isStrict)
        for member in far { cluster.startHost(member) }
        try settle(cluster)
        #expect(cluster.storeCopy.sync?.value.standbys == far.map(\.name))
        #expect(cluster.violations.isEmpty)
    }

    /// The leader is in zone a. In the table, the standbys are in the order of their rank, and a capital is tagged `nofailover`.
    @Test(arguments: [
        (ZoneChoice.spread, "aabc", 2, [0, 2], [0, 2, 3]), (.any, "aabc", 2, [0, 1], [0, 1, 2, 3]),
        (.balanced, "abbc", 2, [1, 3], [0, 1, 2, 3]), (.balanced, "abb", 2, [0, 1], [0, 1, 2]),
        (.preferRemote, "aabc", 2, [2, 3], [2, 3]), (.preferRemote, "aab", 2, [0, 2], [0, 2]),
        (.preferRemote, "aB", 1, [0], [0]),
        (.remoteOnly, "aab", 2, [2], [2]), (.remoteOnly, "aa", 1, [], []), (.preferLocal, "bca", 1, [2], [2]),
        (.preferLocal, "bca", 2, [0, 2], [0, 2]), (.localOnly, "bca", 2, [2], [2]), (.localOnly, "bc", 1, [], []),
    ])
    func `synchronous_cross_site chooses the standbys`(
        zones: ZoneChoice, layout: String, count: Int, on: [Int], quorum: [Int]
    ) {
        let standbys = layout.enumerated().map { index, zone in
            SynchronousPlan.Standby(
                "\(index)", priority: Int64(9 - index), isNoFailover: zone.isUppercase,
                otherZone: zone == "a" ? nil : zone.lowercased())
        }
        for (mode, expected) in [(SynchronousSettings.Mode.on, on), (.quorum, quorum)] {
            var plan = SynchronousPlan(
                me: "leader", settings: SynchronousSettings(mode: mode, count: count), standbys: standbys,
                written: .noStandby,
                acknowledgement: .alone, isProven: true, caughtUp: [], sync: SyncState(leader: "leader"))
            plan.hasZone = true
            plan.settings.zones = zones
            #expect(plan.wanted.names == expected.map(String.init), "\(mode)")
            plan.settings.isStrict = true
            #expect(plan.wanted.isBlocking == expected.isEmpty, "\(mode)")
        }
    }

    @Test(arguments: [SynchronousSettings.Mode.on, .quorum])
    func `with local_only, a switchover may leave the zone`(mode: SynchronousSettings.Mode) throws {
        let cluster = try cluster("aabb", mode) { $0.synchronous.zones = .localOnly }
        let leader = try #require(cluster.primary)
        let far = cluster.all.filter { $0.settings.tags.zone != leadersZone(cluster) }.map(\.name)
        cluster.ask(leader, .switchover(leader: leader, candidate: far[0], scheduledAt: nil))
        #expect(cluster.run(until: { $0.primary == far[0] }, within: .seconds(2)) != nil, "\(cluster.story())")
        try settle(cluster)
        #expect(cluster.storeCopy.sync?.value.standbys == [far[1]])
        #expect(cluster.violations.isEmpty)
    }

    @Test(arguments: [SynchronousSettings.Mode.on, .quorum])
    func `a switchover may stay in the zone`(mode: SynchronousSettings.Mode) throws {
        let cluster = try cluster("aabb", mode)
        let leader = try #require(cluster.primary)
        let near = try #require(members(cluster, in: leadersZone(cluster)).first { $0.name != leader }).name
        cluster.ask(leader, .switchover(leader: leader, candidate: near, scheduledAt: nil))
        #expect(cluster.run(until: { $0.primary == near }, within: .seconds(2)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    @Test(arguments: [SynchronousSettings.Mode.off, .on, .quorum])
    func `the leader returns to the preferred zone once that has been healthy for a while`(
        mode: SynchronousSettings.Mode
    ) throws {
        let cluster = try cluster("abc", mode) { $0.preferredZone = PreferredZone("c", after: .seconds(30)) }
        cluster.run(for: .seconds(40))
        #expect(cluster.primary == "pg3", "\(cluster.story())")
        // It comes and goes.
        for _ in 0..<3 {
            cluster.killHost(cluster["pg3"])
            cluster.run(for: .seconds(10))
            cluster.startHost(cluster["pg3"])
            cluster.run(for: .seconds(20))
            #expect(cluster.primary != nil && cluster.primary != "pg3", "\(cluster.story())")
        }
        #expect(cluster.run(until: { $0.primary == "pg3" }, within: .seconds(20)) != nil, "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    /// An idle cluster whose leader is in zone a, and whose members in zone b have the higher priority.
    private func ledFromZoneA() throws -> (SimulatedCluster, leader: String) {
        let cluster = try cluster("aabb", .off) { if $0.tags.zone == "b" { $0.tags.values["failover_priority"] = 5 } }
        if let leader = cluster.primary, leadersZone(cluster) != "a" {
            cluster.ask(leader, .switchoverToZone(leader: leader, zone: "a", scheduledAt: nil))
            cluster.run(for: .seconds(5))
            try settle(cluster)
        }
        try #require(cluster.storeCopy.status?.value.leaderZone == "a", "\(cluster.story())")
        return (cluster, try #require(cluster.primary))
    }

    @Test(arguments: [false, true])
    func `a change of leader stays in the zone, whatever the priorities`(isPlanned: Bool) throws {
        let (cluster, old) = try ledFromZoneA()
        if isPlanned {
            cluster.ask(old, .switchover(leader: old, candidate: nil, scheduledAt: nil))
        } else {
            cluster.killHost(cluster[old])
        }
        #expect(cluster.run(until: { $0.primary ?? old != old }, within: .seconds(6)) != nil, "\(cluster.story())")
        #expect(leadersZone(cluster) == "a", "\(cluster.story())")
        #expect(cluster.violations.isEmpty)
    }

    /// pg3 in zone b has the higher priority, and pg2 is in the last leader's zone a.
    @Test(arguments: [
        ("nothing", "pg2"), ("preferred_zone", "pg3"), ("a member without a site", "pg3"), ("more WAL", "pg3"),
        ("a switchover to the site", "pg3"), ("no current_site", "pg3"),
    ])
    func `two members agree on which of them goes first`(difference: String, winner: String) throws {
        let (cluster, _) = try ledFromZoneA()
        let position = try #require(cluster["pg2"].machine?.world.position)
        func wal(_ name: String) -> LSN { LSN(position.bytes + (difference == "more WAL" && name == "pg3" ? 8 : 0)) }
        for (name, other) in [("pg2", "pg3"), ("pg3", "pg2")] {
            var world = try #require(cluster[name].machine?.world)
            var peer = PeerStatus(name: other + "'", askedAt: world.now, state: .running)
            var sample = PostgresSample(
                takenAt: world.now, isInRecovery: true, serverVersion: 180_001,
                timeline: try #require(world.sample).timeline)
            (sample.receiveLSN, sample.replayLSN) = (wal(name), wal(name))
            (peer.tags, peer.isInRecovery) = (cluster[other].settings.tags, true)
            (peer.timeline, peer.position) = (sample.timeline, wal(other))
            switch difference {
            case "preferred_zone": world.settings.preferredZone = PreferredZone("b", after: .zero)
            case "a member without a site": world.changeView { $0.members[0].knowsSite = false }
            case "no current_site": world.changeView { $0.status?.leaderZone = nil }
            case "a switchover to the site":
                world.changeView {
                    $0.failover = FailoverRequest.read(Array(#"{"leader":"pg1","site":"b"}"#.utf8)).request
                }
            default: break
            }
            #expect((ElectionRules.better(among: [peer], world, sample) == nil) == (name == winner), "\(name)")
        }
    }

    @Test(arguments: [SynchronousSettings.Mode.off, .on, .quorum], [false, true])
    func `a switchover to a site promotes a member there`(mode: SynchronousSettings.Mode, isScheduled: Bool) throws {
        let cluster = try cluster("aabb", mode)
        let leader = try #require(cluster.primary)
        let zone = leadersZone(cluster) == "a" ? "b" : "a"
        let asked = try #require(cluster.all.first { $0.name != leader }).name
        let at = isScheduled ? cluster.wall + .seconds(2) : nil
        let id = cluster.ask(asked, .switchoverToZone(leader: leader, zone: zone, scheduledAt: at))
        cluster.run(for: .seconds(5))
        #expect(leadersZone(cluster) == zone && cluster.answer(id)?.isSuccess == true, "\(cluster.story())")
        #expect(cluster.storeCopy.status?.value.leaderZone == zone)
        #expect(cluster.violations.isEmpty)
    }

    @Test func `a switchover to a site without a fit standby is refused`() throws {
        let cluster = try cluster("abc", .on)
        let leader = try #require(cluster.primary)
        let sync = try #require(cluster.storeCopy.sync?.value)
        let asynchronous = try #require(cluster.all.first { !sync.admits($0.name) }?.settings.tags.zone)
        for (zone, why) in [("x", "no standby is in site x"), (asynchronous, "it is not a synchronous standby")] {
            let id = cluster.ask(leader, .switchoverToZone(leader: leader, zone: zone, scheduledAt: nil))
            cluster.run(for: .seconds(3))
            #expect(cluster.answer(id)?.text.hasSuffix(why) == true, "\(cluster.story())")
            #expect(cluster.primary == leader)
        }
    }

    @Test(arguments: [
        ("b", [3, 4], "pg4"), ("a", [4], "pg1"), ("a", [2, 4], "pg2"), ("c", [4], "pg4"), ("b", [], "pg1"),
    ])
    func `a base backup comes from the own zone`(zone: String, offering: [Int], source: String) throws {
        var world = try #require(try cluster("aabb", .off)["pg3"].machine?.world)
        world.settings.tags.values["zone"] = .string(zone)
        world.changeView { view in
            view.leader?.name = "pg1"
            view.members.sort { $0.name < $1.name }
            view.members[0].role = .primary
            for number in offering { view.members[number - 1].tags.values["clonefrom"] = true }
        }
        #expect(BootstrapRules.cloneSource(world)?.name == source)
    }

    @Test(arguments: [
        (
            ["pg2", "pg3"], 1,
            "The loss of zone a (pg1, pg2) could lose commits: no member would lead without an operator"
        ),
        (["pg3"], 0, "The loss of zone a (pg1, pg2) would lose no commits: pg3 would lead"),
    ])
    func `the cost of a zone follows from sync`(standbys: [String], quorum: Int, text: String) throws {
        let cluster = try cluster("aab") { $0.preferredZone = PreferredZone("a", after: .seconds(1)) }
        var view = try #require(cluster["pg3"].machine?.world.view)
        view.leader?.name = "pg1"
        view.sync = SyncState(leader: "pg1", quorum: quorum, standbys: standbys)
        #expect(
            ZoneLoss.all(in: view).map(\.text) == [
                text, "The loss of zone b (pg3) would lose no commits: pg1 would lead",
            ])
    }
}
