import ClusterModel

/// Decides which renewals are valid, and what they prove.
///
/// The leader ends a session that was not renewed for twice its lifetime τ; a new leader starts all timers again.
/// It ends a session with a transaction, and while that is running, a late renewal may still succeed. So a renewal
/// counts only if it was *answered* before 2τ had passed since the previous one was sent: then the leader cannot
/// have begun to end the session. Such a renewal proves s + τ.
///
/// It also helps that τ is half of the time that Consul waits. A server that was frozen, and does not know yet
/// that it is no longer the leader, may answer one renewal without any effect. The effect of the renewal before that
/// lasts 2τ. So after a renewal has failed, the next two proofs have one, and s + τ is still true. After a longer gap,
/// which is possible only for a session that does not lead, only the end of that effect is proven.
///
/// Otherwise only every second proof has a renewal: a session that exists at a time s keeps its keys from others until
/// s + τ. If its time runs out, `doubtfulFrom` says when; if it is ended by force, the lock delay follows.
struct RenewalLedger: Hashable, Sendable {
    /// τ.
    let lifetime: Duration
    /// When the last valid renewal was sent; at first, when the session was created.
    private(set) var lastSent: Instant
    /// When the last valid one was sent that also started the servers' timer again.
    private var lastTouched: Instant
    /// How many proofs need a renewal, because one has failed.
    private var touchesDue = 0

    /// Whether at least one renewal was proven: creating a session proves nothing about later times.
    private var isProven = false

    init(lifetime: Duration, lastSent: Instant) {
        self.lifetime = lifetime
        self.lastSent = lastSent
        lastTouched = lastSent
    }

    /// When the servers may begin to end the session: after 2τ, less a margin for a faster clock.
    var doubtfulFrom: Instant { lastTouched + lifetime * 2 - (lifetime / 50 + .milliseconds(20)) }

    /// Whether the servers' timer should start again, four times before the session is in doubt.
    func needsTouch(at sent: Instant) -> Bool { touchesDue > 0 || sent - lastTouched >= lifetime * 9 / 20 }

    /// A renewal has failed: perhaps the servers have another leader.
    mutating func failed() { touchesDue = 2 }

    /// Whether a renewal may be sent without a proof: at most three quarters of τ after the last proof, so that
    /// several renewals can fail before the session is in doubt.
    func isFresh(at sent: Instant) -> Bool { isProven && sent - lastSent < lifetime * 3 / 4 - lifetime / 50 }

    /// E according to the last proof.
    var expiry: Instant { lastSent + lifetime }

    /// E of the safety rules, if the renewal is valid. `isTouched`: it has started the servers' timer again.
    mutating func count(sent: Instant, answered: Instant, isTouched: Bool = true) -> Instant? {
        let doubtful = doubtfulFrom
        guard answered < doubtful else { return nil }
        lastSent = max(lastSent, sent)
        if isTouched {
            lastTouched = max(lastTouched, sent)
            touchesDue = max(0, touchesDue - 1)
        }
        isProven = true
        return min(sent + lifetime, doubtful)
    }
}
