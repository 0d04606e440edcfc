package import ClusterModel

/// One period in which this member holds the leader key.
package struct Term: Hashable, Sendable {
    package var fence: Fence
    package var deadlines: LeaseDeadlines
    /// When the term began for this member: it had the leader key, and a first renewal was confirmed.
    package var since: Instant
    /// Whether the deadlines no longer move, because PostgreSQL is being stopped.
    package var isFrozen: Bool

    package init(fence: Fence, deadlines: LeaseDeadlines, since: Instant, isFrozen: Bool = false) {
        self.fence = fence
        self.deadlines = deadlines
        self.since = since
        self.isFrozen = isFrozen
    }
}

/// This member's state with respect to the leader key.
package enum LeasePhase: Phase {
    /// It does not hold it.
    case none
    /// The transaction that takes the key is under way.
    case acquiring(EffectID)
    /// The store is read to learn whether we have the key.
    case unresolved
    /// The key is ours, but no renewal has been confirmed yet.
    case proving(Fence, since: Instant)
    /// This member leads.
    case held(Term)
    /// The term is over: PostgreSQL is being stopped, then the key is released.
    case ending(Term, reason: String)
    case releasing(Fence)

    package enum Name: String, CaseIterable, Sendable {
        case none, acquiring, unresolved, proving, held, ending, releasing
    }

    static let subject = "the lease"
    static let transitions: [Name: [Name]] = [
        // A resumed session may still hold the key.
        .none: [.acquiring, .proving, .held, .releasing],
        .acquiring: [.unresolved, .none],
        .unresolved: [.proving, .held, .none],
        .proving: [.held, .releasing, .none],
        .held: [.ending, .releasing, .none],
        .ending: [.releasing, .none],
        .releasing: [.none],
    ]

    package var name: Name {
        switch self {
        case .none: .none
        case .acquiring: .acquiring
        case .unresolved: .unresolved
        case .proving: .proving
        case .held: .held
        case .ending: .ending
        case .releasing: .releasing
        }
    }
}

/// The lease on the leader key.
package struct Lease: Hashable, Sendable {
    package private(set) var phase: LeasePhase = .none
    /// A phase change that the table of legal transitions does not allow; nil if there was none.
    private(set) var illegalTransition: String?
    /// The newest confirmed renewal before the term has begun.
    private(set) var earlyProof: LeaseDeadlines?
    /// Terms that have ended for this member: it never takes one up again.
    private(set) var endedTerms: Set<Fence> = []
    /// No attempt to take or release the leader key before this.
    private(set) var nextTryAt: Instant = .distantPast
    /// How PostgreSQL is stopped at the end of the term.
    private(set) var endingMode: StopMode = .immediate
    /// After a failed promotion this member does not compete until then.
    private(set) var sitOutUntil: Instant = .distantPast
    /// Whether the leader key came with the session of an earlier agent, and not by a ``Claim``.
    private(set) var isResumed = false
    /// Consul refuses the key for seconds after its holder was lost.
    private var retry = Backoff(first: .milliseconds(100), longest: .milliseconds(800))

    package init() {}

    private mutating func enter(_ next: LeasePhase) {
        illegalTransition = illegalTransition ?? phase.objection(to: next)
        phase = next
    }

    mutating func forgetIllegalTransition() {
        illegalTransition = nil
    }

    /// The term in which this member leads and may act.
    package var term: Term? {
        if case .held(let term) = phase { return term }
        return nil
    }

    /// Whether this member has nothing to do with the leader key.
    package var isNone: Bool {
        if case .none = phase { return true }
        return false
    }

    // MARK: - Taking the key

    /// `keepsProof`: the term may begin with the session's last renewal, which this member has kept fresh for it.
    mutating func acquire(_ id: EffectID, keepsProof: Bool = false) {
        enter(.acquiring(id))
        isResumed = false
        if !keepsProof { earlyProof = nil }
    }

    mutating func resume() {
        isResumed = true
    }

    /// The store tells whose the key is.
    mutating func resolve() {
        enter(.unresolved)
    }

    mutating func refuse(_ moment: Moment) {
        enter(.none)
        nextTryAt = moment.now + retry.pause(moment.random)
    }

    mutating func prove(_ fence: Fence, at now: Instant) {
        enter(.proving(fence, since: now))
    }

    mutating func keep(proof: LeaseDeadlines?) {
        earlyProof = proof
    }

    mutating func begin(_ term: Term) {
        earlyProof = nil
        retry.reset()
        sitOutUntil = .distantPast
        enter(.held(term))
    }

    // MARK: - Holding it

    /// The same leadership goes on, with other deadlines or under another number.
    package mutating func hold(_ term: Term) {
        enter(.held(term))
    }

    /// Moves the deadlines. Returns the term as it is now; nil if none is held.
    @discardableResult
    mutating func move(to deadlines: LeaseDeadlines) -> Term? {
        guard case .held(var term) = phase else { return nil }
        term.deadlines = deadlines
        enter(.held(term))
        return term
    }

    mutating func freeze() {
        guard case .held(var term) = phase else { return }
        term.isFrozen = true
        enter(.held(term))
    }

    // MARK: - Losing it

    mutating func end(_ term: Term, reason: String, _ mode: StopMode) {
        enter(.ending(term, reason: reason))
        endingMode = mode
    }

    mutating func release(_ fence: Fence) {
        enter(.releasing(fence))
    }

    /// This member no longer has anything to do with the key.
    mutating func leave() {
        enter(.none)
    }

    mutating func noteEnded(_ fence: Fence) {
        endedTerms.insert(fence)
        if endedTerms.count > 64, let oldest = endedTerms.min() { endedTerms.remove(oldest) }
    }

    // MARK: - Pauses

    mutating func wait(until instant: Instant) {
        nextTryAt = instant
    }

    mutating func sitOut(until instant: Instant) {
        sitOutUntil = instant
    }

    /// The other members need no more than two minutes to take the leader key, and this one may be the only one that can.
    /// A `ttl` that was lowered counts at once.
    mutating func limitSittingOut(ttl: Duration, at now: Instant) {
        sitOutUntil = min(sitOutUntil, now + min(ttl * 2, .seconds(120)))
    }

    /// A new leader or a new election: earlier refusals no longer matter.
    mutating func resetPauses() {
        retry.reset()
    }
}
