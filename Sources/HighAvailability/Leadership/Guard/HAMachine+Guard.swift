import ClusterModel

extension HAMachine {
    /// Tells the guard what it has to enforce. That follows from the lease and the pause.
    mutating func keepPosture() -> Instant? {
        if world.guardian.owesEnd, world.server.shutDown == nil { endTermOfGuard() }
        // The leader key is released, and only `archive_command` still runs. The last deadline would kill it.
        if world.guardian.owesEnd, world.guardian.posture == .stopping, world.lease.isNone,
            let at = world.server.shutDownAt
        {
            if world.now < at + .milliseconds(1500) { return at + .milliseconds(1500) }
            world.guardian.tell(.replica)
            emit(.posture(.replica))
        }
        guard world.guardian.isReady, world.isServerUp, world.job?.job != .bootstrap, let wanted = wantedPosture,
            world.guardian.posture != wanted
        else { return nil }
        if world.now < world.guardian.nextPostureAt { return world.guardian.nextPostureAt }
        world.guardian.tell(wanted)
        emit(.posture(wanted))
        return nil
    }

    /// Tells the guard that the term is over. It then stops PostgreSQL at once, so one that has shut down may end first: the
    /// guard's last deadline holds meanwhile.
    mutating func endTermOfGuard() {
        world.guardian.oweEnd(world.server.shutDown != nil)
        if !world.guardian.owesEnd { emit(.endTerm) }
    }

    /// nil leaves the guard as it is.
    private var wantedPosture: GuardPosture? {
        // The stop of the handover has told it.
        if world.handover?.isStoppingWrites == true || world.server.shutDown != nil || world.server.isKilled {
            return nil
        }
        // An agent that starts during a pause does not end it before it has read the store.
        if world.view == nil, world.isPaused, world.guardian.posture == .paused { return nil }
        if world.view != nil, world.isPaused {
            // A promotion or a start is enforced to its end, in a pause too.
            if world.isBecomingPrimary || world.promotion.phase != .none { return nil }
            // Until the guard knows that the promotion is over, it refuses a pause.
            if world.guardian.posture == nil, world.isRunningPrimary, let term = world.term,
                world.guardian.armedTerm == term.fence, world.now < term.deadlines.finish
            {
                return .primary
            }
            return world.awaitsUnfencedRecord ? nil : .paused
        }
        if world.guardian.posture == .paused {
            // With a lease or without: from now on the guard wants a renewal within T.
            return world.server.mayAcknowledge ? .resumed : .replica
        }
        guard let term = world.term else {
            // A primary that was found running, or must still stop: the deadline that the guard knows holds.
            return world.server.mayAcknowledge ? nil : .replica
        }
        if term.isFrozen { return .stopping }
        // The guard learns it from the start or the promote command, and once more when the server is a primary.
        if world.isBecomingPrimary { return nil }
        guard world.isRunningPrimary else { return world.sample == nil ? nil : .replica }
        if world.guardian.armedTerm != term.fence { return nil }
        return world.failsafe.isActive ? .failsafe : .primary
    }
}
