import ClusterModel
import HighAvailability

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
        package var lostBytes: UInt64 = 0
        package var residualDoubles = 0
        package var doublesByHand = 0
        package var virtualTime: Duration = .zero
        package var tally: [String: Int] = [:]
        /// Equal for two runs that look the same from outside (`StoryDigest`).
        package var digest: UInt64?
        /// The latest decisions before the end, if a promise was broken.
        package var story: [String] = []
    }

    /// Whether to compute the digest, which takes time.
    private let makesDigest: Bool

    package init(_ scenario: Scenario, mode: SimulationMode, makesDigest: Bool = false) {
        self.scenario = scenario
        self.mode = mode
        self.makesDigest = makesDigest
    }

    /// Limits in virtual time for what must happen after the faults have ended.
    private var bound: Duration { scenario.ttl * 8 + .seconds(60) }

    package func run(onLine: ((String) -> Void)? = nil) -> Outcome {
        let cluster = build()
        var walk = GuardWalk(seed: scenario.seed)
        if let violation = walk.run() { cluster.complain(violation) }
        if makesDigest { cluster.digest = StoryDigest() }
        if let onLine {
            cluster.onLine = { [unowned cluster] line in onLine("\(cluster.elapsed.milliseconds) ms  \(line)") }
        }
        cluster.startAll()
        if cluster.run(until: { $0.isHealthy($0.all) || !$0.violations.isEmpty }, within: .seconds(60)) == nil {
            cluster.complain("no healthy cluster within a minute of the first start")
        }
        if cluster.violations.isEmpty { chaos(cluster) }
        if cluster.violations.isEmpty, mode == .liveness { recover(cluster) }
        if !cluster.violations.isEmpty { for line in cluster.summary { cluster.onLine?(line) } }
        defer { cluster.end() }
        return outcome(cluster)
    }

    // MARK: - Parts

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
        }
        if scenario.isSynchronous {
            for member in cluster.all {
                member.settings.synchronous = scenario.synchronous
                member.settings.takeoverAfter = scenario.takeoverAfter
                member.settings.bootstrapConfiguration?["synchronous_mode"] =
                    scenario.synchronous.mode == .quorum ? "quorum" : true
            }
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
        cluster.jitter = scenario.jitter
        cluster.storeDelay = scenario.storeDelay
        cluster.lingers = scenario.lingers
        cluster.store.model = scenario.store
        var random = SplitMix(seed: scenario.seed ^ 0xC10C)
        for member in cluster.all {
            member.isSupervised = true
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
        var random = SplitMix(seed: scenario.seed ^ 0x0150)
        if !noise.isQuiet {
            cluster.fault = { _, effect in Self.mishap(effect, noise, &random) }
        }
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

    private static func mishap(
        _ effect: Effect, _ noise: Noise, _ random: inout SplitMix
    ) -> SimulatedCluster.Mishap? {
        if random.perMille(noise.crashAtEffect) { return random.percent(50) ? .crashBefore : .crashAfter }
        switch effect {
        case .store(_, .commit), .store(_, .release), .store(_, .renew), .store(_, .read):
            var draw = random.below(UInt64(1000))
            if draw < noise.answerLost { return .answerLost }
            draw -= min(draw, noise.answerLost)
            if draw < noise.lost { return .lost }
            draw -= min(draw, noise.lost)
            if draw < noise.notSent { return .notSent }
            draw -= min(draw, noise.notSent)
            if draw < noise.late { return .late(random.duration(upTo: noise.lateUpTo)) }
            return nil
        case .startJob: return random.perMille(noise.failingJob) ? .notSent : nil
        case .sample: return random.perMille(noise.late) ? .late(random.duration(upTo: noise.lateUpTo)) : nil
        default: return nil
        }
    }

    /// Heals the cluster except for one member. Then there must be a primary, followers, answers and a complete
    /// history.
    private func recover(_ cluster: SimulatedCluster) {
        let broken = scenario.staysBroken.map { cluster.all[$0] }.flatMap { mayStayBroken($0, cluster) ? $0 : nil }
        cluster.onLine?("HEAL except \(broken?.name ?? "no member")")
        cluster.heal(except: broken)
        let living = cluster.all.filter { $0 !== broken }
        cluster.after(bound / 3) { [unowned cluster] in cluster.orderFailoverIfForgotten(living) }
        func wait(_ what: String, _ living: [SimulatedMember]) -> Bool {
            let end = cluster.now + bound
            var isHealthy = false
            while !isHealthy, cluster.violations.isEmpty, cluster.now < end {
                // A request for a pause may arrive after the faults were healed, and there is no failover during a
                // pause.
                cluster.takeBackPause()
                isHealthy =
                    cluster.run(
                        until: { $0.isHealthy(living) || !$0.violations.isEmpty || $0.isPauseWanted },
                        within: end - cluster.now) != nil && cluster.isHealthy(living)
            }
            if !isHealthy, cluster.violations.isEmpty {
                if cluster.lacksNewName(of: living) { return false }
                cluster.complain("\(what): not healthy within \(bound.milliseconds) ms of virtual time")
            }
            return cluster.violations.isEmpty
        }
        guard wait("after the heal", living) else { return }
        // Every request has a timeout, so all must be answered by then.
        cluster.run(until: { $0.open.isEmpty || !$0.violations.isEmpty }, within: .seconds(70))
        cluster.judgeAnswers()
        cluster.takeBackPause()
        if scenario.isStandbyCluster {
            cluster.run(for: scenario.loopWait * 2 + .seconds(2) + scenario.noise.lateUpTo)
            _ = wait("when quiet", living)
            return
        }
        let leading = cluster.primary
        let position = leading.map { cluster[$0].postgres.lsn }
        let entry = cluster.store.leader?.version
        // Effects that were delayed before the end of the faults still arrive late.
        cluster.run(for: scenario.loopWait * 2 + .seconds(2) + scenario.noise.lateUpTo)
        // Because of these, the leader may have lost the leader key, and Consul's lock delay must pass.
        if let position, cluster.primary == leading, let entry, cluster.store.leader?.version == entry {
            cluster.judgeRecords(position)
        }
        if cluster.primary == leading { cluster.judgeHistory() }
        cluster.judgeFences(living)
        guard cluster.violations.isEmpty, wait("when quiet", living) else { return }
        if let promoted = cluster.primary, promoted != leading {
            // A primary that was promoted in the meantime may not have written its history yet.
            cluster.run(for: .seconds(2))
            if cluster.primary == promoted { cluster.judgeHistory() }
        }
        guard cluster.violations.isEmpty, living.count > 2 || broken == nil else { return }
        // One run in four, because this takes as long as the rest of the run.
        if scenario.seed % 4 == 0 { loseThePrimary(cluster, living) }
    }

    /// All members stream, so another one must become the leader after the primary's host is lost for good.
    private func loseThePrimary(_ cluster: SimulatedCluster, _ living: [SimulatedMember]) {
        guard let name = cluster.primary, let primary = cluster.member(name) else { return }
        if scenario.isSynchronous {
            // Until then no other member may lead.
            let isBacked = cluster.run(
                until: { $0.store.sync?.value.standbys.isEmpty == false || !$0.violations.isEmpty },
                within: .seconds(60))
            if isBacked == nil {
                cluster.complain(
                    "/sync names no standby, although all stream: \(String(describing: cluster.store.sync))")
            }
            guard cluster.primary == name else { return }
        }
        let heirs = living.filter { member in
            member !== primary && !scenario.noFailover.contains(member.index)
                && member.settings.tags.failoverPriority > 0
                && (!scenario.isSynchronous || cluster.store.sync?.value.standbys.contains(member.name) == true)
        }
        if heirs.isEmpty { return }
        // A member that was last seen during a pause counts as unfenced until it reports otherwise. An operator must
        // decide then.
        cluster.run(
            until: { _ in living.allSatisfy { $0.machine?.world.memory.lastHolder?.wasPaused != true } },
            within: .seconds(5))
        cluster.killHost(primary)
        let limit = scenario.ttl * 4 + .seconds(15)
        let isLed: (SimulatedCluster) -> Bool = { cluster in
            cluster.primary != nil && cluster.primary != name && cluster.leader == cluster.primary
                || !cluster.violations.isEmpty
        }
        if cluster.run(until: isLed, within: limit) == nil {
            cluster.complain("no new primary within \(limit.milliseconds) ms after the old one was lost for good")
        }
    }

    /// A member that may have data that no other member has must not stay broken: the others would wait for it,
    /// rightly.
    private func mayStayBroken(_ member: SimulatedMember, _ cluster: SimulatedCluster) -> Bool {
        if cluster.all.count < 3 || scenario.isSynchronous { return false }
        if cluster.holdsLeaderKey(member) || member.postgres.run?.isPrimary == true { return false }
        let lastLeader = cluster.store.terms.last?.name
        if member === (cluster.store.history?.value.rows.last?.newLeader ?? lastLeader).flatMap(cluster.member) {
            return false
        }
        let electable = cluster.all.filter { $0 !== member && !scenario.noFailover.contains($0.index) }
        return !electable.isEmpty && lastLeader.flatMap(cluster.member) !== member
    }

    private func outcome(_ cluster: SimulatedCluster) -> Outcome {
        var outcome = Outcome()
        outcome.violations = cluster.violations
        outcome.steps = cluster.steps
        outcome.handled = cluster.all.map(\.handled).reduce(0, +)
        outcome.promotions = cluster.tally["promotions"] ?? 0
        outcome.acknowledged = cluster.clients.count
        outcome.lostBytes = cluster.clients.lostBytes
        outcome.residualDoubles = cluster.residualDoubles
        outcome.doublesByHand = cluster.doublesByHand
        outcome.virtualTime = cluster.elapsed
        outcome.tally = cluster.tally
        outcome.digest = cluster.digest?.value
        if !cluster.violations.isEmpty {
            outcome.story = cluster.story(last: 60).split(separator: "\n").map(String.init)
        }
        return outcome
    }
}
