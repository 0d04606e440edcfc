package import ClusterModel

/// The steps between holding the lease and being the primary.
package enum PromotionPhase: Phase {
    case none
    /// `pre_promote` runs.
    case hook(Fence)
    /// The marker on disk, the intent in the store, the guard armed: all three come before the signal. `marker` and
    /// `intent` are nil once they are written.
    case preparing(Fence, Timeline, marker: EffectID?, intent: EffectID?)
    /// The signal was given.
    case promoting(Fence, Timeline)

    package enum Name: String, CaseIterable, Sendable {
        case none, hook, preparing, promoting
    }

    static let subject = "the promotion"
    static let moves: [Name: [Name]] = [
        // An earlier instance may have given the signal.
        .none: [.hook, .preparing, .promoting],
        .hook: [.none, .preparing],
        .preparing: [.promoting, .none],
        .promoting: [.none],
    ]

    package var name: Name {
        switch self {
        case .none: .none
        case .hook: .hook
        case .preparing: .preparing
        case .promoting: .promoting
        }
    }
}

/// The promotion under way, and what the last one left.
package struct Promotion: Hashable, Sendable {
    package private(set) var phase: PromotionPhase = .none
    /// A change of phase that the table does not have.
    private(set) var illegalMove: String?
    /// Since when it has been in this phase.
    private(set) var since: Instant = .distantPast
    /// The term for which `pre_promote` has succeeded. It is asked once.
    private(set) var agreedTerm: Fence?
    /// Which promotion created the timeline of our data. It tells two timelines with the same number apart.
    package private(set) var marker: PromotionMarker?
    /// Whether the promotion of the marker may have been signalled, by this instance or an earlier one.
    private(set) var isMarkerUsed = true
    /// Whether the server may have been promoted by hand while no agent ran.
    private(set) var isUnexplained = false
    /// The number in the marker, by term, where it is not the term's own. See ``name(in:)``.
    private var names: [Fence: Fence] = [:]
    /// Whether the checkpoint after the promotion is still to be done: members can rewind to this one only after it.
    package private(set) var needsCheckpoint = false
    private(set) var checkpoint: EffectID?

    package init() {}

    mutating func enter(_ new: PromotionPhase, at now: Instant) {
        if phase != new { since = now }
        illegalMove = illegalMove ?? phase.objection(to: new)
        phase = new
    }

    mutating func forgetIllegalMove() {
        illegalMove = nil
    }

    mutating func mark(_ marker: PromotionMarker?, isUsed: Bool) {
        self.marker = marker
        isMarkerUsed = isUsed
    }

    mutating func note(isUnexplained: Bool) {
        self.isUnexplained = isUnexplained
    }

    /// The marker names another timeline than the one that PostgreSQL created.
    mutating func correct(_ marker: PromotionMarker?) {
        self.marker = marker
    }

    /// The number by which marker and record know the promotion of a term. After a handover it is that of the term before,
    /// because both are written before the store has numbered the new one. A term is handed over once, so it is as unique.
    package func name(in term: Fence) -> Fence { names[term] ?? term }

    mutating func name(_ name: Fence, in term: Fence) {
        names = [term: name]
    }

    mutating func agreed(to fence: Fence) {
        agreedTerm = fence
    }

    mutating func signalled() {
        isMarkerUsed = true
    }

    mutating func done() {
        needsCheckpoint = true
    }

    mutating func beginCheckpoint(_ id: EffectID) {
        checkpoint = id
    }

    /// The server that ran the checkpoint is down.
    mutating func forgetCheckpoint() {
        checkpoint = nil
    }

    /// Ends the checkpoint after the promotion. Returns false if it was another one.
    mutating func endCheckpoint(_ id: EffectID, succeeded: Bool) -> Bool {
        guard checkpoint == id else { return false }
        checkpoint = nil
        if succeeded { needsCheckpoint = false }
        return true
    }
}
