import ClusterModel

/// Why a leader without a working server does not step down.
package struct Stay: Hashable, Sendable {
    let cause: StepDown.Cause
    let reason: String
}

/// The reason that was last logged for each cause, until the leader's server works again or the term ends.
struct Stays: Hashable, Sendable {
    private var reasons: [StepDown.Cause: String] = [:]

    func isNews(_ stay: Stay) -> Bool {
        switch stay.cause {
        // The server runs, and the reports of its stall, its disk or its waiting commits explain the rest.
        case .stall, .healthCheck, .poorHost, .blockedCommits: false
        default: reasons[stay.cause] != stay.reason
        }
    }

    mutating func note(_ stay: Stay) {
        reasons[stay.cause] = stay.reason
    }
}

/// Keeps ``StepDown`` informed, and carries out what it has decided.
extension HAMachine {
    private static let askInterval: Duration = .seconds(2)

    /// A leader without a working server asks the others, because an idle connection shows the loss of a host only late.
    mutating func keepSuccessorsAsked() -> Instant? {
        guard let since = world.missingPrimary.outOfServiceSince else {
            world.stays = Stays()
            return nil
        }
        // A handover asks by itself, and most promotions are over within a second.
        guard world.handover == nil, !world.isPaused else { return nil }
        let due = max(since + .seconds(1), world.health.askedAt + Self.askInterval)
        guard world.now >= due else { return due }
        world.health.asked(at: world.now)
        askPeers()
        return world.now + Self.askInterval
    }

    /// Returns true, so that the next rule gets its turn.
    mutating func noteStay(_ stay: Stay) -> Bool {
        world.stays.note(stay)
        return true
    }

    mutating func resign(_ resignation: Resignation) -> Bool {
        guard let term = world.term else { return false }
        switch resignation.cause {
        case .stall, .healthCheck: recordStallFailover(term)
        case .blockedCommits: world.synchrony.gaveWay(at: world.now)
        default: break
        }
        switch resignation.exit {
        case .switchover:
            world.upkeep.moved(nextAt: world.now + DiskSpaceSwitchover.nextMove)
            requestSwitchover(to: nil)
            return false
        case .kill: killPrimary()
        case .stop: break
        }
        if resignation.sitsOut > 0 { world.lease.sitOut(until: world.now + world.settings.ttl * resignation.sitsOut) }
        // Nothing has to be stopped.
        let isDown = world.control != nil && world.job == nil && resignation.sitsOut == 0
        if isDown { release() } else { end(term, resignation.reason) }
        return true
    }

    /// An operator has ordered a failover, and there is no primary that could hand over.
    mutating func obeyOrder() -> Bool {
        // The request stays in the store, and is answered when its candidate leads.
        world.succession.endHandover()
        world.health.gaveWay()
        killPrimary()
        return perform(.abandonTerm("PostgreSQL is stalled"))
    }

    /// Nothing here touches a disk: PostgreSQL only gets signals.
    private mutating func killPrimary() {
        if world.isServerUp, world.server.mayAcknowledge { emit(.killPostmaster) }
    }
}
