import ClusterModel

/// The change of a leader to another session of the same store, while its PostgreSQL goes on.
///
/// A second session is opened, one transaction gives it the leader key and the member's key, and then the former one ends.
/// There is one writer at each moment:
/// - *Before the transaction is sent* the new session has no keys. Whatever is lost, the former session holds the leader
///   key, and the guard's deadline is not later than its renewals allow. An agent that starts again resumes it.
/// - *From then on, until it is known what became of the transaction,* either session may hold the key. So the guard was
///   told the earlier one of both deadlines before it was sent, and no renewal moves it beyond that. If the agent dies, the
///   guard stops PostgreSQL before either session can end. If a reply is lost, the store is read through the new session,
///   after which the transaction can no longer take effect; it is never sent again.
/// - *An agent that dies here* finds both sessions on disk, because the new one is recorded before the transaction. The next
///   instance resumes the new one first, which keeps a late transaction out, and then uses the one that has the leader key.
/// - *If the store's leader is lost,* the transaction is in its log or it is not: the same read tells.
/// - *If the host is lost,* both sessions expire, and the later one decides when another member may lead. That is after the
///   guard's deadline, or after the death of this PostgreSQL.
/// - *Afterwards* the new session has confirmed that it holds the key before the former one ends, which has no keys then.
package struct SessionChange: Hashable, Sendable {
    package enum Phase: Hashable, Sendable {
        case opening(EffectID)
        /// A renewal shows how long the new session certainly lives; nil between two attempts.
        case proving(EffectID?)
        /// Both sessions live long enough for the guard's deadline, as soon as the guard has confirmed it.
        case aligning(isTaken: Bool)
        /// The transaction that moves the keys.
        case moving(EffectID)
        /// A renewal confirms that the new session has the leader key; nil between two attempts.
        case confirming(EffectID?)
        /// The store is read to learn which session has the keys, and under which number; nil between two attempts.
        case reading(EffectID?)
    }

    let link: StoreLinkID
    let reason: String
    /// The lifetime that was asked for.
    let lifetime: Duration
    /// The `retry_timeout` at that time.
    let outage: Duration
    let since: Instant
    private(set) var phase: Phase
    /// The new session; nil before it is open, and after its end.
    private(set) var facts: SessionFacts?
    /// What its last confirmed renewal allows.
    private(set) var deadlines: LeaseDeadlines?
    /// What the former session's last renewal allows, while the guard may have been told less.
    private(set) var heldBack: LeaseDeadlines?
    /// The store that has moved the keys.
    private(set) var view: ClusterView?
    /// Whether the store says that it has applied the transaction.
    private(set) var isCommitted = false
    /// Whether a renewal has shown that the new session has the leader key.
    private(set) var isConfirmed = false
    /// Why the former session is gone; nil if it is not.
    private(set) var formerLost: String?
    /// Why the guard did not take an earlier deadline.
    private(set) var refusal: String?
    private(set) var nextTryAt: Instant = .distantPast

    /// The change is given up if the transaction has not been sent by then. The first proofs through a ZooKeeper follower
    /// take a third of a lease.
    var deadline: Instant { since + max(.seconds(10), lifetime) }

    init(link: StoreLinkID, reason: String, lifetime: Duration, outage: Duration, opening: EffectID, at now: Instant) {
        self.link = link
        self.reason = reason
        self.lifetime = lifetime
        self.outage = outage
        self.since = now
        self.phase = .opening(opening)
    }

    /// The phase in one word.
    package var step: String {
        switch phase {
        case .opening: "opening"
        case .proving: "proving"
        case .aligning: "aligning"
        case .moving: "moving"
        case .reading: "reading"
        case .confirming: "confirming"
        }
    }

    /// Whether the transaction was sent and may have taken effect.
    package var isMoving: Bool {
        switch phase {
        case .moving, .reading, .confirming: true
        case .opening, .proving, .aligning: false
        }
    }

    /// The effect on which it waits.
    var inFlight: EffectID? {
        switch phase {
        case .opening(let id), .moving(let id): id
        case .proving(let id), .reading(let id), .confirming(let id): id
        case .aligning: nil
        }
    }

    /// What a renewal of the former session allows, limited by the new one once that may hold the leader key.
    func allowed(_ old: LeaseDeadlines) -> LeaseDeadlines {
        guard let deadlines else { return old }
        switch phase {
        case .opening, .proving: return old
        case .aligning, .moving, .reading, .confirming: return .both(old, deadlines)
        }
    }

    // MARK: - Steps

    mutating func enter(_ new: Phase) {
        phase = new
    }

    mutating func opened(_ facts: SessionFacts) {
        self.facts = facts
        phase = .proving(nil)
    }

    mutating func changed(_ facts: SessionFacts) {
        guard let old = self.facts, old.id == facts.id else { return }
        self.facts = facts
    }

    /// The store has shortened the new session since its last renewal.
    mutating func shorten(to lifetime: Duration, at now: Instant) {
        deadlines = deadlines?.shortened(to: lifetime, at: now)
    }

    mutating func ended() {
        facts = nil
    }

    mutating func proved(_ new: LeaseDeadlines) {
        deadlines = new
    }

    /// The guard must confirm a deadline that both sessions allow, unless it has it already.
    mutating func align(_ present: LeaseDeadlines, isTaken: Bool) {
        heldBack = present
        phase = .aligning(isTaken: isTaken)
    }

    mutating func guardTookDeadline() {
        if case .aligning(false) = phase { phase = .aligning(isTaken: true) }
    }

    mutating func guardRefused(_ why: String) {
        if case .aligning(false) = phase { refusal = why }
    }

    mutating func holdBack(_ old: LeaseDeadlines) {
        if heldBack != nil { heldBack = old }
    }

    /// The store says that it has applied the transaction. A renewal comes first, because the time is short.
    mutating func committed() {
        isCommitted = true
        phase = .confirming(nil)
    }

    /// The new session has the leader key, and certainly keeps it until then.
    mutating func confirmed(_ new: LeaseDeadlines) {
        isConfirmed = true
        deadlines = new
        phase = .reading(nil)
    }

    mutating func show(_ view: ClusterView) {
        self.view = view
    }

    mutating func loseFormer(_ why: String) {
        formerLost = why
    }

    mutating func retry(_ phase: Phase, at instant: Instant) {
        self.phase = phase
        nextTryAt = instant
    }
}
