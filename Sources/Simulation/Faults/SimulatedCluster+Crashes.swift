import ClusterModel
import HighAvailability

/// Crashes, and the work after them that takes long but makes progress.
extension SimulatedCluster {
    static let replayStep: Duration = .milliseconds(500)

    /// Does one step of the running server's replay. Returns false if none was left.
    func replaysOn(_ node: SimulatedMember) -> Bool {
        guard let left = node.postgres.run?.workLeft, left > .zero else { return false }
        node.postgres.run?.workLeft = isHealed ? .zero : left - Self.replayStep
        // The agent looks every two seconds.
        guard left.milliseconds % 2000 < Self.replayStep.milliseconds else { return true }
        deliverInOrder(node, .replayAdvanced)
        if let job = node.job { deliverInOrder(node, .jobProgress(job.id, ["step": "replaying WAL", "file": "next"])) }
        return true
    }

    /// Whether a command of the recovery has made the server exit.
    @discardableResult
    package func exitsByCommand(_ node: SimulatedMember) -> Bool {
        let commands = node.postgres.fatalCommands.subtracting(node.postgres.run?.leftOut ?? [])
        guard let command = RecoveryCommand.allCases.first(where: commands.contains) else { return false }
        crash(node, exit: "exited with status 1")
        let file = command == .restore ? "000000010000000000000003" : nil
        deliverInOrder(node, .exitExplained(.command(command, file: file, why: "command not found")))
        return true
    }

    /// One backend of a primary crashes. The postmaster ends all sessions, and recovers by itself.
    func crashBackend(_ node: SimulatedMember) {
        guard var run = node.postgres.run, node.canAcknowledge, node.sickness == nil else { return }
        watchHealth(node)
        (run.isReady, run.hasCrashedBackend, run.recoversFromCrash) = (false, true, true)
        run.workLeft = node.postgres.replayTakes
        node.postgres.run = run
        recover(node, run.started)
    }

    private func recover(_ node: SimulatedMember, _ started: Int) {
        after(Self.replayStep) { [unowned self, unowned node] in
            guard let run = node.postgres.run, run.started == started, !run.isKilled, !run.hasShutDown else { return }
            if node.isServerFrozen || node.isHostPaused || node.isDiskBroken || self.replaysOn(node) {
                return self.recover(node, started)
            }
            node.postgres.run?.isReady = true
            node.postgres.run?.hasCrashedBackend = false
        }
    }

    /// A query crashes whichever member is the primary, and the application repeats it.
    func beginRepeatedCrash(_ fault: Fault) {
        var draw = SplitMix(seed: fault.choice)
        let (recovery, period) = (Duration.seconds(1 + draw.below(4)), Duration.seconds(5 + draw.below(4)))
        let killsPostmaster = draw.percent(30)
        for member in all { member.postgres.replayTakes = recovery }
        for step in 0...Int(fault.lasts / period) {
            after(period * step) { [unowned self] in
                guard !self.isHealed, let node = self.all.first(where: \.canAcknowledge) else { return }
                if killsPostmaster { self.crashPostgres(node) } else { self.crashBackend(node) }
            }
        }
        after(fault.lasts) { [unowned self] in for member in self.all { member.postgres.replayTakes = .zero } }
    }

    /// The standbys have much WAL to replay, and the leader's host is lost.
    func beginReplayBacklog(_ fault: Fault, leader: SimulatedMember) {
        for member in all { member.postgres.replayTakes = fault.lasts * 2 / 3 }
        killHost(leader)
        after(fault.lasts) { [unowned self, unowned leader] in
            for member in self.all { member.postgres.replayTakes = .zero }
            if leader.isHostDown { self.startHost(leader) }
        }
    }
}

extension Scenario {
    /// In one run of twelve. Drawn separately, so that the other seeds stay the same.
    static func addCrashes(to scenario: inout Scenario) {
        var random = SplitMix(seed: scenario.seed &* 0xA24B_AED4_963E_E407 ^ 0xC2A5)
        guard random.below(12) == 0, !scenario.isStandbyCluster else { return }
        // A leader key with a mistaken `ttl` lasts as long as the operator has asked.
        guard !scenario.faults.contains(where: { $0.kind == .mistakenTTL }) else { return }
        if random.percent(50) { scenario.primaryStartTimeout = .zero }
        let at = random.duration(upTo: (scenario.faults.last?.at ?? .zero) + .seconds(1))
        let kind: FaultKind = random.percent(50) ? .repeatedCrash : .replayBacklog
        let lasts = Duration.seconds(kind == .repeatedCrash ? 12 : 30) + random.duration(upTo: .seconds(25))
        scenario.add(kind, at: at, lasts: lasts, hitsLeader: true, &random)
        scenario.faults.sort { $0.at < $1.at }
    }
}
