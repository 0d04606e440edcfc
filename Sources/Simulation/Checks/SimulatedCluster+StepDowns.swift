import ClusterModel
import HighAvailability

/// Since when parts of a member have been out of action.
struct Absence {
    private(set) var agent: Instant?
    private(set) var standby: Instant?
    private(set) var store: Instant?
    /// When its agent first got a view with the present pause.
    private(set) var pause: Instant?
    /// When its agent was last seen out of action, and so could not observe the others.
    private(set) var blindAt = Instant.distantPast

    mutating func note(hasAgent: Bool, hasStandby: Bool, hasStore: Bool, isPaused: Bool, at now: Instant) {
        agent = hasAgent ? nil : agent ?? now
        standby = hasAgent && hasStandby ? nil : standby ?? now
        store = hasStore ? nil : store ?? now
        pause = isPaused ? pause ?? now : nil
        if !hasAgent { blindAt = now }
    }
}

/// A leader does not step down by choice while no other member could be elected.
///
/// The decision is judged when it is made, by the models and not by what the leader believes. Later faults do not count against
/// it, and neither does the result of the election, which the former leader may win.
extension SimulatedCluster {
    private static let switchovers: Set<RuleCode> = ["stall.switchover", "leader.move"]
    private static let failovers: Set<RuleCode> = [
        "stall.giveWay", "primary.giveWay", "primary.hangs", "primary.crashLoop", "primary.diskFull", "sync.giveWay",
        "standbyLeader.giveWay",
    ]

    func judgeStepDowns(_ node: SimulatedMember, _ reaction: Reaction) {
        for member in all {
            let run = member.postgres.run
            member.absence.note(
                hasAgent: member.hasMachine && !member.isFrozen && !member.isHostPaused,
                hasStandby: run?.isPrimary == false && run?.isReady == true, hasStore: member.storeReachable,
                isPaused: member.witness.isPaused, at: now)
        }
        // The rules for a stuck promotion use two of these codes too, and name no successor. Another program's members have no model.
        for decision in reaction.decisions where decision["successor"] != nil && aliens.isEmpty {
            guard Self.failovers.contains(decision.rule) || Self.switchovers.contains(decision.rule) else { continue }
            tally["step-downs by choice", default: 0] += 1
            let endsWork =
                Self.failovers.contains(decision.rule) && decision.rule != "sync.giveWay" && isMakingProgress(node)
            guard !couldReplace(node, by: decision.rule, endsWork: endsWork) else { continue }
            let what = endsWork ? "ends work that makes progress" : "steps down"
            complain("\(node.name): \(what) although no other member could be elected: \(decision.text)")
        }
    }

    /// - Parameter endsWork: then a server that is down does not count, although it might start.
    private func couldReplace(_ node: SimulatedMember, by rule: RuleCode, endsWork: Bool) -> Bool {
        if endsWork, let since = node.absence.store, now - since > ttl { return false }
        // How long the leader may need to notice a loss. One that reaches nobody learns it from the expiry of a key.
        let notice = rule == "sync.giveWay" ? ttl * 4 : silenceTakes + .seconds(4)
        // An agent discards a view that is older than its own last write, and reads again.
        if let since = node.absence.pause, now - since > notice { return false }
        let present = all.filter { member in
            guard member !== node else { return !endsWork }
            guard let since = endsWork ? member.absence.standby : member.absence.agent else { return true }
            return now - max(since, node.absence.blindAt) < notice
        }
        return syncStates(after: node).contains { sync in
            present.contains { heir in
                guard heir !== node, !heir.settings.tags.isNoFailover, sync.admits(heir.name) else { return false }
                let votes = present.count { $0 !== heir && sync.standbys.contains($0.name) }
                return votes >= sync.quorum || sync.leader == heir.name || Self.switchovers.contains(rule)
            }
        }
    }

    /// What the key `sync` may say in the election. A leader that was not promoted restores the former value.
    private func syncStates(after node: SimulatedMember) -> [SyncState] {
        let mode = ClusterMode(configuration: store.configuration?.value)
        guard mode.isSynchronous, !mode.isStandbyCluster, node.settings.synchronous.isOn, let sync = store.sync?.value
        else { return [SyncState()] }
        let record = store.promotions?.value.records.max { $0.key < $1.key }?.value
        return [sync, record?.leader == node.name && record?.isMade == false ? record?.formerSync : nil].compactMap(
            \.self)
    }
}
