import ClusterModel
import HighAvailability
import Simulation

/// What changes the lifetime of sessions: operators, and the administrators of the store.
extension SimulatedCluster {
    func beginSessionAct(_ fault: Fault) {
        switch fault.kind {
        case .changeTTL:
            // Nothing shorter holds through a follower of the store.
            let lifetimes: [Duration] = [.seconds(3), .seconds(5), .seconds(10)]
            change(ttl: lifetimes[Int((fault.choice >> 8) % 3)])
        case .changeSessionLimit:
            // Never too short for a lease.
            limitSessions(to: max(.seconds(3), ttl * Int(20 + (fault.choice >> 8) % 90) / 100))
            after(fault.lasts) { [unowned self] in if !self.isHealed { self.limitSessions(to: .seconds(86_400)) } }
        default: break
        }
    }

    /// The administrators give back what they had allowed.
    func endSessionActs() {
        if stores.contains(where: { $0.longest < .seconds(86_400) }) { limitSessions(to: .seconds(86_400)) }
    }

    /// An operator changes `ttl`. The members hear of it one after another.
    package func change(ttl new: Duration) {
        ttl = new
        tally["changes of ttl", default: 0] += 1
        onLine?("OPERATOR: ttl is \(new.milliseconds) ms")
        for member in all {
            member.settings.ttl = new
            deliverSettings(to: member, after: random.duration(upTo: .milliseconds(20)))
        }
    }

    /// The store's servers are restarted one after another with another limit, and their clients connect again.
    package func limitSessions(to longest: Duration) {
        onLine?("ADMINISTRATOR: sessions of \(longest.milliseconds) ms at most")
        hasLimitedSessions = true
        for number in stores.indices { stores[number].longest = longest }
        for member in all {
            after(random.duration(upTo: .seconds(1))) { [unowned self, unowned member] in self.reconnect(member) }
        }
    }
}
