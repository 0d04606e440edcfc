import ClusterModel
import HighAvailability
package import Simulation

/// The promises that a run checks.
package enum SimulationMode: String, Sendable, CaseIterable {
    /// Safety: what must never happen, during all faults.
    case safety
    /// Safety, and afterwards: once the faults are healed, the cluster must work again within limits.
    case liveness
}

/// A run of a scenario, beginning with an empty store.
package struct SimulationRun {
    package var scenario: Scenario
    package var mode: SimulationMode

    /// The result of a run.
    package struct Outcome: Sendable {
        package var violations: [String] = []
        package var steps = 0
        package var handled = 0
        package var promotions = 0
        package var acknowledged = 0
        package var residualDoubles = 0
        package var doublesByHand = 0
        package var virtualTime: Duration = .zero
        package var tally: [String: Int] = [:]
        package var excuses: [Excuse: Int] = [:]
        package var costs: [Cost: Int] = [:]
        /// Equal for two runs that look the same from outside (`StoryDigest`).
        package var digest: UInt64?
        /// What a member did not ask to be woken for, if the run looks for that.
        package var lateWork: Set<String> = []
        /// The latest decisions before the end, if a promise was broken.
        package var story: [String] = []

        /// Adds the result of another cluster.
        fileprivate mutating func add(_ other: Outcome) {
            violations += other.violations
            story += other.story
            steps += other.steps
            handled += other.handled
            promotions += other.promotions
            acknowledged += other.acknowledged
            tally.merge(other.tally, uniquingKeysWith: +)
            excuses.merge(other.excuses, uniquingKeysWith: +)
            costs.merge(other.costs, uniquingKeysWith: +)
            digest? ^= other.digest ?? 0
        }
    }

    /// Whether to compute the digest, which takes time.
    private let makesDigest: Bool
    private let findsLateWork: Bool

    package init(_ scenario: Scenario, mode: SimulationMode, makesDigest: Bool = false, findsLateWork: Bool = false) {
        self.scenario = scenario
        self.mode = mode
        self.makesDigest = makesDigest
        self.findsLateWork = findsLateWork
    }

    package func run(onLine: ((String) -> Void)? = nil) -> Outcome {
        if scenario.hasPartner { return runSites(onLine) }
        let cluster = build()
        var walk = GuardWalk(seed: scenario.seed)
        if scenario.lasting == nil, let violation = walk.run() { cluster.complain(violation) }
        if makesDigest { cluster.digest = StoryDigest() }
        if findsLateWork { cluster.lateWork = [] }
        if let onLine {
            cluster.onLine = { [unowned cluster] line in onLine("\(cluster.elapsed.milliseconds) ms  \(line)") }
        }
        let backups = scenario.hasBackupJobs ? BackupCommands(cluster, seed: scenario.seed) : nil
        cluster.startAll()
        if cluster.run(until: { $0.isHealthy($0.all) || !$0.violations.isEmpty }, within: .seconds(60)) == nil {
            cluster.complain("no healthy cluster within a minute of the first start")
        }
        if let fault = scenario.lasting {
            if cluster.violations.isEmpty { LastingRun(scenario, on: cluster).run(fault) }
        } else {
            if cluster.violations.isEmpty { chaos(cluster) }
            if cluster.violations.isEmpty, mode == .liveness { Recovery(scenario: scenario).judge(cluster) }
            if cluster.violations.isEmpty, mode == .liveness { backups?.judgeRecovery() }
            if cluster.violations.isEmpty, mode == .liveness { Recovery(scenario: scenario).judgeAftermath(cluster) }
        }
        if !cluster.violations.isEmpty { for line in cluster.summary { cluster.onLine?(line) } }
        defer { cluster.end() }
        var result = outcome(cluster)
        if result.violations.isEmpty, mode == .liveness, let (schedule, placing) = scenario.sequel {
            let sequel = schedule.run(placing, onLine: onLine)
            let violations = sequel.violations.map { "\($0) (in the schedule '\(schedule.name)')" }
            let story = sequel.story.split(separator: "\n").map(String.init)
            // The campaign of the schedules counts their excuses. Here they would raise the ceilings of the random runs.
            result.add(Outcome(violations: violations, story: story))
        }
        return result
    }

    // MARK: - Parts

    private func runSites(_ onLine: ((String) -> Void)?) -> Outcome {
        let pair = SitePair(east: build(), west: build())
        defer { for site in pair.sites { site.end() } }
        for site in pair.sites {
            if makesDigest { site.digest = StoryDigest() }
            guard let onLine else { continue }
            site.onLine = { onLine("\(site.elapsed.milliseconds) ms  \(pair.name(of: site)) \($0)") }
        }
        SitesRun(pair, seed: scenario.seed).run()
        var result = outcome(pair.east)
        result.add(outcome(pair.west))
        return result
    }

    private func build() -> SimulatedCluster {
        let scenario = scenario
        let cluster = SimulatedCluster(scenario.members, ttl: scenario.ttl, seed: scenario.seed) { settings, name in
            let index = (Int(name.dropFirst(2)) ?? 1) - 1
            settings.loopWait = scenario.loopWait
            settings.retryTimeout = .seconds(1)
            settings.maximumLagOnFailover = scenario.maximumLag
            settings.checkTimeline = scenario.checkTimeline
            settings.primaryStartTimeout = scenario.primaryStartTimeout
            settings.hasPrePromote = scenario.hasPrePromote
            if scenario.hasHooks { settings.hookTimeout = .seconds(30) }
            settings.usesRewind = scenario.usesRewind
            settings.removesOldDataForRoom = true
            var tags = JSONObject()
            if index < scenario.priorities.count, scenario.priorities[index] != 1 {
                tags["failover_priority"] = .integer(scenario.priorities[index])
            }
            if scenario.noFailover.contains(index) { tags["nofailover"] = true }
            if scenario.zones > 0 {
                tags["zone"] = .string("z\(index % scenario.zones)")
                settings.preferredZone = PreferredZone("z1", after: .zero)
            }
            if !tags.members.isEmpty { settings.tags = Tags(tags) }
            scenario.tuning.apply(to: &settings, member: index)
        }
        if scenario.seed % 3 == 0 {
            for member in cluster.all { member.postgres.archive = [] }
        }
        if scenario.isSynchronous {
            for member in cluster.all {
                member.settings.synchronous = scenario.synchronous
                member.settings.takeoverAfter = scenario.takeoverAfter
                member.settings.bootstrapConfiguration?["synchronous_mode"] =
                    scenario.synchronous.mode == .quorum ? "quorum" : true
            }
        }
        if scenario.hasLogicalClient {
            cluster.manageStandbySlots(explicitly: !scenario.isSynchronous || scenario.seed % 2 == 0)
        }
        if scenario.isStandbyCluster {
            for member in cluster.all {
                member.settings.standbyCluster = RemoteCluster(host: "10.9.9.9", port: "5432")
                member.settings.bootstrapConfiguration?["standby_cluster"] = ["host": "10.9.9.9", "port": 5432]
            }
            cluster.addRemote()
            // From the first moment on, no member may accept writes.
            cluster.remote?.isSupervised = true
        }
        if scenario.hasFailsafe {
            let setting = scenario.hasMajority ? "failsafe_majority" : "failsafe_mode"
            for member in cluster.all { member.settings.bootstrapConfiguration?[setting] = true }
        }
        cluster.grantsLost = scenario.grantsLost
        cluster.diskBusy = scenario.ttl / 8
        cluster.keepsStory = false
        cluster.hasCheckpoints = scenario.hasCheckpoints
        cluster.jitter = scenario.jitter
        cluster.storeDelay = scenario.storeDelay
        cluster.lingers = scenario.lingers
        cluster.store.model = scenario.store
        var random = SplitMix(seed: scenario.seed ^ 0xC10C)
        for member in cluster.all {
            member.isSupervised = true
            member.hasUnloggedTables = scenario.seed % 7 < 4
            member.isViaFollower = scenario.viaFollower >> UInt64(member.index) & 1 == 1
            if scenario.clocksDrift {
                member.clockOffset = Int64(random.below(UInt64(3_600_000_000_000)))
                member.clockDrift = Int64(random.below(UInt64(8000))) - 4000
            }
            if let place = scenario.order.firstIndex(of: member.index) { member.turn = .milliseconds(place * 3) }
        }
        return cluster
    }

    private func chaos(_ cluster: SimulatedCluster) {
        let noise = scenario.noise
        cluster.wordsLost = noise.wordLost
        cluster.wordsTwice = noise.wordTwice
        var source = MishapSource(noise, seed: scenario.seed)
        if !noise.isQuiet {
            cluster.fault = { _, effect in source.mishap(for: effect) }
        }
        if scenario.hasLogicalClient { cluster.connectLogicalClient() }
        var writes = SplitMix(seed: scenario.seed ^ 0x3217)
        func write() {
            cluster.clientsWrite(1 + writes.below(scenario.writeBytes))
            cluster.after(scenario.writeEvery, write)
        }
        write()
        if scenario.isStandbyCluster { remoteLife(cluster) }
        var end = Duration.zero
        for fault in scenario.faults {
            cluster.after(fault.at) { [unowned cluster] in cluster.begin(fault) }
            end = max(end, fault.at + fault.lasts)
        }
        var last = min(end, (scenario.faults.last?.at ?? .zero) + scenario.ttl * 2)
        // The return of the store's data is part of the fault.
        for fault in scenario.faults where fault.kind.isStoreLoss {
            last = max(last, fault.at + fault.lasts + scenario.ttl * 2)
        }
        for fault in scenario.faults where fault.kind.isLongWork { last = max(last, fault.at + fault.lasts) }
        let limit = cluster.now + last + .milliseconds(500)
        while cluster.violations.isEmpty, cluster.step(until: limit) {}
    }

    /// The remote cluster takes writes, and now and then has another primary, which may lack the last of them.
    private func remoteLife(_ cluster: SimulatedCluster) {
        var random = SplitMix(seed: scenario.seed ^ 0x2E30)
        func live() {
            cluster.writeRemotely(1 + random.below(scenario.writeBytes))
            if random.percent(2), !cluster.isHealed {
                cluster.failOverRemotely(losing: random.percent(50) ? 0 : random.below(scenario.writeBytes * 4))
            }
            cluster.after(scenario.writeEvery, live)
        }
        live()
    }

    private func outcome(_ cluster: SimulatedCluster) -> Outcome {
        var outcome = Outcome()
        outcome.violations = cluster.violations
        outcome.steps = cluster.steps
        outcome.handled = cluster.all.map(\.handled).reduce(0, +)
        outcome.promotions = cluster.tally["promotions"] ?? 0
        outcome.acknowledged = cluster.clients.count
        outcome.residualDoubles = cluster.residualDoubles
        outcome.doublesByHand = cluster.doublesByHand
        outcome.virtualTime = cluster.elapsed
        outcome.tally = cluster.tally
        outcome.excuses = cluster.excuses
        outcome.costs = cluster.costs
        outcome.digest = cluster.digest?.value
        outcome.lateWork = cluster.lateWork ?? []
        if !cluster.violations.isEmpty {
            outcome.story = cluster.story(last: 60).split(separator: "\n").map(String.init)
        }
        return outcome
    }
}
