import ClusterModel
import HighAvailability
import Simulation

/// Faults that give PostgreSQL much to recover or to replay.
extension SimulatedCluster {
    /// A query crashes whichever member is the primary, and the application repeats it.
    func beginRepeatedCrash(_ fault: Fault) {
        var draw = SplitMix(seed: fault.choice)
        let recovery = Duration.seconds(1 + draw.below(4))
        let period = Duration.seconds(5 + draw.below(4))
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
        for member in all {
            member.postgres.replayTakes = fault.lasts * 2 / 3
            member.limitSilenceBeforeReplay()
        }
        killHost(leader)
        after(fault.lasts) { [unowned self, unowned leader] in
            for member in self.all { member.postgres.replayTakes = .zero }
            if leader.isHostDown { self.startHost(leader) }
        }
    }
}

extension SimulatedMember {
    /// With a short `primary_stall_timeout`, a promotion that shows no progress for 10 s counts as hanging. The replay that would
    /// follow has not begun by then.
    func limitSilenceBeforeReplay() {
        guard postgres.replayTakes > .zero, settings.stallTimeout ?? .zero > .zero else { return }
        postgres.promoteTakes = min(postgres.promoteTakes, .seconds(7))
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
