import ClusterModel
import Testing

@testable import HighAvailability
@testable import Simulation

/// The record of a leader whose guard is suspended.
struct UnfencedStories {
    private func pause(_ cluster: SimulatedCluster, _ isOn: Bool) {
        cluster.store.setConfiguration("pause", .bool(isOn))
        cluster.signalAll()
        cluster.run(for: .seconds(2))
    }

    @Test func `the guard is suspended only while the store has the record`() throws {
        let (cluster, leader, _) = try calmCluster()
        cluster.fault = { node, effect in
            if node.name == leader, case .store(_, .commit) = effect { .notSent } else { nil }
        }
        pause(cluster, true)
        #expect(cluster[leader].guardian.posture == .primary)
        cluster.fault = nil
        cluster.run(for: .seconds(2))
        #expect(cluster[leader].guardian.posture == .paused)
        #expect(cluster.storeCopy.status?.value.unfenced?.name == leader)
        pause(cluster, false)
        #expect(cluster[leader].guardian.posture == .primary)
        #expect(cluster.storeCopy.status?.value.unfenced == nil)
    }

    @Test(arguments: [true, false])
    func `agents that have all restarted wait for the old primary, and lead once it is gone`(isRecorded: Bool) throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(5))
        pause(cluster, true)
        cluster.killAgent(cluster[leader])
        // An older release writes no record. The members that remember the leader do.
        if !isRecorded { cluster.store.status?.value.unfenced = nil }
        cluster.run(for: .seconds(10))
        for name in others { cluster.restartAgent(cluster[name]) }
        cluster.run(for: .seconds(2))
        pause(cluster, false)
        cluster.run(for: .seconds(30))
        #expect(cluster.leader == nil, "\(cluster.story())")
        cluster.killHost(cluster[leader])
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
        cluster.run(for: .seconds(2))
        #expect(cluster.storeCopy.status?.value.unfenced == nil)
    }

    /// - Parameter isKnown: otherwise the standby has a new name too, so that it looks like the old primary after a rename.
    @Test(arguments: [true, false])
    func `a standby at the REST address of the old primary does not speak for it`(isKnown: Bool) throws {
        let (cluster, leader, others) = try calmCluster(ttl: .seconds(5))
        pause(cluster, true)
        cluster.killAgent(cluster[leader])
        let standby = cluster[others[0]]
        cluster.killAgent(standby)
        cluster.run(for: .seconds(10))
        swap(&standby.apiURL, &cluster[leader].apiURL)
        if !isKnown {
            standby.name = "new"
            cluster.members[standby.name] = standby
        }
        cluster.start(standby, resume: false)
        cluster.run(for: .seconds(2))
        pause(cluster, false)
        cluster.run(for: .seconds(30))
        #expect(cluster.leader == nil, "\(cluster.story())")
        cluster.killHost(cluster[leader])
        #expect(cluster.run(until: { $0.primary != nil }, within: .seconds(20)) != nil, "\(cluster.story())")
    }

    enum Server { case unasked, silent, refusing, primary, standby }

    /// - Parameter isRenamed: this member seems to be the old primary under a new name. Otherwise it is a known member, and
    ///   has got the address of the old primary's PostgreSQL.
    @Test(arguments: [
        (true, Server.unasked, true), (true, .refusing, true), (true, .primary, true), (true, .silent, false),
        (true, .standby, false), (false, .unasked, true), (false, .refusing, true), (false, .primary, true),
        (false, .silent, true), (false, .standby, false),
    ])
    func `a member at an address of the old primary is believed only if the server agrees`(
        isRenamed: Bool, server: Server, waits: Bool
    ) throws {
        let (cluster, _, others) = try calmCluster()
        var machine = try #require(cluster[others[0]].machine)
        let (own, sample) = (machine.world.identity, try #require(machine.world.sample))
        machine.world.changeView { $0.leader = nil }
        let old = UnfencedLeader(
            name: "old", connURL: isRenamed ? "postgres://old/postgres" : own.connURL,
            apiURL: isRenamed ? own.apiURL : "http://old:8008/patroni")
        machine.world.memory.noteUnfenced(UnfencedHolder(old, at: machine.world.now))
        let facts = UpstreamFacts(
            systemIdentifier: try #require(sample.systemIdentifier), timeline: sample.timeline,
            position: sample.position, isInRecovery: server == .standby)
        machine.world.server.receiving.check.begin(try #require(machine.world.unfencedServer))
        machine.world.server.receiving.check.ask(EffectID(0), at: sample)
        switch server {
        case .unasked: break
        case .silent: machine.upstreamExamined(EffectID(0), .silent("connection refused"))
        case .refusing: machine.upstreamExamined(EffectID(0), .refuses("no pg_hba.conf entry"))
        case .primary, .standby: machine.upstreamExamined(EffectID(0), .facts(facts))
        }
        #expect(machine.world.awaitedUnfencedHolder == (waits ? "old" : nil))
    }

    @Test(arguments: [(true, false, true), (true, true, false), (false, false, false)])
    func `an agent that knows no leader waits while its upstream answers as a primary`(
        answers: Bool, isInRecovery: Bool, waits: Bool
    ) throws {
        let (cluster, _, others) = try calmCluster()
        var machine = try #require(cluster[others[0]].machine)
        machine.world.memory = ClusterMemory()
        machine.world.changeView { $0.leader = nil }
        var sample = try #require(machine.world.sample)
        sample.upstream = .init(host: "::1", port: 5433)
        machine.noteUnknownUpstream(sample)
        #expect(machine.world.awaitedUnfencedHolder == "[::1]:5433")
        let facts = UpstreamFacts(
            systemIdentifier: try #require(sample.systemIdentifier), timeline: sample.timeline,
            position: sample.position, isInRecovery: isInRecovery)
        let server = try #require(machine.world.unfencedServer)
        machine.world.server.receiving.check.begin(server)
        machine.world.server.receiving.check.ask(EffectID(0), at: sample)
        machine.upstreamExamined(EffectID(0), answers ? .facts(facts) : .silent("connection refused"))
        #expect((machine.world.awaitedUnfencedHolder != nil) == waits)
    }
}
