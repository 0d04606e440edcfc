import ClusterModel
import HighAvailability
import SimulatedCampaigns
import Simulation
import Testing

/// The requests of an in-place restore, and what is left after it. The simulator's schedules cover the faults.
struct RestoreStories {
    @discardableResult
    private func ask(_ cluster: SimulatedCluster, _ name: String, _ request: RestoreRequest) throws -> OperatorAnswer {
        let id = cluster.ask(name, .restore(request))
        cluster.run(until: { $0.answer(id) != nil }, within: .seconds(30))
        return try #require(cluster.answer(id), "\(cluster.story())")
    }

    private func reserve(_ cluster: SimulatedCluster, on name: String, id: String = "r1", above: UInt32 = 1) throws
        -> RestoreRecord
    {
        let answer = try ask(cluster, name, .reserve(id, member: name, above: Timeline(above), target: nil))
        return try #require(RestoreRecord(json: answer.document), "\(answer.text)")
    }

    private func wait(_ cluster: SimulatedCluster, for state: RestoreRecord.State) throws -> RestoreRecord {
        cluster.run(until: { $0.store.promotions?.value.restore?.state == state }, within: .seconds(30))
        let restore = try #require(cluster.store.promotions?.value.restore)
        try #require(restore.state == state && cluster.violations.isEmpty, "\(cluster.story())")
        return restore
    }

    private func restore(_ cluster: SimulatedCluster, on name: String) throws {
        cluster.write()
        cluster.restoreInPlace(cluster.recovered(on: cluster[name], back: 50_000), on: cluster[name])
        _ = try wait(cluster, for: .done)
    }

    @Test(arguments: [(true, 1, 2), (false, 1, 3), (true, 7, 8), (false, 7, 9)] as [(Bool, UInt32, UInt32)])
    func `the reserved timeline leaves a number for the switchover`(onLeader: Bool, above: UInt32, reserved: UInt32)
        throws
    {
        let (cluster, leader, others) = try calmCluster()
        let first = try reserve(cluster, on: onLeader ? leader : others[0], above: above)
        #expect(first.timeline == Timeline(reserved))
        #expect(try reserve(cluster, on: first.member, above: reserved) == first)
    }

    @Test func `an agent that restarts after the commit point starts the restored timeline itself`() throws {
        let (cluster, leader, _) = try calmCluster()
        cluster.write()
        cluster.restoreInPlace(cluster.recovered(on: cluster[leader], back: 50_000), on: cluster[leader])
        let restore = try wait(cluster, for: .committed)
        cluster.restartAgent(cluster[leader])
        try #require(cluster.run(until: { $0.isHealthy(3) }, within: .seconds(120)) != nil, "\(cluster.story())")
        #expect(cluster[leader].postgres.branch.timeline == restore.timeline, "\(cluster.story())")
    }

    @Test func `requests that do not fit the record are refused`() throws {
        let (cluster, leader, others) = try calmCluster()
        #expect(try ask(cluster, leader, .cutOver("r1")).code == .notFound)
        #expect(
            try ask(cluster, leader, .reserve("r1", member: leader, above: Timeline(5000), target: nil)).code
                == .badRequest)
        _ = try reserve(cluster, on: others[0])
        #expect(
            try ask(cluster, leader, .reserve("r2", member: leader, above: Timeline(1), target: nil)).code == .conflict)
        #expect(try ask(cluster, leader, .cutOver("r1")).code == .conditionsNotMet)
        #expect(try ask(cluster, others[1], .cancel("r1")).code == .done)
        #expect(try ask(cluster, others[1], .cancel("r1")).code == .done)
        #expect(try ask(cluster, others[0], .cutOver("r1")).code == .conflict)
        #expect(try reserve(cluster, on: leader, id: "r2").timeline == Timeline(4))
    }

    @Test(arguments: [true, false])
    func `a pause and the tag nofailover prevent a reservation`(isPaused: Bool) throws {
        let (cluster, leader, _) = try calmCluster { settings, name in
            if name == "pg3" { settings.tags = Tags(["nofailover": true]) }
        }
        if isPaused { cluster.ask(leader, .patchConfiguration(["pause": true])) }
        cluster.run(for: .seconds(2))
        let name = isPaused ? leader : "pg3"
        let answer = try ask(cluster, name, .reserve("r1", member: name, above: Timeline(1), target: nil))
        #expect(
            answer.code == .conditionsNotMet && answer.text.contains(isPaused ? "paused" : "cannot become the leader"))
    }

    @Test func `a cut-over without sealed data changes nothing, and can be requested again`() throws {
        let (cluster, leader, others) = try calmCluster()
        let (node, reserved) = (cluster[others[0]], try reserve(cluster, on: others[0]))
        try ask(cluster, node.name, .cutOver("r1"))
        #expect(try wait(cluster, for: .abandoned).reason?.contains("no data is sealed") == true)
        #expect(cluster.leader == leader)
        #expect(
            ClusterDocument.make(view: cluster.store.view(at: .distantPast))["x_matriarch"]?["restore"]?["state"]
                == "abandoned")

        cluster.seal(cluster.recovered(on: node, back: 0), on: node, for: reserved)
        try ask(cluster, node.name, .cutOver("r1"))
        _ = try wait(cluster, for: .done)
        #expect(cluster.primary == node.name && node.postgres.branch.timeline == reserved.timeline)
        #expect(try ask(cluster, node.name, .cutOver("r1")).code == .done)
        #expect(try ask(cluster, node.name, .cancel("r1")).code == .conflict)
    }

    @Test func `scripts hear of a stop and a start, and the logical slots get warnings`() throws {
        let (cluster, leader, _) = try calmCluster()
        cluster.connectLogicalClient()
        cluster.run(for: .seconds(15))
        cluster[leader].callbacks = []
        try restore(cluster, on: leader)
        cluster.run(for: .seconds(15))
        #expect(
            cluster[leader].callbacks.filter { !$0.hasPrefix("on_reload") } == ["on_stop primary", "on_start primary"])
        let warning = try #require(cluster.store.status?.value.slotWarnings.first, "\(cluster.story())")
        #expect(warning.slot == "subscriber" && warning.kind == .mayBeAhead && warning.isAfterRestore)
        #expect(cluster.decisions(leader, "logical.mayBeAhead").first?.text.contains("in-place restore") == true)
    }

    @Test func `the record survives a migration and an emptied store`() throws {
        let (cluster, _, others) = try calmCluster()
        try restore(cluster, on: others[0])
        cluster.run(for: .seconds(30))
        let record = cluster.store.promotions?.value.restoreInForce
        cluster.migrate(to: .etcd)
        cluster.run(for: .seconds(60))
        #expect(cluster.ruling == 1 && cluster.store.promotions?.value.restoreInForce == record)
        cluster.emptyStore()
        cluster.run(for: .seconds(200))
        #expect(cluster.store.promotions?.value.restoreInForce == record)
        #expect(cluster.isHealthy(3) && cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test func `a member that missed the restore waits for a primary, however late it returns`() throws {
        let (cluster, leader, others) = try calmCluster(2)
        let late = cluster[others[0]]
        cluster.killHost(late)
        try restore(cluster, on: leader)
        cluster.killHost(cluster[leader])
        cluster.startHost(late)
        cluster.run(for: .seconds(120))
        #expect(cluster.leader == nil && late.postgres.run == nil && cluster.said(late.name, "restore.waitPrimary"))
        cluster.startHost(cluster[leader])
        #expect(cluster.run(until: { $0.isHealthy(2) }) != nil && cluster.violations.isEmpty, "\(cluster.story())")
    }
}
