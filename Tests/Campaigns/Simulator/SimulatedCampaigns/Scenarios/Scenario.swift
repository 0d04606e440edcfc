import ClusterModel
package import HighAvailability
package import Simulation

/// Everything that distinguishes one run from another, drawn from a seed or set by hand.
package struct Scenario: Sendable {
    package var seed: UInt64
    package var members = 3
    package var store = StoreModel.zooKeeper(tick: .milliseconds(500))
    package var ttl: Duration = .seconds(3)
    package var loopWait: Duration = .seconds(1)
    package var maximumLag: UInt64 = 1_048_576
    package var checkTimeline = false
    package var primaryStartTimeout: Duration = .seconds(10)
    package var hasPrePromote = false
    package var hasHooks = false
    package var usesRewind = true
    /// Whether the cluster has a synchronous mode, and which.
    package var isSynchronous = false
    package var synchronous = SynchronousSettings()
    /// After how much silence the standbys replace a leader; nil: they only note it.
    package var takeoverAfter: Duration?
    package var hasFailsafe = false
    /// `failsafe_majority`, with `hasFailsafe`.
    package var hasMajority = false
    /// Whether the cluster follows a remote one.
    package var isStandbyCluster = false
    /// Whether there are two sites with these settings.
    var hasPartner = false
    var hasBackupJobs = false
    /// Whether a logical replication client reads from a failover slot, on PostgreSQL 18.
    package private(set) var hasLogicalClient = false
    /// How many restarts lose the record of grants, in percent.
    package var grantsLost: UInt64 = 0
    package var viaFollower: UInt64 = 0
    package var clocksDrift = false
    package var jitter: Duration = .milliseconds(2)
    package var storeDelay: Duration = .milliseconds(2)
    package var writeEvery: Duration = .milliseconds(150)
    /// How long a primary takes to end after its shutdown checkpoint.
    package var lingers: Duration = .milliseconds(25)
    package var writeBytes: UInt64 = 4096
    package var priorities: [Int64] = []
    package var noFailover: Set<Int> = []
    /// Over how many zones the members are spread: two or three in one run of five.
    package var zones: Int
    var tuning = Tuning()
    package var noise = Noise()
    package var faults: [Fault] = []
    /// The members, in the order in which their events are handled if they are due at the same time. Empty: random
    /// order.
    package var order: [Int] = []
    /// A member that stays broken after the other faults have been healed.
    package var staysBroken: Int?
    /// A fault that is never healed. Such a run has no other faults.
    package var lasting: LastingFault?
    /// Whether the agents retain WAL for rewinds from the start. In the other runs, they begin before the last checks.
    var hasCheckpoints = false
    /// A schedule that follows on a new cluster, because it needs other timeouts or an archive.
    var sequel: (schedule: FaultSchedule, placing: Int)?

    package init(seed: UInt64) {
        self.seed = seed
        zones = seed % 5 == 3 ? 2 + Int(seed / 5 % 2) : 0
    }

    /// What scenarios from seeds may contain.
    package struct Limits: Sendable {
        package var kinds = FaultKind.usual
        package var members: Int?
        package var store: String?
        /// The maximum number of faults in a run.
        package var steps = 10
        /// Whether some runs move the cluster to another store.
        package var migrations = true
        /// Whether the sessions' lifetime changes in some runs.
        package var sessionActs = true
        /// Whether some runs with failsafe mode try what it must prevent.
        package var failsafeTrials = true
        /// Whether in some runs operators act past the agent.
        package var acts = true
        /// Whether some runs have the rarer settings, and some the faults of `FaultKind.ofHosts`.
        package var hosts = true

        package init() {}
    }

    /// Makes the scenario of a seed: kinds of faults, their number, their members and the settings. Each seed makes
    /// some rare faults common and leaves out others.
    package static func make(seed: UInt64, limits: Limits = Limits()) -> Scenario {
        var random = SplitMix(seed: seed &* 0x9E37_79B9 &+ 0x1234_5678)
        var scenario = Scenario(seed: seed)
        scenario.members = limits.members ?? random.pick([2, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5, 7]) ?? 3
        scenario.ttl = .seconds(random.pick([2, 3, 3, 3, 5, 10]) ?? 3)
        scenario.loopWait = scenario.ttl >= .seconds(5) ? .seconds(2) : .seconds(1)
        scenario.store = store(named: limits.store, &random)
        if case .consul = scenario.store { scenario.ttl = max(scenario.ttl, .seconds(3)) }
        scenario.maximumLag = random.pick([0, 16_384, 262_144, 1_048_576, 1_048_576]) ?? 1_048_576
        scenario.checkTimeline = random.percent(30)
        scenario.primaryStartTimeout = random.percent(20) ? .zero : .seconds(random.pick([3, 10, 300]) ?? 10)
        scenario.hasPrePromote = random.percent(15)
        scenario.usesRewind = random.percent(85)
        scenario.isSynchronous = scenario.members >= 2 && random.percent(15)
        if case .zooKeeper = scenario.store, scenario.ttl >= .seconds(3), random.percent(40) {
            scenario.viaFollower = random.next()
        }
        scenario.clocksDrift = random.percent(40)
        scenario.jitter = random.duration(upTo: .milliseconds(random.pick([1, 3, 10, 60]) ?? 3))
        scenario.storeDelay = .milliseconds(random.pick([1, 2, 2, 5, 20, 100]) ?? 2)
        scenario.writeEvery = .milliseconds(random.pick([50, 150, 400]) ?? 150)
        scenario.writeBytes = random.pick([200, 4096, 65_536]) ?? 4096
        // The first two members may always lead, because a cluster needs at least one.
        scenario.priorities = (0..<scenario.members).map { index in
            random.percent(15) ? Int64(random.below(index < 2 ? 3 : 4)) + (index < 2 ? 1 : 0) : 1
        }
        if scenario.members > 2, random.percent(15) { scenario.noFailover = [2 + random.below(scenario.members - 2)] }
        scenario.noise = noise(&random)
        // Only a few kinds in each run, so that equal kinds and pairs meet often.
        let wanted = random.pick([1, 2, 2, 3, 3, 4, 6, limits.kinds.count]) ?? 3
        let kinds = (0..<wanted).compactMap { _ in random.pick(limits.kinds) }
        scenario.faults = faults(kinds, scenario, limits, &random)
        if random.percent(40) { scenario.staysBroken = random.below(scenario.members) }
        drawLosses(&scenario, limits, &random)
        if scenario.isSynchronous {
            scenario.synchronous = synchronous(seed: seed)
            scenario.takeoverAfter = takeoverAfter(seed: seed)
        }
        if limits.migrations { addMigrations(to: &scenario) }
        if limits.failsafeTrials { addFailsafeTrial(to: &scenario) }
        if limits.acts, limits.kinds == FaultKind.usual { addActs(to: &scenario) }
        if limits.sessionActs { addSessionActs(to: &scenario) }
        scenario.isStandbyCluster = !scenario.isSynchronous && isStandbyCluster(seed: seed)
        scenario.hasHooks = seed % 8 == 3
        scenario.hasMajority = seed % 3 == 1
        if limits.hosts { addTuning(to: &scenario) }
        if limits.hosts, limits.kinds == FaultKind.usual {
            addHostFaults(to: &scenario)
            addRestores(to: &scenario)
            addCrashes(to: &scenario)
            addIdentityFaults(to: &scenario)
        }
        scenario.drawLogicalClient()
        if limits.hosts, limits.kinds == FaultKind.usual { scenario.drawSequel() }
        return scenario
    }

    /// Adds the client if the agents can make it wait, which requires a primary and the members' slots.
    package mutating func addLogicalClient() {
        hasLogicalClient = !isStandbyCluster && tuning.slots.isOn && lasting == nil
    }

    /// Drawn apart, so that the rest of a seed's scenario stays the same.
    private mutating func drawSequel() {
        var random = SplitMix(seed: seed &* 0xD1B5_4A32_D192_ED03 ^ 0x5E9)
        hasCheckpoints = seed % 17 == 3
        guard random.percent(10),
            let schedule = random.pick(FaultSchedule.reverts + [.manyCheckpoints, .hungRestoreCommand])
        else { return }
        sequel = (schedule, random.below(1 << 20))
    }

    /// Uses no random number, so that the other seeds stay the same.
    mutating func drawLogicalClient() {
        if seed % 11 == 2 { addLogicalClient() }
    }

    /// Drawn last, so that the rest of a seed's scenario stays the same.
    private static func drawLosses(_ scenario: inout Scenario, _ limits: Limits, _ random: inout SplitMix) {
        scenario.hasFailsafe = random.percent(40)
        if random.percent(30) { scenario.grantsLost = random.below(40) }
        guard limits.kinds == FaultKind.usual, random.percent(scenario.hasFailsafe ? 50 : 12) else { return }
        var kinds: [FaultKind] = [.storeLost, .storeLost, .storeEmptied, .storeSetBack]
        // No member can notice that an old state was restored while the whole cluster was down (Failsafe.md).
        if scenario.faults.contains(where: { $0.kind == .killEverything }) { kinds.removeLast() }
        for _ in 0..<(1 + random.below(2)) {
            let lasts = scenario.ttl / 4 + random.duration(upTo: scenario.ttl * (random.percent(30) ? 8 : 3))
            scenario.add(
                random.pick(kinds) ?? .storeLost, at: random.duration(upTo: .seconds(6)), lasts: lasts, &random)
        }
        scenario.faults.sort { $0.at < $1.at }
    }

    /// In half of the runs without data loss in the store, the cluster moves to another store a few times. Drawn
    /// separately, so that the rest of a seed's scenario stays the same.
    private static func addMigrations(to scenario: inout Scenario) {
        var random = SplitMix(seed: scenario.seed &* 0xA076_1D64_78BD_642F ^ 0x516)
        guard !scenario.faults.contains(where: { $0.kind.isStoreLoss }), random.percent(50)
        else { return }
        let last = (scenario.faults.last?.at ?? .zero) + .milliseconds(500)
        for _ in 0..<(1 + random.below(3)) {
            let at = random.duration(upTo: last)
            scenario.faults.append(Fault(.migrate, at: at, lasts: .milliseconds(10), target: 0, choice: random.next()))
            if random.percent(20) {
                scenario.faults.append(
                    Fault(
                        .lateCutOver, at: at, lasts: random.duration(upTo: scenario.ttl * 3 / 2), target: 0,
                        choice: random.next()))
            }
            guard random.percent(40) else { continue }
            // One of the two stores fails, for one member or for all, at some step of the migration.
            let kind = random.pick([FaultKind.oneStoreOutage, .cutOneStore]) ?? .oneStoreOutage
            scenario.add(
                kind, at: at + random.duration(upTo: .milliseconds(400)),
                lasts: random.duration(upTo: scenario.ttl * 3 / 2), &random)
        }
        scenario.faults.sort { $0.at < $1.at }
        // A member that misses the migration needs an operator, which takes time.
        scenario.staysBroken = nil
    }

    /// `ttl` is changed, or how long sessions may last, often with a restart of an agent or of the store's leader soon
    /// afterwards. Drawn separately, for the same reason.
    private static func addSessionActs(to scenario: inout Scenario) {
        var random = SplitMix(seed: scenario.seed &* 0x8CB9_2BA7_2F3D_8DD7 ^ 0x7E1)
        guard random.percent(30) else { return }
        let last = (scenario.faults.last?.at ?? .zero) + .milliseconds(500)
        for _ in 0..<(1 + random.below(3)) {
            let at = random.duration(upTo: last)
            let act = random.pick([FaultKind.changeTTL, .changeTTL, .changeSessionLimit]) ?? .changeTTL
            scenario.add(act, at: at, lasts: scenario.ttl, &random)
            if random.percent(40) {
                scenario.add(
                    .killAgent, at: at + random.duration(upTo: scenario.ttl),
                    lasts: random.duration(upTo: scenario.ttl / 3), &random)
            }
            if random.percent(40) {
                scenario.add(
                    random.pick([.storeElection, .freezeAgent]) ?? .storeElection,
                    at: at + random.duration(upTo: scenario.ttl * 2),
                    lasts: random.duration(upTo: scenario.ttl * 3 / 2), &random)
            }
        }
        scenario.faults.sort { $0.at < $1.at }
    }

    /// The leader relies on grants, and another member does not know of them. Drawn separately, for the same reason.
    private static func addFailsafeTrial(to scenario: inout Scenario) {
        var random = SplitMix(seed: scenario.seed &* 0xE703_7ED1_A0B4_28DB ^ 0x3D8)
        // No member can know that a store was emptied or restored while the leader could not reach it (Failsafe.md).
        guard scenario.hasFailsafe, !scenario.isSynchronous, random.percent(25),
            !scenario.faults.contains(where: { $0.kind == .storeSetBack || $0.kind == .storeEmptied })
        else { return }
        let last = (scenario.faults.last?.at ?? .zero) + .milliseconds(500)
        scenario.add(
            random.pick([.grantorForgets, .unlistedReturns]) ?? .grantorForgets,
            at: random.duration(upTo: last), lasts: scenario.ttl * 3 + random.duration(upTo: scenario.ttl), &random)
        scenario.faults.sort { $0.at < $1.at }
    }

    /// In one run of four, operators act past the agent once or a few times, half of the time around a pause. Drawn
    /// separately, so that the other runs stay the same.
    private static func addActs(to scenario: inout Scenario) {
        var random = SplitMix(seed: scenario.seed &* 0x8CB9_2BA7_2F3D_8DD7 ^ 0xAC7)
        guard random.percent(25) else { return }
        let last = (scenario.faults.last?.at ?? .zero) + .milliseconds(500)
        for _ in 0..<(1 + random.below(3)) {
            let act = random.pick(FaultKind.acts) ?? .restartByHand
            let at = random.duration(upTo: last)
            scenario.add(act, at: at, lasts: random.duration(upTo: scenario.ttl * 3 / 2), &random)
            guard random.percent(50) else { continue }
            // It begins before the act or after it, and may end in the middle of it.
            let begins = max(.zero, at + random.duration(upTo: .milliseconds(1500)) - .milliseconds(1000))
            scenario.add(.pause, at: begins, lasts: random.duration(upTo: scenario.ttl * 2), &random)
        }
        scenario.faults.sort { $0.at < $1.at }
    }

    /// Drawn apart, so that the other seeds' scenarios stay the same.
    private static func isStandbyCluster(seed: UInt64) -> Bool {
        var random = SplitMix(seed: seed &* 0xD6E8_FEB8_6659_FD93 ^ 0x5B)
        return random.percent(8)
    }

    /// Drawn apart, like what follows.
    static func synchronous(seed: UInt64) -> SynchronousSettings {
        var random = SplitMix(seed: seed &* 0x2545_F491_4F6C_DD1D ^ 0x15)
        return SynchronousSettings(
            mode: random.percent(50) ? .quorum : .on, isStrict: random.percent(30),
            count: random.pick([1, 1, 1, 2]) ?? 1)
    }

    private static func takeoverAfter(seed: UInt64) -> Duration? {
        var random = SplitMix(seed: seed &* 0x94D0_49BB_1331_11EB ^ 0x7A)
        return random.pick([nil, .milliseconds(300), .milliseconds(300), .milliseconds(600), .seconds(1)]) ?? nil
    }

    static func store(named name: String?, _ random: inout SplitMix) -> StoreModel {
        let all: [StoreModel] = [
            .zooKeeper(tick: .milliseconds(random.pick([200, 500, 1000]) ?? 500)), .plain, .etcd,
            .consul(lockDelay: .milliseconds(random.pick([0, 1000, 5000]) ?? 1000)),
        ]
        if let name { return all.first { $0.name == name } ?? all[0] }
        return all[random.pick([0, 0, 0, 1, 2, 3]) ?? 0]
    }

    static func noise(_ random: inout SplitMix) -> Noise {
        var noise = Noise()
        guard random.percent(70) else { return noise }
        if random.percent(50) { noise.answerLost = random.below(30) }
        if random.percent(50) { noise.lost = random.below(30) }
        if random.percent(40) { noise.notSent = random.below(20) }
        if random.percent(50) {
            noise.late = random.below(random.pick([20, 80, 500]) ?? 80)
            noise.lateUpTo = .milliseconds(random.pick([50, 500, 600, 3000]) ?? 500)
        }
        if random.percent(40) { noise.failingJob = random.below(150) }
        if random.percent(40) { noise.crashAtEffect = random.below(15) }
        if random.percent(40) { noise.wordLost = random.below(200) }
        if random.percent(30) { noise.wordTwice = random.below(200) }
        return noise
    }

    private static func faults(
        _ kinds: [FaultKind], _ scenario: Scenario, _ limits: Limits, _ random: inout SplitMix
    ) -> [Fault] {
        let count = 1 + random.below(max(1, limits.steps))
        var at = Duration.zero
        let pace = random.pick([300, 1000, 2500]) ?? 1000
        return (0..<count).map { _ in
            at = at + random.duration(upTo: .milliseconds(pace))
            let kind = random.pick(kinds) ?? .killHost
            // For a half, nine tenths, eleven tenths and three leases, and anything between.
            let lasts: Duration
            switch random.below(8) {
            case 0: lasts = scenario.ttl / 2
            case 1: lasts = scenario.ttl * 9 / 10
            case 2: lasts = scenario.ttl * 11 / 10
            case 3: lasts = scenario.ttl * 2
            case 4: lasts = scenario.ttl * 7 / 10 + random.duration(upTo: scenario.ttl * 4 / 10)
            default: lasts = random.duration(upTo: scenario.ttl * 3 / 2)
            }
            return Fault(
                kind, at: at, lasts: lasts, target: random.below(scenario.members), choice: random.next())
        }
    }

    /// Adds a fault, and draws its target and its choice.
    mutating func add(
        _ kind: FaultKind, at: Duration, lasts: Duration, hitsLeader: Bool = false, _ random: inout SplitMix
    ) {
        var fault = Fault(kind, at: at, lasts: lasts, target: random.below(members), choice: random.next())
        fault.hitsLeader = hitsLeader
        faults.append(fault)
    }
}
