import ClusterModel
import HighAvailability
import Simulation

/// A fault of one member that nobody repairs, and an ordinary event around it.
package struct LastingFault: Sendable, CustomStringConvertible {
    /// A new kind needs a case here, in `SimulatedCluster.inflict`, and perhaps in `SimulatedMember.canLead`.
    package enum Kind: String, CaseIterable, Sendable {
        case hostLost, hostFrozen, agentDead, agentFrozen, guardDead, guardFrozen
        case cutFromStore, cutFromPeers, cutFromEverything
        /// The member receives nothing from the others, or they receive nothing from it.
        case deaf, mute
        case stateDirFull, stateDirHangs, promotionFails
        /// The host reboots with older data, or with an older snapshot of all its disks.
        case dataRestored, hostRolledBack
        case diskHangs, diskReadOnly, postmasterStopped, serverFrozen, recoveryHangs, smartShutdown, ownCheckFails
        /// The one fault that ends: the disk hangs, and answers again at about the moment of the failover.
        case diskWakes
        case loginsFail

        var sickness: Sickness? { self == .diskWakes ? .diskHangs : Sickness(rawValue: rawValue) }
    }

    /// Which member has the fault, by its role when the run begins.
    package enum Role: String, CaseIterable, Sendable {
        case leader, synchronousStandby, otherStandby
    }

    /// Something that a healthy cluster survives. It ends by itself.
    package enum Trigger: String, CaseIterable, Sendable {
        case switchover, switchoverToFaultyMember, leaderReboots, leaderAgentStops, leaderAgentCrashes
        case leaderServerCrashes, pause, pausedUpgrade, standbyAgentStops
    }

    package var kind: Kind
    package var role: Role
    /// When the fault begins, counted from the moment at which the cluster is ready.
    package var at: Duration
    /// A random number for details.
    package var choice: UInt64
    package var trigger: Trigger?
    package var triggerAt = Duration.zero
    package var triggerLasts = Duration.zero

    package init(kind: Kind, role: Role, at: Duration, choice: UInt64 = 0) {
        self.kind = kind
        self.role = role
        self.at = at
        self.choice = choice
    }

    package var description: String {
        let fault = "\(at.milliseconds) ms: \(kind.rawValue) on the \(role.rawValue) for ever"
        guard let trigger else { return fault }
        return "\(fault); \(triggerAt.milliseconds) ms: \(trigger.rawValue) for \(triggerLasts.milliseconds) ms"
    }
}

extension Scenario {
    /// A run in which one fault lasts for ever.
    package static func lasting(seed: UInt64, store name: String? = nil) -> Scenario {
        var random = SplitMix(seed: seed &* 0xD1B5_4A32_D192_ED03 ^ 0x1A57)
        var scenario = Scenario(seed: seed)
        scenario.members = random.pick([2, 2, 3, 3, 3, 3, 3, 4, 5]) ?? 3
        scenario.ttl = .seconds(random.pick([3, 4, 5]) ?? 4)
        scenario.loopWait = scenario.ttl >= .seconds(5) ? .seconds(2) : .seconds(1)
        scenario.store = store(named: name, &random)
        scenario.maximumLag = random.pick([16_384, 1_048_576, 1_048_576]) ?? 1_048_576
        scenario.checkTimeline = random.percent(30)
        scenario.primaryStartTimeout = .seconds(random.pick([0, 3, 10]) ?? 3)
        scenario.hasPrePromote = random.percent(15)
        scenario.hasHooks = random.percent(10)
        scenario.usesRewind = random.percent(85)
        scenario.isSynchronous = random.percent(60)
        scenario.synchronous = synchronous(seed: seed)
        if scenario.isSynchronous, random.percent(40) { scenario.takeoverAfter = .seconds(1) }
        scenario.hasFailsafe = random.percent(35)
        scenario.hasMajority = random.percent(40)
        scenario.clocksDrift = random.percent(30)
        scenario.jitter = random.duration(upTo: .milliseconds(5))
        scenario.writeEvery = .milliseconds(250)
        scenario.priorities = (0..<scenario.members).map { _ in random.percent(15) ? 2 : 1 }
        if scenario.members > 2, random.percent(15) { scenario.noFailover = [scenario.members - 1] }
        if random.percent(50) { scenario.tune(&random) }
        var fault = LastingFault(
            kind: random.pick(LastingFault.Kind.allCases) ?? .hostLost,
            role: random.pick(LastingFault.Role.allCases) ?? .leader,
            at: .seconds(1) + random.duration(upTo: .seconds(2)), choice: random.next())
        if random.percent(80) { fault.trigger = random.pick(LastingFault.Trigger.allCases) }
        // The two begin almost together, or one after the other in either order.
        let gap = random.duration(upTo: random.percent(40) ? .milliseconds(300) : scenario.ttl * 3 / 2)
        fault.triggerAt = fault.at
        if random.percent(35) { fault.at += gap } else { fault.triggerAt += gap }
        fault.triggerLasts = scenario.ttl / 2 + random.duration(upTo: scenario.ttl * 2)
        if fault.trigger == .pausedUpgrade { fault.triggerLasts += scenario.ttl * 2 }
        if fault.kind.sickness != nil {
            scenario.tuning.stallTimeout = random.percent(25) ? nil : .seconds(2 + random.below(2))
        }
        scenario.lasting = fault
        return scenario
    }
}

