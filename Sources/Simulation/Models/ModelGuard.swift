package import CLeaseGuard
package import ClusterModel
package import HighAvailability

/// The guard of a simulated member: the rules of the real one (`GuardRules.h`), and the page that it shares with the agent.
package struct ModelGuard {
    /// Whether the guard writes its log itself, and so blocks when the disk of `state_dir` hangs. The real guard does not.
    /// A planted fault changes this, to show that the simulator would notice.
    static var waitsForItsLog: Bool { false }

    package var isUp = true
    package private(set) var rules = mg_rules()
    /// What the agent has written, and whether the guard has read it.
    private var page = mg_offer()
    private var isPageRead = true
    private var isShortened = false

    init() {
        rules.lease.longest = 3_600_000_000_000
    }

    // MARK: - What the guard knows

    package var term: Fence? { mg_term_is_none(rules.lease.term) ? nil : Fence(rules.lease.term) }

    /// The last term that is over for it.
    var endedTerm: Fence? { mg_term_is_none(rules.lease.over) ? nil : Fence(rules.lease.over) }

    /// Whether the term's deadlines cannot change any more.
    package var isFrozen: Bool { rules.lease.frozen }

    /// The deadlines in effect.
    package var deadlines: LeaseDeadlines? {
        guard rules.lease.armed else { return nil }
        var deadlines = LeaseDeadlines(
            notExpiredBefore: Instant(nanoseconds: rules.lease.end), granted: .nanoseconds(rules.lease.granted))
        deadlines.quit = Instant(nanoseconds: rules.lease.quit)
        deadlines.kill = Instant(nanoseconds: rules.lease.kill)
        deadlines.end = Instant(nanoseconds: rules.lease.end)
        return deadlines
    }

    package var posture: GuardPosture {
        switch rules.mode {
        case MG_MODE_PROMOTING, MG_MODE_PRIMARY: .primary
        case MG_MODE_FAILSAFE: .failsafe
        case MG_MODE_STOPPING: .stopping
        case MG_MODE_PAUSED: .paused
        case MG_MODE_RESUMED, MG_MODE_ADOPTED: .resumed
        default: .replica
        }
    }

    /// The promote signal was sent. The server may become a primary at any moment, whatever `pg_control` says.
    package var hasPromoted: Bool { rules.mode == MG_MODE_PROMOTING }
    /// A server runs, or its processes are left.
    var isWatching: Bool { rules.life != MG_SILENT }
    /// It lets a primary run without a deadline, because of a pause.
    var isSuspended: Bool {
        rules.mode == MG_MODE_PAUSED || rules.mode == MG_MODE_RESUMED && !rules.lease.armed
            || rules.mode == MG_MODE_STOPPING && !rules.lease.armed && rules.grace_until == .max
    }

    /// When the kernel ends a guard that does not run any more; nil: never.
    package func ownEnd(at now: Instant) -> Instant? {
        let end = withUnsafePointer(to: rules) { mg_rules_own_end($0, now.nanoseconds) }
        return end == 0 ? nil : Instant(nanoseconds: end)
    }

    /// When it looks at the clock next; nil: only after another event.
    func nextLook(at now: Instant, isPrimary: Bool) -> Instant? {
        var next = withUnsafePointer(to: rules) { mg_rules_next($0, now.nanoseconds) }
        // It reads `pg_control` once a second. That matters only if there is something to find.
        if isPrimary, withUnsafePointer(to: rules, mg_rules_poll_control) { next = min(next, rules.control_next) }
        return next == .max ? nil : Instant(nanoseconds: max(next, now.nanoseconds + 1_000_000))
    }

    // MARK: - Events

    package mutating func take(_ event: mg_event) -> mg_orders {
        var event = event
        return mg_rules_take(&rules, &event)
    }

    /// Reads what the agent has written; nil if that is nothing new.
    mutating func readPage(at now: Instant) -> mg_orders? {
        if isPageRead { return nil }
        isPageRead = true
        var event = mg_event(MG_EVENT_OFFER, at: now)
        event.offer = page
        let orders = take(event)
        // An offer that was refused because PostgreSQL was running may be valid later.
        if orders.verdict == MG_REFUSED_CHANGE { isPageRead = rules.life == MG_SILENT }
        return orders
    }

    // MARK: - The page, as the agent writes it

    /// Returns whether anything was written.
    package mutating func offer(_ fence: Fence, _ deadlines: LeaseDeadlines, succeeds: Bool, shortens: Bool) -> Bool {
        let term = mg_term(fence)
        guard mg_term_compare(term, page.over) > 0, mg_term_compare(term, page.term) >= 0 else { return false }
        if mg_term_compare(term, page.term) == 0 {
            let isEarlier = deadlines.quit.nanoseconds < page.quit || deadlines.end.nanoseconds < page.end
            if page.flags & MG_OFFER_FROZEN != 0 || isEarlier && !shortens { return false }
            isShortened = isShortened || shortens
        } else {
            isShortened = shortens
        }
        page.term = term
        page.quit = deadlines.quit.nanoseconds
        page.kill = deadlines.kill.nanoseconds
        page.end = deadlines.end.nanoseconds
        page.granted = deadlines.granted.nanosecondsClamped
        page.flags = (succeeds ? MG_OFFER_SUCCEEDS : 0) | (isShortened ? MG_OFFER_SHORTENS : 0)
        isPageRead = false
        return true
    }

    func hasEnded(_ fence: Fence) -> Bool { mg_term_compare(mg_term(fence), page.over) <= 0 }

    mutating func freezePage() {
        guard !mg_term_is_none(page.term) else { return }
        page.flags = MG_OFFER_FROZEN
        isPageRead = false
    }

    mutating func endPage() {
        guard !mg_term_is_none(page.term) else { return }
        page.over = page.term
        isPageRead = false
    }

    /// The agent compares its next deadlines with those that the guard has.
    mutating func correctPage() {
        let over = mg_term_compare(rules.lease.over, page.over) > 0 ? rules.lease.over : page.over
        page = mg_offer()
        page.over = over
        guard rules.lease.armed else { return }
        page.term = rules.lease.term
        page.quit = rules.lease.quit
        page.kill = rules.lease.kill
        page.end = rules.lease.end
        page.granted = rules.lease.granted
        page.flags = rules.lease.frozen ? MG_OFFER_FROZEN : 0
    }

    /// An agent connects.
    mutating func connect() {
        page = mg_offer()
        isPageRead = true
        correctPage()
    }
}

extension mg_event {
    package init(_ kind: mg_event_kind, at now: Instant) {
        self.init()
        self.kind = kind
        self.now = now.nanoseconds
    }
}

extension mg_term {
    init(_ fence: Fence) {
        self.init(era: fence.era, reserved: 0, number: fence.number)
    }
}

extension Fence {
    init(_ term: mg_term) {
        self.init(era: term.era, number: term.number)
    }
}
