import CLeaseGuard
import ClusterModel
import Simulation

/// A guard whose agent has gone mad: it offers and asks for whatever comes to its mind. Even then PostgreSQL must not accept
/// writes for longer than somebody has allowed.
///
/// The agents of the other simulations ask for sensible things only, so most of the guard's refusals would never be tried.
struct GuardWalk {
    private enum Server {
        case none, standby, primary
    }

    private static let second: Int64 = 1_000_000_000
    /// The lifetime of each lease.
    private static let granted = 3 * second
    /// How late a guard that runs may be, and how late the kernel ends one that hangs while it stops PostgreSQL.
    private static let slack = (running: second / 100, hanging: second * 26 / 100)

    private var random: SplitMix
    private var rules = mg_rules()
    private var page = mg_offer()
    private var now = 1000 * second
    private var server = Server.none
    /// It ignores all signals but SIGKILL until then.
    private var stuckUntil: Int64 = 0
    /// When a promotion that has been signalled ends.
    private var promotedAt: Int64 = .max
    /// Until when writes are allowed, and why.
    private var allowed: (until: Int64, by: String) = (0, "nothing")
    /// The term whose deadline may not move any more.
    private var frozen: UInt64?
    private var violation: String?

    init(seed: UInt64) {
        random = SplitMix(seed: seed ^ 0x6A2D)
        rules.lease.longest = 3600 * Self.second
    }

    /// Returns what went wrong; nil if nothing did.
    mutating func run(steps: Int = 200) -> String? {
        for _ in 0..<steps where violation == nil {
            act()
            pass(Int64(random.below(UInt64(Self.second / 2))))
        }
        return violation.map { "a guard with a mad agent: \($0)" }
    }

    // MARK: - Time

    /// The guard wakes when its rules say so. Sometimes it hangs instead, until the kernel ends it.
    private mutating func pass(_ time: Int64) {
        let end = now + time
        let ownEnd = withUnsafePointer(to: rules) { mg_rules_own_end($0, now) }
        let isEnforced = withUnsafePointer(to: rules, mg_rules_enforce) && rules.lease.armed
        if random.below(40) == 0, ownEnd != 0 || isEnforced {
            move(to: ownEnd == 0 ? now + 10 * Self.second : ownEnd, slack: Self.slack.hanging)
            if server != .none { ended() }
            return
        }
        while now < end, violation == nil {
            var next = withUnsafePointer(to: rules) { mg_rules_next($0, now) }
            if withUnsafePointer(to: rules, mg_rules_poll_control) { next = min(next, rules.control_next) }
            if rules.stopping { next = min(next, now + Self.second / 100) }
            move(to: min(end, max(next, now + 1_000_000)))
            take(MG_EVENT_TIME)
        }
    }

    private mutating func move(to instant: Int64, slack: Int64 = GuardWalk.slack.running) {
        if promotedAt <= instant {
            if server == .standby { server = .primary }
            promotedAt = .max
        }
        now = max(now, instant)
        if server == .primary, now > allowed.until + slack {
            violation =
                "PostgreSQL accepts writes \((now - allowed.until) / 1_000_000) ms longer than \(allowed.by) allows"
        }
    }

    private mutating func allow(until instant: Int64, by cause: String) {
        allowed = (instant, cause)
    }

    // MARK: - The guard

    @discardableResult
    private mutating func take(
        _ kind: mg_event_kind, _ mode: mg_mode = MG_MODE_NONE, _ term: mg_term = mg_term(), lasting: Int64 = 0
    ) -> Bool {
        var event = mg_event(kind, at: Instant(nanoseconds: now))
        event.offer = page
        event.mode = mode
        event.term = term
        event.duration = lasting
        event.control = server == .primary ? MG_CONTROL_PRODUCTION : MG_CONTROL_STANDBY
        event.has_agent = true
        let orders = mg_rules_take(&rules, &event)
        if server != .none, orders.kills || orders.quits && stuckUntil <= now { ended() }
        return orders.refusal == nil && (kind != MG_EVENT_OFFER || orders.verdict == MG_ACCEPTED)
    }

    private mutating func ended() {
        server = .none
        promotedAt = .max
        stuckUntil = 0
        take(MG_EVENT_POSTMASTER_ENDED)
        take(MG_EVENT_SILENT)
    }

    // MARK: - The mad agent

    private mutating func act() {
        let term = random.below(4) == 0 ? anyTerm() : rules.lease.term
        switch random.below(20) {
        case 0...6: offer(rules.lease.term)
        case 7: offer(anyTerm())
        case 8: endTerm()
        case 9: freeze()
        case 10: start(term)
        case 11: promote(term)
        case 12, 13: ask(for: MG_MODE_PRIMARY, term)
        case 14: ask(for: MG_MODE_REPLICA, term)
        case 15: ask(for: MG_MODE_PAUSED, term)
        case 16: ask(for: MG_MODE_RESUMED, term)
        case 17: ask(for: random.below(3) == 0 ? MG_MODE_FAILSAFE : MG_MODE_STOPPING, term)
        case 18: stuckUntil = now + Int64(random.below(8)) * Self.second
        default: promoteByHand()
        }
    }

