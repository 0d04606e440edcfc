import ClusterModel
package import HighAvailability

/// What would happen to a real cluster.
///
/// The members' own state machines decide it, in the simulator, so that there is no second set of rules.
package struct Forecast: Sendable {
    package struct Step: Hashable, Sendable {
        package var member: String
        package var decision: Decision
    }

    /// The members that may be the leader at the end, the likeliest first. There are several if timing decides the
    /// election.
    package var leaders: [String] = []
    /// Whether commits are acknowledged in the end.
    package var takesWrites = false
    /// The longest period in which no commit is acknowledged.
    package var gap: Duration = .zero
    /// Whether a commit that was acknowledged just before may be missing afterwards.
    package var mayLoseCommits = false
    /// The answer to the operator; nil if none asked for anything.
    package var answer: OperatorAnswer?
    /// What the members decide, without routine.
    package var steps: [Step] = []
    /// The final activity of each surviving member.
    package var standings: [(member: String, text: String)] = []
    /// Why a stalled leader does not step down.
    package var whyLeaderStays: String?
}

extension ClusterPicture {
    /// Chance decides between equal candidates, so everything is tried several times.
    private static let attempts: ClosedRange<UInt64> = 1...4
    /// How long a restarted agent needs to learn the state of the cluster.
    static let settling: Duration = .seconds(15)

    /// What an operator's request to the leader, or to another member if there is none, would bring about.
    package func forecast(_ request: OperatorRequest) -> Forecast {
        merged(Self.attempts.map { forecast(request, seed: $0) })
    }

    /// What would happen if all of these hosts were lost at once, and the store with them or not, while the disks of the
    /// `stalling` members begin to hang.
    package func forecast(
        losing names: Set<String>, andStore isStoreLost: Bool = false, stalling: Set<String> = []
    ) -> Forecast {
        merged(
            Self.attempts.map { seed in
                let trial = Trial(self, seed: seed)
                defer { trial.cluster.end() }
                return trial.lose(names, andStore: isStoreLost, stalling: stalling)
            })
    }

    /// Simulates once that this member's disk hangs. One run is enough to know whether the member would be replaced.
    package func singleForecast(stalling name: String) -> Forecast {
        let trial = Trial(self, seed: 1)
        defer { trial.cluster.end() }
        return trial.lose([], andStore: false, stalling: [name])
    }

    /// The members whose further loss would stop all commits, after the cluster has recovered from the loss of
    /// `names` and the stall of `stalling`.
    package func lastStraws(after names: Set<String>, stalling: Set<String> = []) -> [String] {
        let gone = names.union(stalling)
        let left = members.filter { $0.answers && !$0.isStalled && !gone.contains($0.status.name) }
        return left.map(\.status.name).filter { next in
            let trial = Trial(self, seed: 1)
            defer { trial.cluster.end() }
            _ = trial.lose(names, andStore: false, stalling: stalling)
            return !trial.lose([next], andStore: false).takesWrites
        }
    }

    /// The members that could take over from the leader now, the best first, and why the others could not; nil if no
    /// member leads.
    package func successors() -> (fit: [String], refused: [(name: String, why: String)])? {
        let trial = Trial(self, seed: 1)
        defer { trial.cluster.end() }
        return trial.cluster.leader.flatMap(trial.cluster.member)?.machine?.successors
    }

    /// What restarts of these members would bring about: one after another, or all at once at a set time.
    package func forecast(restarting names: [String], _ request: RestartRequest) -> [Forecast] {
        let trial = Trial(self, seed: 1)
        defer { trial.cluster.end() }
        guard request.scheduledAt == nil else {
            let ids = names.map { trial.cluster.ask($0, .restart(trial.soon(request))) }
            trial.cluster.run(for: Self.settling * 2)
            return ids.map { trial.result($0) }
        }
        return names.map { trial.ask($0, .restart(request)) }
    }

    private func forecast(_ request: OperatorRequest, seed: UInt64) -> Forecast {
        let trial = Trial(self, seed: seed)
        defer { trial.cluster.end() }
        guard let asked = trial.cluster.leader.flatMap(trial.survivor) ?? trial.living.first else { return Forecast() }
        let soon = trial.cluster.wall + .seconds(2)
        let first: Forecast
        switch request {
        case .switchover(let leader, let candidate, .some):
            first = trial.ask(asked.name, .switchover(leader: leader, candidate: candidate, scheduledAt: soon))
        case .switchoverToZone(let leader, let zone, .some):
            first = trial.ask(asked.name, .switchoverToZone(leader: leader, zone: zone, scheduledAt: soon))
        default: return trial.ask(asked.name, request)
        }
        if first.answer?.isSuccess != true { return first }
        trial.cluster.run(for: Self.settling * 2)
        var last = trial.result(nil)
        last.answer = first.answer
        return last
    }

