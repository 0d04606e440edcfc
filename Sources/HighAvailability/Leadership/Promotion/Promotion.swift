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
    static let transitions: [Name: [Name]] = [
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
    /// A phase change that the table of legal transitions does not allow; nil if there was none.
    private(set) var illegalTransition: String?
    /// Since when it has been in this phase.
    private(set) var since: Instant = .distantPast
    /// The term for which `pre_promote` has succeeded. It is asked once.
    private(set) var agreedTerm: Fence?
    /// Whether the checkpoint after the promotion is still to be done: members can rewind to this one only after it.
    package private(set) var needsCheckpoint = false
    private(set) var checkpoint: EffectID?
    /// The last timeline on which a sample has shown that this checkpoint is missing.
    private var uncheckpointed: Timeline?
    /// Since when the signalled standby has been waiting for more WAL. The crash of any process makes it forget the signal.
    private(set) var waitsForWALSince: Instant?
    /// When the standby was killed, to be promoted again; nil once that promotion has begun.
    private(set) var restartedAt: Instant?
    /// The term in which that was last done.
    private(set) var repeatedTerm: Fence?
    /// How often that was done since a promotion last succeeded.
    private(set) var repetitions = 0

    package init() {}

    mutating func enter(_ new: PromotionPhase, at now: Instant) {
        if phase != new {
            since = now
            waitsForWALSince = nil
        }
        illegalTransition = illegalTransition ?? phase.objection(to: new)
        phase = new
    }

    mutating func forgetIllegalTransition() {
        illegalTransition = nil
    }

    mutating func agreed(to fence: Fence) {
        agreedTerm = fence
    }

    mutating func note(_ sample: PostgresSample, hasReplayed: Bool) {
        guard case .promoting = phase, sample.takenAt > since else { return }
        waitsForWALSince = sample.isWaitingForWAL && !hasReplayed ? waitsForWALSince ?? sample.takenAt : nil
    }

    mutating func restart(in term: Fence, at now: Instant) {
        repeatedTerm = term
        restartedAt = now
        repetitions += 1
    }

    mutating func forgetRestart() {
        restartedAt = nil
    }

    mutating func done() {
        needsCheckpoint = true
        repetitions = 0
        restartedAt = nil
    }

    /// An operator, or an earlier instance of the agent, may have promoted the server.
    mutating func noteCheckpoint(in sample: PostgresSample) {
        guard phase == .none, sample.lacksFirstCheckpoint, uncheckpointed != sample.timeline else { return }
        uncheckpointed = sample.timeline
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
