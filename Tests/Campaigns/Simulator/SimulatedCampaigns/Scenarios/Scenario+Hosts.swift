import ClusterModel
import HighAvailability
import Simulation

/// Adds the rarer settings and the faults of hosts to a share of the seeds. Both have their own random numbers, so that
/// the other seeds stay the same.
extension Scenario {
    /// In one run of three, the settings are not the usual ones, and synchronous modes are more frequent.
    static func addTuning(to scenario: inout Scenario) {
        var random = SplitMix(seed: scenario.seed &* 0xBF58_476D_1CE4_E5B9 ^ 0x7E5E)
        guard random.percent(33) else { return }
        if random.percent(40), !scenario.isStandbyCluster, !scenario.faults.contains(where: \.kind.isOfFailsafe) {
            scenario.isSynchronous = true
            scenario.synchronous = synchronous(seed: scenario.seed)
        }
        scenario.tune(&random)
        // The script needs a primary, which a standby cluster does not have.
        if scenario.isStandbyCluster { scenario.tuning.hasPostBootstrap = false }
    }

    /// In one run of three, `state_dir` fails, data goes back in time, agents restart, or `ttl` is mistyped.
    static func addHostFaults(to scenario: inout Scenario) {
        var random = SplitMix(seed: scenario.seed &* 0x94D0_49BB_1331_11EB ^ 0xD1C5)
        guard random.percent(33) else { return }
        scenario.noise.rareRequestFactor = 10
        if random.percent(30) { scenario.noise.failingWrite = random.below(200) }
        if random.percent(30) { scenario.noise.slowWrite = random.below(300) }
        var kinds: [FaultKind] = [
            .stateDirFull, .stateDirFull, .stateDirHangs, .stateDirHangs, .failingPromotion, .restartAgent,
            .pausedUpgrade,
        ]
        // With a store that has lost its data too, or a server that was started by hand, nothing shows what is missing.
        if !scenario.faults.contains(where: { $0.kind.hidesRestore }) {
            kinds += [.restoreData, .restoreData, .rollBackHost, .rollBackHost]
        }
        if scenario.tuning.minimumFreeSpace > 0 { kinds += [.lowDiskSpace, .lowDiskSpace] }
        if scenario.tuning.requiresWatchdog { kinds += [.brokenWatchdog, .brokenWatchdog] }
        let last = (scenario.faults.last?.at ?? .zero) + .milliseconds(500)
        for _ in 0..<(1 + random.below(3)) {
            scenario.add(random.pick(kinds) ?? .stateDirFull, at: random.duration(upTo: last), &random)
        }
        scenario.faults.sort { $0.at < $1.at }
        if random.percent(10) { scenario.beginWithMistakenTTL(&random) }
    }

    /// Adds a fault, and often the one that makes it dangerous.
    private mutating func add(_ kind: FaultKind, at: Duration, _ random: inout SplitMix) {
        let least = kind == .pausedUpgrade ? ttl * 3 : ttl / 2
        let lasts = least + random.duration(upTo: ttl * 3)
        var fault = Fault(kind, at: at, lasts: lasts, target: random.below(members), choice: random.next())
        fault.hitsLeader = random.percent(30)
        faults.append(fault)
        guard kind != .pausedUpgrade, random.percent(70) else { return }
        let isRestore = kind == .restoreData || kind == .rollBackHost
        let companions: [FaultKind] =
            isRestore
            ? [.killHost] : kind == .restartAgent ? [.pause, .switchover] : [.killHost, .killAgent, .switchover]
        let delay = isRestore ? lasts / 2 : .zero
        var companion = Fault(
            random.pick(companions) ?? .killHost, at: at + delay + random.duration(upTo: .milliseconds(300)),
            lasts: ttl + random.duration(upTo: ttl * 2), target: fault.target, choice: random.next())
        companion.hitsLeader = true
        faults.append(companion)
    }

    /// The other faults begin after the correction. A session that an agent leaves behind while the long `ttl` is in
    /// effect lasts that long, as the operator has asked.
    private mutating func beginWithMistakenTTL(_ random: inout SplitMix) {
        let mistake = Fault(
            .mistakenTTL, at: .zero, lasts: .seconds(1) + random.duration(upTo: ttl * 2), target: 0,
            choice: random.next())
        for index in faults.indices { faults[index].at += mistake.lasts + ttl * 2 }
        faults.insert(mistake, at: 0)
        noise = Noise()
    }
}