    private func merged(_ forecasts: [Forecast]) -> Forecast {
        let counts = Dictionary(forecasts.compactMap(\.leaders.first).map { ($0, 1) }, uniquingKeysWith: +)
        let leaders = counts.sorted { ($0.value, $1.key) > ($1.value, $0.key) }.map(\.key)
        // If any run fails, show the steps of that run.
        let bad = forecasts.first { forecast in forecast.answer.map { !$0.isSuccess } ?? !forecast.takesWrites }
        guard var result = bad ?? forecasts.first(where: { $0.leaders.first == leaders.first }) else {
            return Forecast()
        }
        result.leaders = leaders
        result.gap = forecasts.map(\.gap).max() ?? .zero
        result.mayLoseCommits = forecasts.contains(where: \.mayLoseCommits)
        return result
    }

    /// One run of the simulator, from the settled cluster on.
    private final class Trial {
        let cluster: SimulatedCluster
        private let seed: UInt64
        private var firstLine: Int
        private var lostBytes: UInt64 = 0
        private let picture: ClusterPicture
        /// The members whose disk hangs.
        private var stalled: Set<String> = []
        /// The leader's current stall and obstacles are injected only when the scenario starts. Otherwise the leader could be
        /// replaced while the simulated cluster settles.
        private var hasBegun = false

        init(_ picture: ClusterPicture, seed: UInt64) {
            self.seed = seed
            self.picture = picture
            cluster = SimulatedCluster(picture, seed: seed)
            cluster.run(for: ClusterPicture.settling)
            firstLine = cluster.lines.count
            let ill = picture.members.filter { $0.status.name != picture.leader && ($0.isStalled || $0.failsOwnCheck) }
            if ill.isEmpty { return }
            for member in ill { repeatStall(of: member) }
            cluster.run(for: ClusterPicture.settling)
            firstLine = cluster.lines.count
        }

        private func repeatStall(of member: ClusterPicture.Member) {
            if member.isStalled { stall(member.status.name) }
            if member.failsOwnCheck, let node = survivor(member.status.name) { cluster.sicken(node, .ownCheckFails) }
        }

        private func stall(_ name: String) {
            guard let node = survivor(name), stalled.insert(name).inserted else { return }
            // What it has flushed before still reaches its standbys.
            cluster.replicate()
            cluster.sicken(node, .diskHangs)
        }

        private func begin() {
            if hasBegun { return }
            hasBegun = true
            for member in picture.members where member.status.name == picture.leader && member.answers {
                repeatStall(of: member)
                cluster.repeatObstacles(of: member)
            }
        }

        var living: [SimulatedMember] { cluster.all.filter { !$0.isHostDown } }

        func survivor(_ name: String) -> SimulatedMember? { living.first { $0.name == name } }

        func ask(_ name: String, _ request: OperatorRequest) -> Forecast {
            begin()
            let id = cluster.ask(name, request)
            var servedAt = cluster.now
            var gap = Duration.zero
            func isAnswered(_ cluster: SimulatedCluster) -> Bool {
                gap = max(gap, cluster.now - servedAt)
                if cluster.all.contains(where: \.canAcknowledge) { servedAt = cluster.now }
                return cluster.answer(id) != nil
            }
            let end = cluster.now + .seconds(200)
            while !isAnswered(cluster), cluster.now < end { cluster.run(for: .milliseconds(50)) }
            // A request that has timed out stays in the store, and may wait for a lost leader's lease to expire.
            let lease = cluster.answer(id)?.code == .unavailable ? cluster.ttl : .zero
            // The others follow, and the old leader returns.
            cluster.run(until: { [living] in $0.isHealthy(living) }, within: lease + .seconds(15))
            var forecast = result(id)
            forecast.gap = gap
            return forecast
        }

        /// The same request, scheduled two simulated seconds from now.
        func soon(_ request: RestartRequest) -> RestartRequest {
            var request = request
            request.scheduledAt = cluster.wall + .seconds(2)
            return request
        }

