package import CLeaseGuard
package import ClusterModel
package import HighAvailability

/// The guards of the members. They run the rules of the real one; here is only what carries them out.
extension SimulatedCluster {
    // MARK: - What the agent wants

    package func arm(
        _ node: SimulatedMember, _ fence: Fence, _ deadlines: LeaseDeadlines, succeeds: Bool = false,
        shortens: Bool = false
    ) {
        judgeDeadline(node, fence, deadlines)
        guard node.guardian.isUp else { return }
        if node.guardian.offer(fence, deadlines, succeeds: succeeds, shortens: shortens) {
            readPage(node)
        } else if node.guardian.hasEnded(fence) {
            deliverInOrder(node, .guardEnded(fence), after: .milliseconds(1))
            deliverInOrder(node, .guardRefused("the term is over", armed: nil), after: .milliseconds(1))
        }
    }

    package func endTerm(_ node: SimulatedMember) {
        guard node.guardian.isUp else { return }
        node.guardian.endPage()
        readPage(node)
        guard node.job != nil, !node.isGuardFrozen, node.postgres.run == nil, let ended = node.guardian.endedTerm else {
            return
        }
        deliverInOrder(node, .guardIdle(ended), after: .milliseconds(1))
    }

    func setPosture(_ node: SimulatedMember, _ posture: GuardPosture) {
        guard node.postgres.run != nil else { return }
        if node.isGuardFrozen || !node.guardian.isUp {
            deliverInOrder(node, .postureRefused(posture, "the guard does not answer"), after: .seconds(1))
            return
        }
        if posture == .stopping {
            node.guardian.freezePage()
            readPage(node)
        }
        if posture == .resumed { node.resumedAt = now }
        let mode =
            switch posture {
            case .replica: MG_MODE_REPLICA
            case .primary: MG_MODE_PRIMARY
            case .failsafe: MG_MODE_FAILSAFE
            case .stopping: MG_MODE_STOPPING
            case .paused: MG_MODE_PAUSED
            case .resumed: MG_MODE_RESUMED
            }
        let duties = node.machine?.duties
        if let why = ask(node, MG_EVENT_MODE, mode, duties?.term, lasting: duties?.lease ?? .zero) {
            deliverInOrder(node, .postureRefused(posture, why), after: .milliseconds(1))
        } else {
            deliverInOrder(node, .postureTaken(posture), after: .milliseconds(1))
        }
        guardLogs(node)
    }

    /// For stories: the guard knows that the term is over, and the agent does not.
    package func endTermOfGuard(_ node: SimulatedMember) {
        endTerm(node)
    }

    // MARK: - Events

    /// Tells a guard that runs what has happened, or asks it. Returns why it refuses.
    @discardableResult
    package func ask(
        _ node: SimulatedMember, _ kind: mg_event_kind, _ mode: mg_mode = MG_MODE_NONE, _ fence: Fence? = nil,
        lasting duration: Duration = .zero
    ) -> String? {
        var event = mg_event(kind, at: node.local(now))
        event.mode = mode
        event.term = fence.map(mg_term.init) ?? mg_term()
        event.duration = duration.nanosecondsClamped
        event.control = control(of: node)
        event.has_agent = node.hasMachine
        let orders = node.guardian.take(event)
        carryOut(node, orders)
        return orders.refusal.map { String(cString: $0) }
    }

    /// The guard reads what the agent has written, unless its process is stopped.
    private func readPage(_ node: SimulatedMember) {
        guard runsGuard(node), let orders = node.guardian.readPage(at: node.local(now)) else { return }
        if orders.verdict != MG_UNCHANGED, orders.verdict != MG_ACCEPTED {
            judgeRefusal(node, orders.verdict)
            let armed = node.guardian.deadlines == nil ? nil : node.guardian.term
            deliverInOrder(
                node, .guardRefused(String(cString: mg_verdict_text(orders.verdict)), armed: armed),
                after: .milliseconds(1))
            node.guardian.correctPage()
        }
        carryOut(node, orders)
    }

    private func carryOut(_ node: SimulatedMember, _ orders: mg_orders) {
        if orders.arms, let fence = node.guardian.term {
            deliverInOrder(node, .guardArmed(fence), after: .milliseconds(1))
        }
        if let why = orders.stops { deliverInOrder(node, .guardStopping(String(cString: why))) }
        if orders.kills {
            crashPostgres(node)
        } else if orders.quits, node.postgres.run != nil, !node.isServerFrozen, !node.isHostPaused,
            node.sickness != .diskHangs
        {
            crash(node, exit: "ended by signal 3")
        }
        planLook(node)
    }

    /// The guard looks at the clock when its rules say so.
    private func planLook(_ node: SimulatedMember) {
        node.guardLooks += 1
        let number = node.guardLooks
        guard
            let next = node.guardian.nextLook(
                at: node.local(now), isPrimary: control(of: node) == MG_CONTROL_PRODUCTION)
        else { return }
        at(node.global(next)) { [unowned self, unowned node] in
            if node.guardLooks == number, self.runsGuard(node) { self.ask(node, MG_EVENT_TIME) }
        }
    }

    /// The guard logs a line. If it waited for a disk that hangs, neither its timer nor a signal could end it.
    func guardLogs(_ node: SimulatedMember) {
        guard ModelGuard.waitsForItsLog, node.stateDisk.isHanging, runsGuard(node) else { return }
        node.isGuardFrozen = true
        whenStateDiskAnswers(node) { [unowned self, unowned node] in self.thawGuard(node) }
    }

    /// A guard that was stopped, or whose host was, runs again.
    func catchUp(_ node: SimulatedMember) {
        guard runsGuard(node) else { return }
        readPage(node)
        // It hears now of a promotion that it has missed.
        ask(node, MG_EVENT_ALERT)
        ask(node, MG_EVENT_TIME)
    }

    /// The last process of PostgreSQL has ended.
    func serverEnded(_ node: SimulatedMember) {
        guard node.guardian.isWatching else { return }
        ask(node, MG_EVENT_POSTMASTER_ENDED)
        ask(node, MG_EVENT_SILENT)
        readPage(node)
    }

    private func runsGuard(_ node: SimulatedMember) -> Bool {
        node.guardian.isUp && !node.isGuardFrozen && !node.isHostPaused && !node.isHostDown
    }

    /// What `pg_control` says.
    private func control(of node: SimulatedMember) -> mg_control {
        guard let run = node.postgres.run, run.isPrimary else { return MG_CONTROL_STANDBY }
        return run.isReady ? MG_CONTROL_PRODUCTION : MG_CONTROL_OTHER
    }

    /// A deadline that the guard takes for another leader's would stop a healthy primary.
    private func judgeRefusal(_ node: SimulatedMember, _ verdict: mg_verdict) {
        guard verdict == MG_REFUSED_CHANGE, node.guardian.deadlines != nil, node.guardian.posture != .stopping,
            node.hasMachine, let fence = node.witness.term, fence != node.guardian.term,
            node.home > node.firstHome || node.movedBy != nil || node.linkSession > 0,
            // A standby cluster has no healthy primary.
            remote?.isSupervised != true,
            !isExcused(.paused, if: node.witness.isPaused),
            !isExcused(.serverUnheard, if: node.hasUnseenServer || node.isBeingTold)
        else { return }
        complain("\(node.name): the guard does not know that the term continues as \(fence) in another store")
    }
}
