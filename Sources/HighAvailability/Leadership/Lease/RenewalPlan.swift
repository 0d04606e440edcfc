import ClusterModel

/// When a leader renews its lease, so that an outage of the store that is shorter than `retry_timeout` does not stop it.
///
/// In the worst case the outage begins just before a renewal is answered, and the last request that it swallows is sent just
/// before it ends. So that request is given up in time for a *last attempt*, which is sent L = min(1 s, T/10) before the
/// deadline F. With the interval r, the lease then outlasts every outage of up to
///
///     F - L - L/4 - (intervalsBehind + 1) r - lag
///
/// where F counts from the renewal on which it rests. This assumes that a store answers within L/4 before an outage, and
/// within L after it.
///
/// The plan only moves requests. The deadlines follow from the renewals that were answered, whenever they were sent.
package struct RenewalPlan: Hashable, Sendable {
    /// r: the usual interval, or a shorter one if that makes the lease outlast the outage.
    package let interval: Duration
    /// The longest outage that the lease certainly outlasts.
    package let outlasts: Duration
    /// `retry_timeout`.
    private let outage: Duration
    private let shortestInterval: Duration
    private let granted: Duration

    /// Nil if the session is too short for any interval.
    package init?(_ facts: SessionFacts, outage: Duration) {
        guard
            let usual = LeaseDeadlines.renewalInterval(
                granted: facts.granted, wished: facts.renewalInterval, intervalsBehind: facts.intervalsBehind)
        else { return nil }
        let room = Self.room(in: facts.granted) - facts.lag
        let intervals = facts.intervalsBehind + 1
        let needed = Duration.milliseconds((room - outage).milliseconds / Int64(intervals))
        shortestInterval = min(usual, max(Self.shortestInterval(for: outage), facts.shortestRenewalInterval))
        // The store is spared renewals that would not be enough anyway.
        interval = needed >= shortestInterval ? min(usual, needed) : usual
        outlasts = max(.zero, room - interval * intervals)
        self.outage = outage
        granted = facts.granted
    }

    /// Whether the lease outlasts an outage of `retry_timeout`.
    package var isEnough: Bool { outlasts >= outage }

    /// The latest time for the renewal after one that was sent at `sent`, while the deadline F is `finish`. After an outage,
    /// renewals through a ZooKeeper follower gain little at first, so they follow each other faster.
    func nextRenewal(after sent: Instant, finish: Instant) -> Instant {
        guard isEnough else { return sent + interval }
        let lastSafe = finish - Self.reserve(in: granted) - outage
        return max(sent + shortestInterval, min(sent + interval, lastSafe))
    }

    /// When the last attempt is sent. An earlier renewal must have ended by then.
    static func lastAttempt(before deadlines: LeaseDeadlines) -> Instant {
        deadlines.finish - timeForLastAttempt(in: deadlines.granted)
    }

    /// The shortest lease, in tenths of a second, that outlasts the outage if each renewal counts at once. At most `ttl`.
    package static func shortestLease(outlasting outage: Duration, ttl: Duration) -> Duration {
        let needed = outage + shortestInterval(for: outage)
        var lease = Duration.zero
        while lease < ttl {
            let missing = needed - room(in: lease)
            if missing <= .zero { break }
            // A longer lease gains less room than its own growth, so this never goes too far.
            lease += .milliseconds(max(1, missing.milliseconds / 100) * 100)
        }
        return min(lease, ttl)
    }

    /// Below this, more renewals would load the store, and hardly shorten the lease.
    private static func shortestInterval(for outage: Duration) -> Duration {
        min(max(outage / 10, .milliseconds(250)), .seconds(1))
    }

    /// L.
    static func timeForLastAttempt(in granted: Duration) -> Duration { min(.seconds(1), granted / 10) }

    /// The time for the requests before and after an outage.
    private static func reserve(in granted: Duration) -> Duration { timeForLastAttempt(in: granted) * 5 / 4 }

    /// The part of a lease that the intervals and the outage share.
    private static func room(in granted: Duration) -> Duration {
        let origin = Instant(nanoseconds: 0)
        return LeaseDeadlines(notExpiredBefore: origin + granted, granted: granted).finish - origin
            - reserve(in: granted)
    }
}

extension MachineSettings {
    /// The lease that a store must grant at least, if it grants less than `ttl` by its own choice.
    package var shortestLease: Duration { RenewalPlan.shortestLease(outlasting: retryTimeout, ttl: ttl) }
}
