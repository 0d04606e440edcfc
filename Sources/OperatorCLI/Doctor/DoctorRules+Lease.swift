import ClusterModel
import ClusterReports
import HighAvailability
import PluginInterfaces

extension DoctorRules {
    static func lease(_ facts: StoreFacts) -> [DoctorFinding] {
        guard facts.error == nil else { return [] }
        var found = facts.timingComplaints.map { DoctorFinding(.lease, .warning, $0) }
        if let error = facts.sessionError {
            found.append(
                DoctorFinding(
                    .lease, .error, "cannot open a session: \(error)",
                    remedy: "without a session this member can neither become the leader nor register in the cluster"))
        }
        guard let lease = facts.lease else { return found }
        let granted = lease.granted
        guard let plan = lease.plan else {
            found.append(DoctorFinding(.lease, .error, LeaseDeadlines.refusal(granted: granted)))
            return found
        }
        let origin = Instant(nanoseconds: 0)
        let deadlines = LeaseDeadlines(notExpiredBefore: origin + granted - lease.lag, granted: granted)
        func at(_ instant: Instant) -> String { (instant - origin).secondsText }
        let behind =
            lease.intervalsBehind > 0 ? " (counted from \(lease.intervalsBehind) renewals before the last)" : ""
        found.append(
            DoctorFinding(
                .lease, .fine,
                "ttl is \(lease.asked.secondsText) (\(facts.timingSource)); the store grants \(granted.secondsText), renewed "
                    + "every \(plan.interval.secondsText)\(behind); without a renewal PostgreSQL gets a fast shutdown after "
                    + "\(at(deadlines.finish)), SIGQUIT after \(at(deadlines.quit)), SIGKILL after \(at(deadlines.kill))"
            ))
        if granted > lease.asked + .milliseconds(5) {
            found.append(
                DoctorFinding(
                    .lease, .warning,
                    "the store grants \(granted.secondsText) instead of the ttl of \(lease.asked.secondsText): a failover "
                        + "takes that much longer",
                    remedy: "lower the minimum session timeout of the store's servers, or increase ttl"))
        }
        return found + outage(lease, plan, section: facts.section)
    }

    /// Reports a lease that does not outlast an outage of `retry_timeout`.
    private static func outage(_ lease: StoreFacts.Lease, _ plan: RenewalPlan, section: String) -> [DoctorFinding] {
        if plan.isEnough { return [] }
        let needed = RenewalPlan.shortestLease(outlasting: lease.outage, ttl: lease.asked)
        let isBehind = lease.intervalsBehind > 0 || lease.lag > .zero
        let cause =
            isBehind && section == "zookeeper"
            ? "while the leader is connected to a ZooKeeper follower" : "with a lease of \(lease.granted.secondsText)"
        let remedy =
            if section == "consul" {
                "lower retry_timeout: Consul allows no lock delay above 60 s, and so no longer lease"
            } else if lease.granted < needed || lease.granted < lease.asked - .milliseconds(5) {
                "let the store's servers grant sessions of \(lease.asked.secondsText), or lower retry_timeout"
            } else if section == "zookeeper" {
                "set zookeeper.tick_time to the servers' tickTime; if it is set, increase ttl or lower tickTime"
            } else {
                "increase ttl, or lower retry_timeout"
            }
        return [
            DoctorFinding(
                .lease, .warning,
                "\(cause), an outage of the store that is longer than \(plan.outlasts.secondsText) can end the lease, although "
                    + "retry_timeout is \(lease.outage.secondsText)", remedy: remedy)
        ]
    }

    /// Reports the shortest `ttl` that the store allows. Applies only if no member runs Patroni, which has a minimum.
    static func shortestLease(_ facts: StoreFacts, _ host: HostFacts?) -> [DoctorFinding] {
        guard let now = facts.lease, let shortest = facts.shortest else { return [] }
        func stop(_ lease: Duration) -> Duration {
            let origin = Instant(nanoseconds: 0)
            return LeaseDeadlines(notExpiredBefore: origin + lease, granted: lease).finish - origin
        }
        func renewals(_ lease: StoreFacts.Lease) -> Int {
            Int((.seconds(60) / (lease.plan?.interval ?? lease.wishedInterval)).rounded())
        }
        var seconds = (shortest.granted.milliseconds + 999) / 1000
        // Two renewals must fit into the lease, with a margin for a late one. The store's tick may be too long for
        // that.
        while stop(.seconds(seconds)) < shortest.wishedInterval * 5 / 2, seconds < 60 { seconds += 1 }
        let lease = Duration.seconds(seconds)
        guard lease < now.granted else {
            return [
                DoctorFinding(
                    .lease, .fine,
                    "lowering ttl would not help: with this store, a lease cannot be shorter than \(lease.secondsText)")
            ]
        }
        let takeover = facts.takeover.including(host)
        let (before, after) = (takeover.outage(lease: takeover.lease ?? now.granted), takeover.outage(lease: lease))
        guard after.duration < before.duration else {
            return [
                DoctorFinding(
                    .lease, .fine,
                    "lowering ttl would not help: takeover_after replaces a lost leader at least as soon as the shortest "
                        + "lease, of \(lease.secondsText), would expire")
            ]
        }
        // What keeps a takeover from happening may pass, as the lack of a standby does. A short lease has its price for good.
        let isObstructed = takeover.isOn && !takeover.obstacles.isEmpty
        let condition = isObstructed ? "as long as takeover_after has no effect, " : ""
        var future = shortest
        future.granted = lease
        let third = max(1, seconds / 3)
        future.outage = .seconds(third)
        return [
            DoctorFinding(
                .lease, .fine,
                "the shortest ttl that this store allows is \(seconds): \(condition)the loss of the leader's host would then stop writes for about "
                    + "\(after.duration.secondsText) instead of \(before.duration.secondsText). The leader would renew its lease "
                    + "\(renewals(future)) times a minute instead of \(renewals(now)), each time with a majority of the "
                    + "store's servers, and would stop PostgreSQL after a store outage of \(stop(lease).secondsText) instead of "
                    + "\(stop(now.granted).secondsText)",
                remedy: isObstructed
                    ? nil
                    : "to use it: matriarch edit-config -s ttl=\(seconds) -s loop_wait=\(third) -s retry_timeout=\(third)"
            )
        ]
    }
}