        func lose(_ names: Set<String>, andStore isStoreLost: Bool, stalling: Set<String> = []) -> Forecast {
            // Vary the time since the last lease renewal, because it affects the result.
            cluster.run(for: cluster.ttl / 16 * Int(seed % 4))
            firstLine = cluster.lines.count
            // The last commit before the loss has reached no standby, unless it was to wait for one.
            let streaming = living.filter { !$0.postgres.isReplicationHeld }
            for member in streaming { member.postgres.isReplicationHeld = true }
            cluster.clientsWrite(8)
            for name in names { survivor(name).map(cluster.killHost) }
            for member in streaming { member.postgres.isReplicationHeld = false }
            if isStoreLost { cluster.stopStore() }
            begin()
            for name in stalling.sorted() { stall(name) }
            let patience: Duration = stalled.isEmpty ? .zero : picture.stallLimit
            let tick = max(.milliseconds(500), cluster.ttl / 60)
            // Without the store, the leader keeps running until its lease expires.
            let calm = isStoreLost ? cluster.ttl * 3 / 2 : .seconds(15)
            let end = cluster.now + cluster.ttl * 2 + .seconds(30) + patience
            var changedAt = cluster.now
            var isTaking = true
            var gap = Duration.zero
            var texts: [String: [String]] = [:]
            while cluster.now < end, !isTaking || cluster.now - changedAt < calm {
                cluster.run(for: tick)
                if takesWrites() != isTaking {
                    isTaking.toggle()
                    changedAt = cluster.now
                }
                if !isTaking { gap = max(gap, cluster.now - changedAt + tick) }
                guard end - cluster.now < .seconds(5) else { continue }
                // One that waits may go through the same steps again and again.
                for (name, text) in standings where texts[name]?.contains(text) != true {
                    texts[name, default: []].append(text)
                }
            }
            var forecast = result(nil)
            forecast.gap = gap
            if !stalled.isEmpty, !isStoreLost { forecast.leaders = cluster.leader.map { [$0] } ?? [] }
            // If `primary_stall_timeout` is set explicitly, a standby that lacks the last commits may replace a
            // stalled leader.
            if let old = picture.leader, stalled.contains(old), cluster.leader != old, cluster.remote == nil,
                picture.settings.stallTimeout != nil, !picture.settings.synchronous.isOn
            {
                forecast.mayLoseCommits = true
            }
            if picture.commitsLocally, let old = picture.leader, forecast.leaders != [old],
                survivor(old) == nil || stalled.contains(old)
            {
                forecast.mayLoseCommits = true
            }
            // Nobody knows how much a leader that is already lost had written.
            if !picture.hasLeader, picture.settings.standbyCluster == nil,
                !forecast.leaders.allSatisfy(picture.protectsCommits)
            {
                forecast.mayLoseCommits = true
            }
            forecast.standings = forecast.standings.map {
                ($0.member, (texts[$0.member] ?? [$0.text]).joined(separator: "; "))
            }
            return forecast
        }

        /// Writes to the primary. Returns whether a client would be told that its commit is safe, or whether a standby
        /// cluster receives it.
        private func takesWrites() -> Bool {
            if cluster.remote != nil {
                cluster.writeRemotely(8)
                guard let leader = standbyLeader.flatMap(survivor) else { return false }
                return leader.postgres.isStreaming && !stalled.contains(leader.name)
            }
            cluster.clientsWrite(8)
            return living.contains { $0.canAcknowledge && cluster.isAcknowledged(by: $0) }
        }

        func result(_ id: RequestID?) -> Forecast {
            var forecast = Forecast()
            // A former primary does not exit while its disk hangs.
            let writer: String? = living.first(where: \.canAcknowledge)?.name ?? cluster.primary
            forecast.leaders = (writer ?? standbyLeader).map { [$0] } ?? []
            forecast.takesWrites = takesWrites()
            forecast.answer = id.flatMap(cluster.answer)
            forecast.steps = cluster.lines[firstLine...]
                .filter { $0.decision.weight != .routine && !isStopped($0.node) }
                .map { Forecast.Step(member: $0.node, decision: $0.decision) }
            forecast.standings = standings
            if let leader = cluster.leader.flatMap(survivor) {
                forecast.whyLeaderStays = leader.machine?.status.health.stall?.stays
            }
            forecast.mayLoseCommits = cluster.clients.lostBytes > lostBytes
            firstLine = cluster.lines.count
            lostBytes = cluster.clients.lostBytes
            return forecast
        }

        private var standings: [(member: String, text: String)] {
            living.compactMap { member in
                if isStopped(member.name) {
                    return (member.name, "PostgreSQL is not running, and is assumed to stay down")
                }
                return member.machine?.standing.map { (member.name, $0.text) }
            }
        }

        /// The simulation keeps a stopped server down by letting every start, rewind and base backup fail. The member's
        /// decisions are about these invented failures, so they are not reported.
        private func isStopped(_ name: String) -> Bool {
            picture.members.contains { $0.status.name == name && $0.isStopped }
        }

        private var standbyLeader: String? { cluster.remote == nil ? nil : cluster.leader }
    }
}
