import CLeaseGuard
package import ClusterModel

/// Detects a stopped guard by the rounds that it counts in the page. Pure.
///
/// T is the lease's lifetime and B the time for stopping (T/8, but 400 ms to 2 s). A guard sleeps at most R = min(T/8,
/// 4 s), and counts as stopped N = max(R + B/2, 750 ms) after its last round. The agent must notice before Q, because
/// then the guard's own timer ends it. When the guard stopped, it knew a renewal sent at most one interval r <= T/4
/// before, so Q is at least T - (5 ms + T/100) - B - r away:
///
///     T      R      N      Q is away by
///     2 s    250    750    1161 ms      (r = 414 ms)
///     3 s    375    750    1877 ms      (r = 688 ms)
///     8 s    1000   1500   4943 ms
///     30 s   3750   4750   20195 ms
///
/// For T of 8 s and more, N is at most 0.19 T and Q at least 0.61 T away. Through a ZooKeeper follower, where Q is
/// computed from the renewal two before (T/6 apart), it is 0.36 T away; at T = 2 s, 831 ms.
package struct StallWatch: Sendable {
    package enum Finding: Hashable, Sendable {
        /// Not known yet: look again after this time.
        case lookAgain(Duration)
        /// The guard has been stopped for this long.
        case stalled(Duration)
    }

    /// N: the time after the guard's last round until it counts as stopped.
    package let patience: Duration
    /// An overdue guard gets this much more time while we watch, because the whole host or this process may have been
    /// paused.
    package let confirmation: Duration
    private var overdue: (round: Instant, lookAt: Instant)?

    package init(granted: Duration, stoppingBudget: Duration) {
        let interval: Duration = .nanoseconds(mg_round_interval(granted.nanosecondsClamped))
        patience = max(interval + stoppingBudget / 2, .milliseconds(750))
        confirmation = stoppingBudget / 4
    }

    /// Judges the time of the guard's last round.
    package mutating func look(lastRound: Instant, now: Instant) -> Finding {
        let due = lastRound + patience - confirmation
        if now < due {
            overdue = nil
            return .lookAgain(due - now)
        }
        if let overdue, overdue.round == lastRound {
            if now < overdue.lookAt { return .lookAgain(overdue.lookAt - now) }
            // This check was on time, so the guard could have been too.
            if now - overdue.lookAt <= confirmation { return .stalled(now - lastRound) }
        }
        overdue = (lastRound, now + confirmation)
        return .lookAgain(confirmation)
    }
}
