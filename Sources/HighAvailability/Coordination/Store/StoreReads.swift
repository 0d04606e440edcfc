import ClusterModel

/// When this member reads the store, and which views it believes.
///
/// A view that was requested before our last change shows what is no longer true. So each such change says from when
/// on views count, and has the store read again.
package struct StoreReads: Hashable, Sendable {
    /// The read in flight.
    private(set) var inFlight: EffectID?
    /// When that read was sent, or the last one.
    private(set) var sentAt: Instant = .distantPast
    /// Whether to read without waiting for the next regular read.
    private(set) var isWanted = true
    /// The earliest time of the next read.
    private(set) var notBefore: Instant = .distantPast
    /// When to read the members' keys again, of whose changes the store does not notify.
    private(set) var membersAt: Instant?
    /// When the last answer came that became the view.
    private(set) var viewedAt: Instant = .distantPast
    /// When the last answer came, glimpses included.
    private(set) var glimpsedAt: Instant = .distantPast
    /// Views requested before this do not count.
    private var viewsCountFrom: Instant = .distantPast
    /// Whether the outcome of our last change is unknown. The next read settles it; until it is answered, no view
    /// counts.
    private(set) var needsResolving = false
    /// That read, while it is in flight.
    private var resolving: EffectID?

    private var retry = Backoff(first: .milliseconds(500), longest: .seconds(5))

    package init() {}

    /// Whether a view shows all that this member has settled about the leader key.
    func believes(_ view: ClusterView) -> Bool {
        view.requestedAt >= viewsCountFrom && !needsResolving
    }

    // MARK: - Reasons to read

    /// Reads as soon as possible.
    mutating func want() {
        isWanted = true
    }

    /// Reads at this time, even if the last failure asked for a longer pause.
    mutating func want(at instant: Instant) {
        isWanted = true
        notBefore = instant
    }

    /// Reads soon, but not before this time.
    mutating func want(notBefore instant: Instant) {
        isWanted = true
        notBefore = max(notBefore, instant)
    }

    mutating func wantMembers(at instant: Instant) {
        membersAt = instant
    }

    /// Ignores views that were requested before now, and reads again.
    mutating func distrust(before now: Instant) {
        viewsCountFrom = now
        isWanted = true
    }

    /// The outcome of our last change is unknown.
    mutating func resolve() {
        needsResolving = true
    }

    /// No outcome matters any more, because the session is gone in which the changes were made.
    mutating func forgetOutcomes() {
        needsResolving = false
    }

    /// Begins again with another store.
    mutating func startOver(at now: Instant) {
        inFlight = nil
        resolving = nil
        needsResolving = false
        membersAt = nil
        distrust(before: now)
        want(at: now)
    }

    // MARK: - Reads and answers

    /// Notes that all keys are being read.
    mutating func begin(_ id: EffectID, at now: Instant) {
        beginGlimpse(id, at: now)
        isWanted = false
        if let at = membersAt, at <= now { membersAt = nil }
        if needsResolving { resolving = id }
    }

    mutating func beginGlimpse(_ id: EffectID, at now: Instant) {
        inFlight = id
        sentAt = now
    }

    mutating func answered(_ id: EffectID) {
        if inFlight == id { inFlight = nil }
        if resolving == id {
            resolving = nil
            needsResolving = false
        }
    }

    mutating func failed(_ id: EffectID, _ moment: Moment) {
        if inFlight == id { inFlight = nil }
        if resolving == id { resolving = nil }
        want(at: moment.now + retry.pause(moment.random))
    }

    /// The store answers again. A read that still fails does not inherit the long pauses of the outage.
    mutating func forgetFailures() {
        retry.reset()
    }

    /// An answer became the view.
    mutating func viewed(at now: Instant) {
        viewedAt = now
        glimpsed(at: now)
    }

    mutating func glimpsed(at now: Instant) {
        glimpsedAt = now
        retry.reset()
    }
}
