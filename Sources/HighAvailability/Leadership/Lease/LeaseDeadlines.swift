public import ClusterModel

/// The deadlines of one term, computed from the last valid renewal. See "Deadlines" in docs/concepts/safety.md.
///
/// T is the granted lifetime, and E is the earliest time at which the store can give the leader key to another member:
/// `end` E' = E - (5 ms + T/100), `kill` K = E' - 150 ms, `quit` Q = E' - B with B = T/8 held within 400 ms...2 s,
/// `finish` F = Q - min(1 s, T/6).
public struct LeaseDeadlines: Hashable, Sendable {
    /// F: the agent begins a fast shutdown of PostgreSQL. A renewal that is sent later never counts.
    public var finish: Instant
    /// Q: the guard sends SIGQUIT; renewals answered later never count.
    public var quit: Instant
    /// K: the guard sends SIGKILL to everything.
    public var kill: Instant
    /// E': from this time on, no process of this PostgreSQL can acknowledge a commit.
    public var end: Instant
    /// T: the lifetime granted.
    public var granted: Duration

    /// The longest lease that the guard of any release enforces. No longer one is requested, whatever `ttl` says.
    public static let longestLifetime: Duration = .seconds(3600)

    public init(notExpiredBefore: Instant, granted: Duration) {
        let end = notExpiredBefore - (.milliseconds(5) + granted / 100)
        self.end = end
        self.kill = end - .milliseconds(150)
        self.quit = end - LeaseDeadlines.stoppingBudget(granted)
        self.finish = self.quit - min(.seconds(1), granted / 6)
        self.granted = granted
    }

    /// What is left of these deadlines when a server has given the session a shorter lifetime.
    func shortened(to lifetime: Duration, at now: Instant) -> LeaseDeadlines {
        let sent = end + (.milliseconds(5) + granted / 100) - granted
        return .both(self, LeaseDeadlines(reconnectedAfter: sent, at: now, granted: lifetime))
    }

    /// The server has begun the lifetime at a reconnect, of which this member has just heard. Half of it makes up for a
    /// late message. The next renewal allows more.
    init(reconnectedAfter sent: Instant, at now: Instant, granted: Duration) {
        self.init(notExpiredBefore: max(sent + granted, now + granted / 2), granted: granted)
    }

    /// How much of the lease must be left when a promotion begins: time for two renewals and a stop.
    func neededForPromotion(renewalInterval: Duration) -> Duration {
        renewalInterval * 2 + Self.stoppingBudget(granted)
    }

    /// B: what the guard is given between SIGQUIT and the end.
    public static func stoppingBudget(_ granted: Duration) -> Duration {
        min(max(granted / 8, .milliseconds(400)), .seconds(2))
    }

    /// The renewal interval that lets two renewals in a row fail before F; nil when a lifetime is too short for any.
    ///
    /// `wished` is the store's own interval (T/4, or T/6 through a ZooKeeper follower). `intervalsBehind` is how many
    /// intervals before the newest renewal the computation of E starts (0, or 2 through a follower).
    public static func renewalInterval(granted: Duration, wished: Duration, intervalsBehind: Int = 0) -> Duration? {
        let origin = Instant(nanoseconds: 0)
        let finish = LeaseDeadlines(notExpiredBefore: origin + granted, granted: granted).finish - origin
        // The renewal that counts was sent up to `intervalsBehind` intervals before the newest; then three intervals
        // pass until the third try is sent.
        let longest = finish / (3 + intervalsBehind)
        let interval = min(wished, longest)
        return interval >= .milliseconds(50) ? interval : nil
    }

    /// Why no interval fits, with the arithmetic, for the operator.
    public static func refusal(granted: Duration) -> String {
        let deadlines = LeaseDeadlines(
            notExpiredBefore: Instant(nanoseconds: 0) + granted, granted: granted)
        return
            "a lease of \(granted.milliseconds) ms leaves \(deadlines.finish.nanoseconds / 1_000_000) ms until a fast stop "
            + "must begin (stop budget \(stoppingBudget(granted).milliseconds) ms): not enough for two failed renewals; "
            + "increase ttl, or allow longer sessions in the store"
    }
}
