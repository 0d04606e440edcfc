import ClusterModel

/// When a leader may change to another session with its store.
enum SessionRules {
    /// Why it may not, or why a change that has begun is given up; nil if it may.
    static func obstacle(_ world: World) -> String? {
        guard let term = world.term, !term.isFrozen, world.isLeaderKeyOurs, let view = world.view,
            view.leader?.fence == term.fence
        else { return "this member does not hold the leader key" }
        if world.isPaused { return "the cluster is paused" }
        if world.handover != nil { return "a switchover is in progress" }
        if world.stopping.isAsked { return "this agent is stopping" }
        if world.migration != nil || world.migrations.preparing != nil || view.migration?.state == .leaving {
            return "the cluster is moving to another store"
        }
        if world.promotion.phase != .none || world.bootstrap.version != nil {
            return "PostgreSQL is becoming a primary"
        }
        if let job = world.job?.job, !job.onlyWritesSettings { return "\(job.name) is under way" }
        if world.failsafe.lastRound > 0 { return "failsafe mode is active" }
        if world.rollback.loss != nil { return "the store has lost data, which is still being restored" }
        if let trouble = world.store.trouble { return "\(world.store.condition): \(trouble)" }
        if world.settings.requiresGuard, world.guardian.armedTerm != term.fence {
            return "the guard does not enforce the lease yet"
        }
        return nil
    }

    /// Why a change that has begun is cancelled; nil if it goes on.
    static func objection(_ world: World, to change: SessionChange, _ term: Term) -> String? {
        // No read is needed to tell that neither has the keys.
        if change.isMoving { return change.facts == nil && change.formerLost != nil ? "both sessions were lost" : nil }
        if let refusal = change.refusal { return "the guard refuses an earlier deadline: \(refusal)" }
        if world.now >= change.deadline { return "it did not finish in time" }
        if let why = obstacle(world) { return why }
        if let last = lastMove(change, term), world.now >= last { return "there is too little time left for it" }
        return nil
    }

    /// Until when the keys may be moved. After this, a slow store would cost more than the change is worth.
    static func lastMove(_ change: SessionChange, _ term: Term) -> Instant? {
        guard case .aligning = change.phase, let next = change.deadlines else { return nil }
        return term.deadlines.finish - margin(.both(term.deadlines, next))
    }

    /// Whether nothing is on its way through the present session, and the view is up to date.
    static func isQuiet(_ world: World) -> Bool {
        world.store.commits.isEmpty && world.isViewFresh && world.requests.pending.allSatisfy { $0.commit == nil }
            && world.view?.member(world.me)?.session == world.store.facts?.id
    }

    /// What must be left of a lease when the keys are moved.
    static func margin(_ deadlines: LeaseDeadlines) -> Duration { max(deadlines.granted / 8, .milliseconds(300)) }
}
