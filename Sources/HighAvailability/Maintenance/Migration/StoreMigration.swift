package import ClusterModel

/// The record of a migration that an agent keeps on disk.
public struct MigrationRecord: Hashable, Sendable {
    /// The migration for which the next store was prepared.
    public var id: String
    /// Whether the cluster has moved. Then the agent begins with the new store.
    public var isOver: Bool
    /// Whether the configuration names the new store already. Then any migration to it is followed.
    public var isConfigured: Bool

    public init(id: String, isOver: Bool, isConfigured: Bool = false) {
        self.id = id
        self.isOver = isOver
        self.isConfigured = isConfigured
    }
}

/// The migration that this member carries out as the leader.
package struct StoreMigration: Hashable, Sendable {
    package enum Phase: HighAvailability.Phase {
        /// The key `migration` in the old store: written, then read.
        case announcing(EffectID?)
        /// A session with the next store; nil between two attempts.
        case opening(EffectID?)
        /// What the next store holds; nil until it is read again.
        case looking(EffectID?)
        case copying(EffectID)
        /// Reads our leader key in the next store.
        case claiming(EffectID?)
        /// We hold both leader keys. The new lease must last at least as long as the guard was told.
        case aligning
        case cutting(EffectID)
        /// It is unknown whether the switch took effect: a resolving read decides.
        case unresolved
        /// It did not take effect. To make sure that it never does, the key that it compares is removed.
        case revoking(EffectID?)

        package enum Name: String, CaseIterable, Sendable {
            case announcing, opening, looking, copying, claiming, aligning, cutting, unresolved, revoking
        }

        static let subject = "the migration"
        static let transitions: [Name: [Name]] = [
            .announcing: [.opening],
            .opening: [.looking],
            .looking: [.copying, .opening],
            .copying: [.claiming, .looking, .opening],
            .claiming: [.aligning, .looking, .opening],
            .aligning: [.cutting, .looking, .opening],
            .cutting: [.unresolved, .aligning, .revoking],
            .unresolved: [.revoking, .aligning],
            .revoking: [.unresolved],
        ]

        package var name: Name {
            switch self {
            case .announcing: .announcing
            case .opening: .opening
            case .looking: .looking
            case .copying: .copying
            case .claiming: .claiming
            case .aligning: .aligning
            case .cutting: .cutting
            case .unresolved: .unresolved
            case .revoking: .revoking
            }
        }
    }

    package let id: String
    let since: Instant
    /// The migration is cancelled if it is not done by then.
    let deadline: Instant
    let request: RequestID?
    private(set) var phase: Phase
    /// A phase change that the table of legal transitions does not allow; nil if there was none.
    private(set) var illegalTransition: String?
    /// Since when it has been in this phase.
    private(set) var phaseSince: Instant
    /// The version of the key `migration` in the old store.
    private(set) var version: EntryVersion?
    /// The old store when it was copied.
    private(set) var copied: ClusterView?

    var next = StoreLink()
    /// Our term in the next store.
    private(set) var fence: Fence?
    /// The deadlines from the last confirmed renewal there.
    private(set) var deadlines: LeaseDeadlines?
    /// Why the session with the next store is gone; nil if it is not.
    private(set) var sessionLost: String?

    private(set) var nextTryAt: Instant = .distantPast
    /// The deadlines from the old store's last renewal, where the guard was told earlier ones.
    private(set) var heldBack: LeaseDeadlines?
    private(set) var failure: String?

    package init(id: String, since: Instant, deadline: Instant, request: RequestID?, announcing: EffectID) {
        self.id = id
        self.since = since
        self.deadline = deadline
        self.request = request
        self.phase = .announcing(announcing)
        self.phaseSince = since
    }

    /// Whether the switch was sent and may have taken effect. Then only what both stores allow is allowed.
    package var isCutting: Bool {
        switch phase {
        case .cutting, .unresolved, .revoking: true
        case .announcing, .opening, .looking, .copying, .claiming, .aligning: false
        }
    }

    /// The phase for people, and for the command that shows the progress.
    package var step: String {
        switch phase {
        case .announcing: "announcing"
        case .opening: "connecting"
        case .looking: "checking"
        case .copying: "copying"
        case .claiming: "claiming"
        case .aligning: "aligning"
        case .cutting: "cutting over"
        case .unresolved: "checking whether the switch took effect"
        case .revoking: "cancelling"
        }
    }

    /// What the old store's renewal allows, limited by the next store's once that one may be authoritative.
    func allowed(_ old: LeaseDeadlines) -> LeaseDeadlines {
        guard let deadlines, phase == .aligning || isCutting else { return old }
        return .both(old, deadlines)
    }

    // MARK: - Steps

    /// Returns whether people see another step.
    mutating func enter(_ new: Phase, at now: Instant) -> Bool {
        let before = step
        illegalTransition = illegalTransition ?? phase.objection(to: new)
        phase = new
        if step == before { return false }
        phaseSince = now
        return true
    }

    mutating func forgetIllegalTransition() {
        illegalTransition = nil
    }

    mutating func announced(_ version: EntryVersion?) {
        self.version = version
    }

    /// The keys of this view are being written to the next store; nil if that failed.
    mutating func copy(_ view: ClusterView?) {
        copied = view
    }

    /// The leader key in the next store is ours.
    mutating func claimed(_ fence: Fence, in view: ClusterView, at now: Instant) {
        next.show(view)
        self.fence = fence
        next.renewals.due(at: now)
    }

    /// Takes a confirmed renewal in the next store. Returns whether it lasts longer than the one before.
    mutating func proved(_ new: LeaseDeadlines) -> Bool {
        if let deadlines, new.end <= deadlines.end { return false }
        deadlines = new
        return true
    }

    /// The next store has given the session a shorter lifetime.
    mutating func shortenNext(to lifetime: Duration, at now: Instant) {
        deadlines = deadlines?.shortened(to: lifetime, at: now)
        next.renewals.due(at: now)
    }

    mutating func holdBack(_ old: LeaseDeadlines) {
        heldBack = old
    }

    mutating func loseSession(_ why: String) {
        sessionLost = why
    }

    mutating func fail(_ why: String) {
        failure = why
    }

    mutating func retry(at instant: Instant) {
        nextTryAt = instant
    }
}

/// What an agent reports about a migration to another store.
public struct StoreMigrationStatus: Hashable, Sendable {
    /// The migration for which the next store was prepared on this member.
    public var prepared: String?
    /// The migration that brought the cluster to the current store.
    public var movedTo: String?
    /// The migration that this member carries out, and its step.
    public var running: String?
    public var step: String?
    /// Set if the cluster has moved to a store that this member does not know.
    public var movedAway: String?

    public init(
        prepared: String? = nil, movedTo: String? = nil, running: String? = nil, step: String? = nil,
        movedAway: String? = nil
    ) {
        self.prepared = prepared
        self.movedTo = movedTo
        self.running = running
        self.step = step
        self.movedAway = movedAway
    }
}

extension LeaseDeadlines {
    /// What both allow.
    static func both(_ one: LeaseDeadlines, _ other: LeaseDeadlines) -> LeaseDeadlines {
        var result = one
        result.finish = min(one.finish, other.finish)
        result.quit = min(one.quit, other.quit)
        result.kill = min(one.kill, other.kill)
        result.end = min(one.end, other.end)
        result.granted = min(one.granted, other.granted)
        return result
    }

    /// Whether nothing of the other comes later than its counterpart here.
    func covers(_ other: LeaseDeadlines) -> Bool {
        finish >= other.finish && quit >= other.quit && kill >= other.kill && end >= other.end
    }
}
