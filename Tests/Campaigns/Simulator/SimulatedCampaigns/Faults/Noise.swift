import ClusterModel
package import HighAvailability
package import Simulation

/// The background noise of a run: how often single effects and messages fail, in thousandths.
package struct Noise: Sendable {
    package var answerLost: UInt64 = 0
    package var lost: UInt64 = 0
    package var notSent: UInt64 = 0
    package var late: UInt64 = 0
    package var lateUpTo: Duration = .milliseconds(500)
    /// How many times more often the store's rare requests fail, such as the transaction of a switchover.
    package var rareRequestFactor: UInt64 = 1
    package var failingJob: UInt64 = 0
    /// Writes to `state_dir` that fail, and those that are slow.
    package var failingWrite: UInt64 = 0
    package var slowWrite: UInt64 = 0
    package var crashAtEffect: UInt64 = 0
    package var wordLost: UInt64 = 0
    package var wordTwice: UInt64 = 0

    package init() {}

    var isQuiet: Bool {
        answerLost + lost + notSent + late + failingJob + failingWrite + slowWrite + crashAtEffect + wordLost
            + wordTwice == 0
    }
}

/// Draws what goes wrong with each effect.
package struct MishapSource {
    private let noise: Noise
    private var random: SplitMix
    /// For the rare requests and for writes, so that their number does not change what happens to the other effects.
    private var rare: SplitMix

    package init(_ noise: Noise, seed: UInt64) {
        self.noise = noise
        random = SplitMix(seed: seed ^ 0x0150)
        rare = SplitMix(seed: seed ^ 0x5A4E)
    }

    /// The switch has no default, so that somebody has to decide how a new effect can fail.
    package mutating func mishap(for effect: Effect) -> SimulatedCluster.Mishap? {
        // It follows from the other effects, so a crash beside one of them is as good.
        if case .hideWAL = effect { return nil }
        if random.perMille(noise.crashAtEffect) { return random.percent(50) ? .crashBefore : .crashAfter }
        switch effect {
        case .store(_, let request):
            switch request {
            case .commit, .release, .renew, .read: return Self.ofRequest(noise, factor: 1, &random)
            case .exchange, .prove, .expireLeader: return Self.ofRequest(noise, factor: noise.rareRequestFactor, &rare)
            // These fail when the store is unreachable.
            case .openSession, .closeSession, .checkServer: return nil
            }
        case .startJob: return random.perMille(noise.failingJob) ? .notSent : nil
        case .sample, .readData, .checkDirectStart:
            return random.perMille(noise.late) ? .late(random.duration(upTo: noise.lateUpTo)) : nil
        case .persistMarker, .persistGrant, .persistBootstrap, .persistSlotNames, .persistCompleteSlots, .persistTwin,
            .persistIncomplete, .persistForked:
            if rare.perMille(noise.failingWrite) { return .lost }
            return rare.perMille(noise.slowWrite) ? .late(rare.duration(upTo: noise.lateUpTo)) : nil
        // These fail with the network between the members.
        case .queryPeers, .watchPeers, .requestGrants, .askToTurnAway, .answerGrant, .probeDuplicate, .askServer,
            .examineUpstream, .lookAtSlots, .askSite:
            return nil
        // These fail when the guard is dead or stopped.
        case .arm, .succeed, .shorten, .endTerm, .posture, .stopServer, .killPostmaster, .quitPostmaster: return nil
        // These fail when PostgreSQL is down or stopped.
        case .checkLogin, .wakeReceiver, .checkpoint, .changeSlots, .changeLogicalSlots, .proveSynchronous,
            .readHistory,
            .signalBackends, .resumeReplay, .askArchive:
            return nil
        // These stay inside the agent, or no election depends on their outcome.
        case .changeSessions, .changeStores, .applyConfiguration, .cancelJob, .answerCopy, .useStandbyNames,
            .useLastSettings, .answer, .exit, .askHooks, .callback, .makeBackup, .runBackupJob, .stopBackupJob,
            .archive, .removeOldData, .hideWAL, .switchWAL,
            .removeKeptData:
            return nil
        }
    }

    private static func ofRequest(_ noise: Noise, factor: UInt64, _ random: inout SplitMix) -> SimulatedCluster.Mishap?
    {
        var draw = random.below(UInt64(1000)) / max(1, factor)
        if draw < noise.answerLost { return .answerLost }
        draw -= noise.answerLost
        if draw < noise.lost { return .lost }
        draw -= noise.lost
        if draw < noise.notSent { return .notSent }
        draw -= noise.notSent
        return draw < noise.late ? .late(random.duration(upTo: noise.lateUpTo)) : nil
    }
}
