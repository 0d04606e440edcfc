import ClusterModel
import HighAvailability

/// What a remedy of the agent has cost, and why it was needed.
package struct Cost: Hashable, Sendable {
    package enum Kind: String, CaseIterable, Sendable {
        case copy = "full copies of a member that had data"
        case kill = "kills of a server that was making progress"
    }

    package var kind: Kind
    package var cause: String
}

/// Counts the costs. One that no fault or order justifies is a broken promise.
extension SimulatedCluster {
    /// The rules that end work for taking too long. Other checks judge those that end a term for the lease.
    private static let timeouts: Set<RuleCode> = [
        "primary.giveWay", "primary.hangs", "primary.crashLoop", "promote.stuck", "promote.repeat", "stall.giveWay",
    ]

    func judgeCosts(_ node: SimulatedMember, _ reaction: Reaction) {
        if node.isImpeded { node.impededAt = now }
        for effect in reaction.effects {
            switch effect {
            case .startJob(_, .clone) where node.postgres.identifier != nil:
                let why = reaction.decisions.last?.text ?? "as before"
                count(.copy, causeOfCopy(node), on: node, "\(why)")
            case .stopServer(.immediate), .killPostmaster:
                guard isMakingProgress(node), node.postgres.run?.isKillCounted == false else { continue }
                node.postgres.run?.isKillCounted = true
                let decision = reaction.decisions.first { Self.timeouts.contains($0.rule) }
                count(.kill, causeOfKill(node, decision, reaction), on: node, decision?.text ?? "")
            default: break
            }
        }
    }

    private func count(_ kind: Cost.Kind, _ cause: String?, on node: SimulatedMember, _ decision: String) {
        costs[Cost(kind: kind, cause: cause ?? "not justified"), default: 0] += 1
        guard cause == nil else { return }
        let what = kind == .copy ? "is copied again" : "kills a server that makes progress"
        complain("\(node.name): \(what), which no fault justifies: \(decision)")
    }

    private func causeOfCopy(_ node: SimulatedMember) -> String? {
        let witness = node.witness
        if witness.wasAskedToReinitialize { return "an operator ordered it" }
        if !node.settings.usesRewind { return "pg_rewind is turned off" }
        if witness.hasFailedRewind { return "pg_rewind was made to fail" }
        if witness.restoredTimeline != nil { return "a restore in place" }
        if node.postgres.branchByHand != nil
            || node.marker.map({ node.doubtfulTimelines.contains(Int64($0.timeline.number)) }) == true
            || (all + [remote].compactMap(\.self)).contains(where: { node.postgres.isTwin(of: $0.postgres) })
        {
            return "a timeline's number may have been used twice"
        }
        if witness.hasHeardOfFork { return "its upstream has other WAL on the same timeline" }
        if witness.hasUnusableData { return "the WAL that it needs is gone, or its data is damaged" }
        return witness.exits > 1 ? "PostgreSQL keeps exiting on a part of a timeline" : nil
    }

    func isMakingProgress(_ node: SimulatedMember) -> Bool {
        guard let run = node.postgres.run, now - node.impededAt > .seconds(3) else { return false }
        return run.workLeft > .zero || node.canAcknowledge
    }

    private func causeOfKill(_ node: SimulatedMember, _ timeout: Decision?, _ reaction: Reaction) -> String? {
        guard let timeout else {
            let isOrdered = reaction.decisions.contains { $0.rule == "stall.ordered" }
            return isOrdered ? "an operator ordered a failover" : "it had to be fenced"
        }
        if timeout["timeout_ms"] != nil { return "the timeout of a request for a restart" }
        // The agent may not have heard yet that the recovery has ended.
        guard node.postgres.run?.recoversFromCrash == true, timeout["primary_start_timeout_ms"] != nil else {
            return nil
        }
        let isRepeated = node.witness.crashFailover?.counts(at: wall + node.wallOffset, key: nil) == true
        return isRepeated ? nil : "crash recovery exceeded primary_start_timeout"
    }
}

extension SimulatedMember {
    fileprivate var isImpeded: Bool {
        sickness != nil || isServerFrozen || isHostPaused || postgres.hangsInStop || postgres.hasFrozenReceiver
            || postgres.hangingCommand != nil || hangingJobs != nil || stateDisk.isHanging
    }
}
