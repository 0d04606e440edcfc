import ClusterModel
import Simulation
import Testing

@testable import HighAvailability

/// A leader that may have been replaced stops serving. `ttl` is 30 s.
struct IsolationStories {
    private struct Scene {
        let cluster: SimulatedCluster
        let leader: SimulatedMember
        let standbys: [SimulatedMember]

        init(takeoverAfter: Duration? = .seconds(2), hasFailsafe: Bool = false, hasHooks: Bool = false) throws {
            let (cluster, leader, others) = try calmCluster(3) { settings, _ in
                settings.takeoverAfter = takeoverAfter
                if hasHooks { settings.hookTimeout = .seconds(60) }
                settings.synchronous = SynchronousSettings(mode: .quorum, isStrict: false, count: 1)
                settings.bootstrapConfiguration?["synchronous_mode"] = "quorum"
                settings.bootstrapConfiguration?["failsafe_mode"] = .bool(hasFailsafe)
            }
            cluster.silenceTakes = .seconds(8)
            cluster.run(for: .seconds(35))
            cluster.clientsWrite()
            self.cluster = cluster
            self.leader = cluster[leader]
            standbys = others.map { cluster[$0] }
        }

        func loseStore() { for node in [leader] + standbys { cluster.cutStore(node) } }
        func regainStore() { cluster.joinStore(leader) }
        func regainStandbys() { cluster.join(leader) }
        func loseStandbys() { cluster.cut(leader, from: standbys, oneWay: false) }

        func serves(_ isSo: Bool, within limit: Duration) -> Bool {
            cluster.run(until: { _ in leader.postgres.isWritable == isSo }, within: limit) != nil
        }
    }

    @Test(arguments: [1, 2, 8]) func `it stops after the standbys' delay, and within 3 s more`(delay: Int) throws {
        let scene = try Scene(takeoverAfter: .seconds(delay))
        scene.cluster.cutStore(scene.leader)
        scene.loseStandbys()
        #expect(!scene.serves(false, within: .seconds(delay)), "\(scene.cluster.story())")
        #expect(scene.serves(false, within: .seconds(3)), "\(scene.cluster.story())")
        #expect(scene.leader.machine?.world.callbacks.saysPrimary == false)
        scene.cluster.run(for: .seconds(3))
        scene.regainStore()
        scene.regainStandbys()
        #expect(!scene.serves(true, within: .seconds(40)), "\(scene.cluster.story())")
        #expect(scene.cluster.isHealthy(3) && scene.cluster.violations.isEmpty, "\(scene.cluster.story())")
    }

    @Test(arguments: [(2, 1), (3, 1), (4, 1), (8, 1), (12, 1), (12, 3), (12, 4)])
    func `both sides wait for the whole delay, however frequent the heartbeats are`(delay: Int, beat: Int) throws {
        let scene = try Scene(takeoverAfter: .seconds(delay))
        let cluster = scene.cluster
        cluster.silenceTakes = .seconds(beat * 3)
        cluster.cutStore(scene.leader)
        scene.loseStandbys()
        cluster.run(for: .seconds(delay) - .milliseconds(10))
        #expect(cluster.store.sync?.value.ended == nil && scene.leader.postgres.isWritable, "\(cluster.story())")
        let promoted = cluster.run(
            until: { _ in scene.standbys.contains { $0.postgres.run?.isPrimary == true } }, within: .seconds(7))
        #expect(promoted != nil && !scene.leader.servesNewClients, "\(cluster.story())")
        #expect(cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: [true, false])
    func `it serves again in the same term if the store or the grants show that nobody has taken over`(byGrants: Bool)
        throws
    {
        let scene = try Scene(hasFailsafe: byGrants)
        let term = scene.leader.machine?.world.term?.fence
        scene.loseStore()
        scene.loseStandbys()
        #expect(scene.serves(false, within: .seconds(5)), "\(scene.cluster.story())")
        #expect(!scene.serves(true, within: .seconds(6)))
        if byGrants { scene.regainStandbys() } else { scene.regainStore() }
        #expect(scene.serves(true, within: .seconds(8)), "\(scene.cluster.story())")
        scene.cluster.run(for: .seconds(2))
        #expect(scene.leader.machine?.world.term?.fence == term)
        #expect(scene.leader.machine?.world.callbacks.saysPrimary == true)
        #expect(scene.cluster.violations.isEmpty, "\(scene.cluster.story())")
    }

    @Test func `a switchover that waits for its hooks does not delay it`() throws {
        let scene = try Scene(hasHooks: true)
        scene.leader.hooksTake = .seconds(50)
        scene.cluster.deliver(scene.leader, .stopAsked)
        scene.cluster.run(for: .seconds(2))
        try #require(scene.leader.machine?.world.handover?.phase.name == .asking, "\(scene.cluster.story())")
        scene.loseStore()
        scene.loseStandbys()
        #expect(scene.serves(false, within: .seconds(5)), "\(scene.cluster.story())")
    }

    @Test(arguments: [true, false])
    func `it stops although its view still has the keys of agents that were starting`(isOwnKey: Bool) throws {
        let scene = try Scene()
        scene.cluster.cutStore(scene.leader)
        scene.loseStandbys()
        let name = scene.leader.name
        scene.leader.machine?.world.changeView { view in
            for index in view.members.indices where (view.members[index].name == name) == isOwnKey {
                view.members[index].state = .unknown
                view.members[index].guardCoverage = .unfenced
            }
        }
        #expect(scene.serves(false, within: .seconds(5)), "\(scene.cluster.story())")
    }

    @Test func `it stops although it has not read its own write that made the standbys synchronous`() throws {
        let scene = try Scene()
        let sync = try #require(scene.cluster.store.sync?.value)
        scene.cluster.cutStore(scene.leader)
        scene.loseStandbys()
        scene.leader.machine?.world.synchrony.elects(sync)
        scene.leader.machine?.world.changeView { $0.sync.standbys = [] }
        #expect(scene.serves(false, within: .seconds(5)), "\(scene.cluster.story())")
    }

    @Test func `an answer does not replace the heartbeats of a connection that has ended`() {
        var peers = PeerTable()
        var status = PeerStatus(name: "pg2", askedAt: .distantPast, state: .running)
        peers.noteDisconnected("pg2", at: .distantPast)
        peers.heard(status)
        #expect(peers.unheard == ["pg2"])
        status.isUnasked = true
        peers.heard(status)
        #expect(peers.unheard.isEmpty)
    }

    enum Harmless: CaseIterable {
        case storeAlone, standbysAlone, storeAndOneStandby, storeAndAgents, withoutTakeovers, afterGrants
    }

    @Test(arguments: Harmless.allCases) func `it keeps serving while it cannot have been replaced`(loss: Harmless)
        throws
    {
        let scene = try Scene(
            takeoverAfter: loss == .withoutTakeovers ? nil : .seconds(2), hasFailsafe: loss == .afterGrants)
        if loss != .standbysAlone { scene.loseStore() }
        switch loss {
        case .storeAlone: break
        case .standbysAlone, .withoutTakeovers: scene.loseStandbys()
        case .storeAndOneStandby: scene.cluster.killHost(scene.standbys[0])
        case .storeAndAgents: for node in scene.standbys { scene.cluster.freeze(node) }
        case .afterGrants:
            scene.cluster.run(for: .seconds(15))
            scene.loseStandbys()
        }
        #expect(!scene.serves(false, within: .seconds(12)), "\(scene.cluster.story())")
    }
}
