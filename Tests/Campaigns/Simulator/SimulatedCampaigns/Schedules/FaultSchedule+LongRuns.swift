import ClusterModel
import HighAvailability
import Simulation

/// Episodes of a cluster's life with one checkpoint in each loop. The bounds must hold all the time.
private struct LongRun {
    enum Episode: CaseIterable {
        case delayedStandby, leaderRestartsWithoutStore, slowLink, deadMember, standbyRestartsWithoutStore
        case agentRestarts, switchover, failover
    }

    /// How many loops the agents have to move a slot.
    private static let patience = 6
    /// So an episode has more checkpoints than a collection may have elements.
    private static let rounds = 24

    private let stage: FaultSchedule.Stage
    private var cluster: SimulatedCluster { stage.cluster }
    private var loopWait: Duration { stage.old.settings.loopWait }
    private var random: SplitMix

    init(_ stage: FaultSchedule.Stage) {
        self.stage = stage
        random = SplitMix(seed: UInt64(stage.placing) ^ 0xDA15)
    }

    /// The placing chooses the first episode, and the others are random.
    mutating func run(forAtLeast duration: Duration) {
        let episodes = Episode.allCases
        cluster.hasCheckpoints = true
        cluster.keepsStory = false
        cluster.beginArchiveRecovery(segmentSize: 16 << 20, every: loopWait)
        stage.configure { settings, _ in
            settings.usesRewind = stage.placing / episodes.count % 3 != 1
            settings.slots.memberTTL = cluster.ttl
        }
        let end = cluster.now + duration
        pass(rounds: 1)
        var episode = episodes[stage.placing % episodes.count]
        while cluster.violations.isEmpty, cluster.now < end {
            play(episode)
            stage.wait("the cluster is whole after \(episode)", within: cluster.ttl * 8) { $0.isHealthy($0.all) }
            pass(rounds: 1)
            cluster.complain(unbounded: Bounds(cluster).longCollections)
            episode = random.pick(episodes) ?? episode
        }
    }

    private mutating func play(_ episode: Episode) {
        // The last member is spared unless it leads, so that one agent grows old.
        guard let leader = cluster.leadingPrimary,
            let standby = random.pick(cluster.all.dropLast().filter { $0 !== leader })
        else { return cluster.complain("there is no leader") }
        let checkpointsBehind = 35 + random.below(40)
        cluster.onLine?("EPISODE \(episode), with \(leader.name) and \(standby.name)")
        switch episode {
        case .delayedStandby:
            standby.postgres.isCutOff = true
            standby.postgres.restoreDelay = loopWait * checkpointsBehind
            pass()
            standby.postgres.isCutOff = false
            standby.postgres.restoreDelay = .zero
        case .slowLink:
            standby.postgres.streamLag = ModelCheckpoints.distance * UInt64(checkpointsBehind)
            pass()
            standby.postgres.streamLag = 0
        case .leaderRestartsWithoutStore: restartWithoutStore(leader)
        case .standbyRestartsWithoutStore: restartWithoutStore(standby)
        case .deadMember: lose(standby)
        case .failover: lose(leader)
        case .agentRestarts:
            for _ in 0..<Self.rounds {
                cluster.restartAgent(random.percent(50) ? leader : standby)
                pass(rounds: 1)
            }
        case .switchover:
            cluster.ask(leader.name, .switchover(leader: leader.name, candidate: standby.name, scheduledAt: nil))
            pass()
        }
    }

    private func restartWithoutStore(_ node: SimulatedMember) {
        cluster.stopStore()
        pass(rounds: 1)
        cluster.restartAgent(node)
        // Only long enough to exceed the bound, because the agents keep trying the store.
        pass(rounds: 3)
        if cluster.primary == nil { cluster.complain("failsafe mode has not kept the primary") }
        cluster.startStore(electsLeader: true)
    }

    private func lose(_ node: SimulatedMember) {
        cluster.killHost(node)
        // Its key expires, and then `member_slots_ttl`.
        pass(rounds: 2)
        pass(gone: [node])
        cluster.startHost(node)
    }

    private func pass(rounds: Int = rounds, gone: [SimulatedMember] = []) {
        for _ in 0..<rounds where cluster.violations.isEmpty {
            let bounds = Bounds(cluster, gone: gone)
            for _ in 0..<Self.patience {
                cluster.clientsWrite(ModelCheckpoints.distance)
                stage.wait(Int(loopWait.milliseconds))
            }
            cluster.complain(unbounded: bounds.excessWAL)
        }
    }
}

/// Schedules that last long enough to show what grows without a bound.
extension FaultSchedule {
    static let longRuns = [manyCheckpoints, thirtyDays]

    /// One episode.
    static let manyCheckpoints = longRun(
        "quick checkpoints", .seconds(120), loopWait: .seconds(10), placings: 2 * LongRun.Episode.allCases.count)
    package static let thirtyDays = longRun("thirty days", .seconds(30 * 86_400), loopWait: .seconds(600), placings: 1)

    /// Asynchronous, because a synchronous leader samples its server every second.
    private static func longRun(_ name: String, _ duration: Duration, loopWait: Duration, placings: Int)
        -> FaultSchedule
    {
        FaultSchedule(
            name: "bounded: \(name) with members that lag, die and restart", mode: .off, hasFailsafe: true,
            loopWait: loopWait, writeEvery: loopWait, placings: placings
        ) { stage in
            var run = LongRun(stage)
            run.run(forAtLeast: duration)
        }
    }
}
