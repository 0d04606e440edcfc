import ClusterModel

/// The exit of the agent, and what callback scripts hear when no stop or start of PostgreSQL tells them that this
/// member is no longer the primary.
extension HAMachine {
    /// PostgreSQL crashed as the primary, and another member leads. As long as the lease is held, it is started again
    /// instead.
    mutating func keepCallbacks() {
        noteStandbyRole()
        guard !world.isServerUp, world.lease.isNone, let leader = world.view?.leader, leader.name != world.me else {
            return
        }
        announceDemotion(because: "\(leader.name) is the leader, and PostgreSQL is not running on this member")
    }

    /// A standby becomes the leader of a standby cluster, or ceases to be it, while PostgreSQL goes on.
    private mutating func noteStandbyRole() {
        guard world.isRunningStandby, world.job == nil, !world.callbacks.isStopped else { return }
        switch world.callbacks.role {
        case .replica? where world.isStandbyLeader:
            tellScripts(.standbyLeader, because: world.callbacks.leadCause) { $0.became(.standbyLeader) }
        // Without another leader, nothing has changed for clients.
        case .standbyLeader? where world.term == nil && world.isLedByOther:
            tellScripts(.replica, because: "another member leads the standby cluster") { $0.became(.replica) }
        default: break
        }
    }

    /// Runs `on_role_change demoted` if the scripts still believe that this member is the primary.
    mutating func announceDemotion(because cause: String) {
        guard world.callbacks.saysPrimary else { return }
        tellScripts(.demoted, because: cause) { $0.demoted() }
    }

    /// Exits the agent. After a failure PostgreSQL is left to the guard, which stops a primary at its last deadline.
    mutating func leave(_ code: Int32, _ why: String) {
        if code != 0 || !world.isServerUp { announceDemotion(because: why) }
        emit(.exit(code, why))
        world.stopping.leave()
    }

    /// Notes since when an agent that was asked to stop has been waiting. `StoppingRules` limits these times.
    mutating func noteLeaving() {
        guard world.stopping.isAsked else { return }
        world.stopping.note(isStuck: StoppingRules.isStuck(world), at: world.now)
        let isIdle = world.dataDirectory != nil && world.job == nil
        world.stopping.note(isSettling: isIdle && StoppingRules.awaitSuccessor(world) == nil, at: world.now)
    }
}

// MARK: - Intentions

extension HAMachine {
    /// The end of the agent.
    mutating func carryOutExit(_ intention: Intention) -> Bool {
        switch intention {
        case .exit(let code, let why): leave(code, why)
        case .leaveRunning:
            send(.closeSession(abandon: true))
            leave(0, "exited during a pause; PostgreSQL keeps running")
        case .leave:
            // The next agent can resume a session that still has the leader key, unless a request to end it is on its way.
            let keepsKey = world.withholdsKey || StoppingRules.hasWaitedInVain(world)
            send(.closeSession(abandon: world.isLeaderKeyOurs && keepsKey))
            leave(0, "stopped")
        default: break
        }
        return false
    }
}
