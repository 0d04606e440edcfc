import ClusterModel
import HighAvailability
import Simulation

/// What operators do without asking the agent, and their procedures.
extension SimulatedCluster {
    func beginAct(_ fault: Fault, _ node: SimulatedMember) {
        // Operators are at work on a host that works.
        guard !node.isHostDown, !node.isHostPaused else { return }
        var draw = SplitMix(seed: fault.choice)
        // `pg_ctl restart` may be faster than the agent's own start, or slower.
        let pause: Duration =
            draw.percent(50) ? draw.duration(upTo: .milliseconds(15)) : draw.duration(upTo: .milliseconds(200))
        func startAfter(_ delay: Duration) {
            after(delay) { [unowned self, unowned node] in self.startByHand(node) }
        }
        switch fault.kind {
        case .stopByHand:
            cleanStop(node) {}
            // During a pause nobody else starts it again.
            startAfter(fault.lasts)
        case .startByHand: startWhenDown(node, until: now + fault.lasts)
        case .restartByHand: cleanStop(node) { startAfter(pause) }
        case .killByHand:
            crashPostgres(node)
            startAfter(pause)
        case .promoteByHand: promoteByHand(node)
        case .renameMember: rename(node, resume: draw.percent(70))
        default: break
        }
    }

    /// An operator who sees that a server is down, and starts it.
    private func startWhenDown(_ node: SimulatedMember, until end: Instant) {
        if node.postgres.run == nil { return startByHand(node) }
        guard now < end else { return }
        after(.milliseconds(20)) { [unowned self, unowned node] in self.startWhenDown(node, until: end) }
    }

    /// A cluster has no leader, and a renamed member reports that the key `failsafe` does not list it. The operator does
    /// what that message says, and turns failsafe mode off. Returns whether that was the case.
    func turnFailsafeOffIfUnlisted(_ living: [SimulatedMember]) -> Bool {
        let isUnlisted = living.contains {
            $0.wasRenamed && $0.witness.hasReportedUnlisted && store.failsafe?.value[$0.name] == nil
        }
        guard isExcused(.unlistedName, if: store.leader == nil && isUnlisted) else { return false }
        onLine?("OPERATOR: failsafe mode is off")
        for setting in ["failsafe_mode", "failsafe_majority"] {
            store.setConfiguration(setting, false, ifLost: all.first?.settings.bootstrapConfiguration)
        }
        signalAll()
        return true
    }

    /// The agent ends without its PostgreSQL, gets another name in its file, and starts again.
    func rename(_ node: SimulatedMember, resume: Bool) {
        guard mayRename(node) else { return }
        killAgent(node)
        changeName(of: node)
        followAdviceAfterRename()
        after(.milliseconds(200)) { [unowned self, unowned node] in
            // The saved session has the keys of the old name.
            self.start(node, resume: resume)
        }
    }

    /// The agent ends after a few more events, wherever that is in its work, and is started again at once.
    func beginAgentRestart(_ fault: Fault, _ node: SimulatedMember) {
        node.eventsUntilRestart = 1 + Int((fault.choice >> 8) % 40)
    }

    /// An upgrade during a pause in which the leader's agent returns late. Its leader key expires, the agents of some
    /// standbys are restarted, and the operator resumes the cluster while the old primary still runs without an agent.
    func beginPausedUpgrade(_ fault: Fault) {
        guard let holder = leader.flatMap(member), holder.hasMachine else { return }
        var draw = SplitMix(seed: fault.choice)
        ask(holder.name, .patchConfiguration(["pause": true]))
        let stopsAt = draw.duration(upTo: .seconds(1))
        after(stopsAt) { [unowned self, unowned holder] in
            guard !self.isHealed else { return }
            if fault.choice % 2 == 0 { self.deliver(holder, .stopAsked) } else { self.killAgent(holder) }
        }
        let resumesAt = stopsAt + fault.lasts * 2 / 3
        for node in all where node !== holder && draw.percent(70) {
            after(stopsAt + draw.duration(upTo: resumesAt)) { [unowned self, unowned node] in
                if !self.isHealed { self.restartAgent(node) }
            }
        }
        after(resumesAt) { [unowned self] in self.takeBackPause() }
        after(stopsAt + fault.lasts) { [unowned self, unowned holder] in self.start(holder, resume: true) }
    }

    /// An operator gives `ttl` in milliseconds, and corrects it later.
    func beginMistakenTTL(_ fault: Fault) {
        let usual = ttl
        // The agent's configuration limits it before the state machine receives it.
        change(ttl: min(.seconds(30_000), LeaseDeadlines.longestLifetime))
        after(fault.lasts) { [unowned self] in self.change(ttl: usual) }
    }
}
