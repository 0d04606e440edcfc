import ClusterModel

/// Carries out what ``StepDown`` has decided.
extension HAMachine {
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
