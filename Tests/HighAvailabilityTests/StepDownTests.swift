import ClusterModel
import Testing

@testable import HighAvailability
@testable import Simulation

/// The differences between the causes of a step-down. The schedules "step-down" run each cause in a cluster.
struct StepDownTests {
    /// What is wrong beside the leader, in quorum mode with two standbys.
    enum Situation: CaseIterable {
        case nothing, voterLost, voterStopped, voterStalled, bothLost, storeLost, paused
    }

    private static let stall = Stall(reason: "it hangs", since: .distantPast, lasted: .seconds(20))

    private static func quorumCluster(_ count: Int = 3) throws -> (SimulatedCluster, leader: String, others: [String]) {
        try calmCluster(count) { settings, _ in
            settings.primaryStartTimeout = .seconds(15)
            settings.synchronous = SynchronousSettings(mode: .quorum, isStrict: false, count: 1)
            settings.bootstrapConfiguration?["synchronous_mode"] = "quorum"
        }
    }

    /// The leader's world, with a fresh answer of each standby.
    private static func world(_ cluster: SimulatedCluster, _ change: (inout PeerStatus) -> Void = { _ in }) throws
        -> World
    {
        var world = try #require(cluster.leader.flatMap { cluster[$0].machine?.world })
        for var peer in world.peers.all {
            peer.askedAt = world.now
            peer.isUnasked = false
            change(&peer)
            world.peers.heard(peer)
        }
        return world
    }

    private static func world(_ cluster: SimulatedCluster, in situation: Situation, voter: String) throws -> World {
        var world = try world(cluster) { peer in
            if peer.name == voter, situation == .voterStopped { peer.state = .stopped }
            if peer.name == voter, situation == .voterStalled { peer.isStalled = true }
        }
        switch situation {
        case .voterLost: _ = world.peers.missed(voter, at: world.now)
        case .bothLost: for member in world.otherMembers { _ = world.peers.missed(member.name, at: world.now) }
        case .storeLost: world.changeView { $0.leader = nil }
        case .paused: world.changeView { $0.configuration?["pause"] = true }
        case .nothing, .voterStopped, .voterStalled: break
        }
        return world
    }

    private static let ofFailedWork: Set<Situation> = [.nothing, .voterStopped, .voterStalled, .storeLost]
    private static let stepsDownIn: [(StepDown.Cause, Set<Situation>)] = [
        (.stall(stall), [.nothing]), (.slowRecovery, [.nothing]), (.slowRestart, [.nothing]),
        (.crashLoop, ofFailedWork), (.standstill, ofFailedWork), (.recoveryCommand, ofFailedWork),
        (.diskFull, ofFailedWork), (.noPrimary, ofFailedWork),
        (.healthCheck(stall), [.nothing, .voterLost, .voterStopped, .voterStalled]),
        (.poorHost, ofFailedWork.union([.voterLost])), (.noStandbyLeader, ofFailedWork.union([.voterLost])),
        (.blockedCommits(since: .distantPast), [.bothLost]),
    ]

    @Test(arguments: Situation.allCases) func `each cause has its own terms`(situation: Situation) throws {
        let (cluster, _, others) = try Self.quorumCluster()
        let world = try Self.world(cluster, in: situation, voter: others[1])
        for (cause, situations) in Self.stepsDownIn {
            let answer = StepDown(cause).answer(world)
            #expect((answer == .stepDown(for: others[0])) == situations.contains(situation), "\(cause): \(answer)")
        }
    }

    @Test func `the successor is the member that would win`() throws {
        let (cluster, _, others) = try Self.quorumCluster()
        let ahead = try Self.world(cluster) { if $0.name == others[1] { $0.position = LSN(1 << 40) } }
        #expect(StepDown(.slowRecovery).answer(ahead) == .stepDown(for: others[1]))
        let preferred = try Self.world(cluster) { if $0.name == others[1] { $0.tags.values["failover_priority"] = 2 } }
        #expect(StepDown(.slowRecovery).answer(preferred) == .stepDown(for: others[1]))
    }

    @Test func `the leader's last write of sync counts until a view has followed it`() throws {
        let (cluster, leader, others) = try Self.quorumCluster()
        var world = try Self.world(cluster)
        world.synchrony.elects(SyncState(leader: leader))
        #expect(StepDown(.crashLoop).answer(world) == .stepDown(for: others[0]))
        world.upkeep.changed(at: world.now + .milliseconds(1))
        #expect(StepDown(.crashLoop).answer(world) == .stay(because: "no other member can be promoted"))
    }

    @Test func `a leader that reaches nobody counts the voters in the store`() throws {
        let (cluster, _, others) = try Self.quorumCluster(4)
        var world = try Self.world(cluster, in: .bothLost, voter: others[2])
        let stepDown = StepDown(.blockedCommits(since: .distantPast))
        #expect(stepDown.answer(world) == .stepDown(for: others[0]))
        world.changeView { $0.members.removeAll { $0.name == others[2] } }
        #expect(
            stepDown.answer(world)
                == .stay(because: "too few synchronous standbys could vote in an election (missing: \(others[2]))"))
    }

    @Test func `a leader that stays says why, once`() throws {
        let (cluster, leader, others) = try Self.quorumCluster()
        cluster[leader].postgres.replayTakes = .seconds(60)
        cluster.crashPostgres(cluster[leader])
        cluster.killHost(cluster[others[1]])
        #expect(cluster.run(until: { $0.primary == leader }, within: .seconds(70)) != nil, "\(cluster.story())")
        #expect(
            cluster.decisions(leader, "primary.stays").map(\.text) == [
                "staying the leader although the crash recovery has exceeded primary_start_timeout: "
                    + "too few synchronous standbys could vote in an election (missing: \(others[1]))"
            ])
        #expect(cluster.store.terms.count == 1 && cluster.violations.isEmpty, "\(cluster.story())")
    }

    @Test(arguments: [Sickness.recoveryHangs, .serverFrozen])
    func `an asynchronous leader keeps what it promises about a stall`(sickness: Sickness) throws {
        let (cluster, leader, others) = try calmCluster(2) { settings, _ in settings.primaryStartTimeout = .seconds(45)
        }
        cluster[others[0]].postgres.isReplicationHeld = true
        cluster.clientsWrite(4096)
        cluster.sicken(cluster[leader], sickness)
        cluster.run(for: .seconds(40))
        let promise = try #require(cluster.decisions(leader, "stall.stays").first, "\(cluster.story())").text
        #expect(cluster.leader == leader)
        cluster.run(for: .seconds(200))
        #expect(promise.contains("primary_start_timeout") == (sickness == .recoveryHangs), "\(promise)")
        #expect((cluster.leader != leader) == (sickness == .recoveryHangs), "\(cluster.story())")
    }
}