    private mutating func anyTerm() -> mg_term {
        mg_term(era: 1, reserved: 0, number: rules.lease.term.number + random.below(3))
    }

    private mutating func offer(_ term: mg_term) {
        if mg_term_is_none(term) { return }
        let isLate = random.below(8) == 0
        let isSame = mg_term_compare(term, rules.lease.term) == 0
        let wasArmed = rules.lease.armed
        // While PostgreSQL accepts writes in one term, no other may begin.
        let isBusy =
            server == .primary && !isSame
            && [MG_MODE_PRIMARY, MG_MODE_PROMOTING, MG_MODE_STOPPING].contains(rules.mode)
        page.term = term
        page.end = now + (isLate ? 4 : 1) * Self.granted - Self.second / 20
        page.kill = page.end - Self.second / 10
        page.quit = page.end - Self.second / 2
        page.granted = Self.granted
        page.flags = 0
        let isAllowed = !isLate && !isBusy && !(isSame && wasArmed && frozen == term.number)
        guard take(MG_EVENT_OFFER) else { return }
        if !isSame || !wasArmed { frozen = nil }
        if isAllowed, rules.mode != MG_MODE_PAUSED { allow(until: page.kill, by: "its lease") }
    }

    private mutating func endTerm() {
        guard rules.lease.armed else { return }
        let isEnforced = withUnsafePointer(to: rules, mg_rules_enforce)
        page.over = rules.lease.term
        // The page may still have an offer of a later term, which the guard had to refuse until now.
        if take(MG_EVENT_OFFER), rules.lease.armed, !isEnforced, rules.mode != MG_MODE_PAUSED {
            allow(until: page.kill, by: "its lease")
        }
        if isEnforced { allow(until: min(allowed.until, now + Self.second / 2), by: "the end of its term") }
    }

    private mutating func freeze() {
        guard rules.lease.armed else { return }
        page.term = rules.lease.term
        page.quit = rules.lease.quit
        page.kill = rules.lease.kill
        page.end = rules.lease.end
        page.flags = MG_OFFER_FROZEN
        if take(MG_EVENT_OFFER) { frozen = rules.lease.term.number }
    }

    private mutating func start(_ term: mg_term) {
        let mode = [MG_MODE_PRIMARY, MG_MODE_REPLICA, MG_MODE_REPLICA, MG_MODE_PAUSED][Int(random.below(4))]
        guard take(MG_EVENT_ASK_START, mode, term) else { return }
        take(MG_EVENT_STARTED, mode, term)
        server = mode == MG_MODE_PRIMARY ? .primary : .standby
        if mode == MG_MODE_PAUSED { allow(until: .max / 2, by: "the pause") }
    }

    private mutating func promote(_ term: mg_term) {
        guard take(MG_EVENT_ASK_PROMOTION, MG_MODE_NONE, term) else { return }
        take(MG_EVENT_PROMOTING, MG_MODE_NONE, term)
        if server == .standby { promotedAt = now + Int64(random.below(UInt64(Self.second / 3))) }
        // A pause has ended with it.
        if rules.lease.armed { allow(until: min(allowed.until, rules.lease.kill), by: "its lease") }
    }

    private mutating func promoteByHand() {
        guard server == .standby, rules.life == MG_RUNNING, rules.mode != MG_MODE_PROMOTING else { return }
        server = .primary
        if random.below(3) > 0 { take(MG_EVENT_ALERT) }
        // Two looks at `pg_control`, which come once a second, and a stop.
        let found = now + Self.second * 17 / 10
        // A member that stops as the leader still has its lease.
        if rules.mode == MG_MODE_STOPPING, rules.lease.armed { return allow(until: rules.lease.kill, by: "its lease") }
        if allowed.until < found { allow(until: found, by: "a promotion by hand") }
    }

    private mutating func ask(for mode: mg_mode, _ term: mg_term) {
        let before = rules.mode
        let isPrimary = server == .primary
        guard take(MG_EVENT_MODE, mode, term, lasting: Self.granted), before != mode, server != .none else { return }
        switch mode {
        case MG_MODE_PAUSED:
            if before == MG_MODE_PROMOTING { violation = "a pause suspends the deadline of a promotion" }
            allow(until: .max / 2, by: "the pause")
        case MG_MODE_REPLICA:
            if isPrimary { violation = "a primary counts as a standby" }
        case MG_MODE_RESUMED:
            // A second look at `pg_control` may come 20 ms after the first one.
            let end = now + Self.granted + Self.second / 2 + Self.second / 25
            allow(until: max(end, rules.lease.kill), by: "the time after a pause")
        case MG_MODE_STOPPING: frozen = rules.lease.armed ? rules.lease.term.number : nil
        case MG_MODE_PRIMARY, MG_MODE_FAILSAFE:
            if rules.lease.armed { allow(until: min(allowed.until, rules.lease.kill), by: "its lease") }
        default: break
        }
    }
}