extension SimulatedCluster {
    /// Schedules the fault and its trigger. Returns the member that has the fault, and when the last step has happened.
    func schedule(_ fault: LastingFault) -> (victim: SimulatedMember, over: Instant) {
        let first = leader.flatMap(member) ?? all[0]
        let standbys = all.filter { $0 !== first }
        let voters = store.sync?.value.standbys ?? []
        let matching = standbys.filter { voters.contains($0.name) == (fault.role == .synchronousStandby) }
        var draw = SplitMix(seed: fault.choice)
        let victim = fault.role == .leader ? first : draw.pick(matching) ?? draw.pick(standbys) ?? first
        let backup = MemberBackup(
            fault.kind == .hostRolledBack ? .host : .data(asStandby: draw.percent(75)), of: victim)
        let reboot = draw.duration(upTo: ttl * 2)
        after(fault.at) { [unowned self, unowned victim] in
            self.tally["lasting \(fault.kind.rawValue)", default: 0] += 1
            self.onLine?("FAULT \(fault.kind.rawValue) \(victim.name) for ever")
            self.inflict(fault, on: victim, backup: backup, reboot: reboot)
        }
        let isRestore = fault.kind == .dataRestored || fault.kind == .hostRolledBack
        var over = fault.at + (isRestore ? reboot : .zero)
        if let trigger = fault.trigger {
            let standby = draw.pick(standbys.filter { $0 !== victim }) ?? victim
            after(fault.triggerAt) { [unowned self, unowned victim, unowned standby] in
                self.pull(trigger, of: fault, victim: victim, standby: standby)
            }
            over = max(over, fault.triggerAt + fault.triggerLasts)
        }
        // A paused upgrade begins within a second.
        return (victim, now + over + .seconds(1))
    }

    private func inflict(_ fault: LastingFault, on node: SimulatedMember, backup: MemberBackup?, reboot: Duration) {
        switch fault.kind {
        case .hostLost:
            node.staysDown = true
            killHost(node)
        case .hostFrozen:
            node.staysDown = true
            pauseHost(node)
        case .agentDead:
            node.staysDown = true
            killAgent(node)
        case .agentFrozen:
            node.staysDown = true
            freeze(node)
        case .guardDead:
            node.cannotStartGuard = true
            killGuard(node)
        case .guardFrozen: freezeGuard(node)
        case .cutFromStore: cutStore(node)
        case .cutFromPeers: cut(node, from: all, oneWay: false)
        case .cutFromEverything:
            cutStore(node)
            cut(node, from: all, oneWay: false)
        case .deaf: cut(node, from: all, oneWay: true)
        case .mute: for other in all { cut(other, from: [node], oneWay: true) }
        case .stateDirFull: setStateDisk(of: node, .full)
        case .stateDirHangs: setStateDisk(of: node, .hanging)
        case .promotionFails: node.postgres.promotionFailure = ModelPostgres.PromotionFailure(choice: fault.choice)
        case .dataRestored, .hostRolledBack:
            guard let backup else { return }
            restore(backup, on: node)
            after(reboot) { [unowned self, unowned node] in self.startHost(node) }
        case .diskHangs, .diskReadOnly, .postmasterStopped, .serverFrozen, .recoveryHangs, .smartShutdown,
            .ownCheckFails, .loginsFail, .diskWakes:
            guard let sickness = fault.kind.sickness else { return }
            sicken(node, sickness)
            if sickness == .diskHangs, (fault.choice >> 8) % 2 == 0 { setStateDisk(of: node, .hanging) }
            guard fault.kind == .diskWakes else { return }
            let limit = node.settings.stallTimeout ?? MachineSettings.defaultStallTimeout
            after(limit - .milliseconds(200) + .milliseconds((fault.choice >> 16) % 1500)) {
                [unowned self, unowned node] in
                self.setStateDisk(of: node, .working)
                self.cure(node)
            }
        }
    }

    private func pull(
        _ trigger: LastingFault.Trigger, of lasting: LastingFault, victim: SimulatedMember, standby: SimulatedMember
    ) {
        func begin(_ kind: FaultKind, on node: SimulatedMember? = nil) {
            var fault = Fault(
                kind, at: .zero, lasts: lasting.triggerLasts, target: (node ?? standby).index, choice: lasting.choice)
            fault.hitsLeader = node == nil
            self.begin(fault)
        }
        switch trigger {
        case .switchover, .switchoverToFaultyMember:
            guard let leader, self[leader].hasMachine else { return }
            let candidate = trigger == .switchover ? nil : victim.name
            onLine?("OPERATOR: switchover to \(candidate ?? "any member")")
            ask(leader, .switchover(leader: leader, candidate: candidate, scheduledAt: nil))
        case .leaderReboots: begin(.killHost)
        case .leaderAgentStops: begin(.stopAgent)
        case .leaderAgentCrashes: begin(.killAgent)
        case .leaderServerCrashes: begin(.crashServer)
        case .pause: begin(.pause, on: standby)
        case .pausedUpgrade: begin(.pausedUpgrade)
        case .standbyAgentStops: begin(.stopAgent, on: standby)
        }
    }
}
