import ClusterModel

/// What this member knows of its guard, the process that stops PostgreSQL when the lease ends.
package struct GuardState: Hashable, Sendable {
    /// Whether a guard is connected and can start or watch a server.
    private(set) var isReady = false
    /// Whether it watches a server that it has not started.
    private(set) var isAdopting = false
    /// The term whose deadline it enforces.
    private(set) var armedTerm: Fence?
    /// The latest deadline that it may enforce. It may not have heard yet of an earlier one.
    private var latest: LeaseDeadlines?
    /// An earlier deadline that it has not confirmed yet, or a later one that it was told since.
    private var shortened: LeaseDeadlines?
    /// From its SIGQUIT to its SIGKILL, as the previous agent has set them, until it confirms a deadline that this agent has set.
    private var inherited: ClosedRange<Instant>?
    /// What the session of that instance allows since it was resumed.
    private var resumed: LeaseDeadlines?
    /// The last term that it has ended. It enforces neither this one nor an earlier one again.
    private var endedTerm: Fence?
    /// Since when the lease has been held without a guard that enforces it.
    private(set) var unarmedSince: Instant?
    /// The posture that was last sent to the guard; nil if none is in effect.
    private(set) var posture: GuardPosture?
    /// Whether it was told of a pause, and has not confirmed since that it enforces the lease.
    private(set) var mayBeSuspended = false
    /// Whether it has confirmed the pause.
    private(set) var isSuspended = false
    /// The earliest time to tell it again, after it refused.
    private(set) var nextPostureAt: Instant = .distantPast

    /// Whether it has yet to hear that the term is over, because it would cut the end of a clean shutdown short.
    private(set) var owesEnd = false

    /// Why the configured watchdog cannot be used; nil if it can, or if there is none.
    private(set) var watchdogFailure: String?

    package init() {}

    mutating func connect(isAdopting: Bool, isPaused: Bool, armed: Fence?, at now: Instant) {
        isReady = true
        self.isAdopting = isAdopting
        // It does not report a term again that it enforces already.
        armedTerm = armed
        posture = isPaused ? .paused : nil
        mayBeSuspended = isPaused
        isSuspended = isPaused
        nextPostureAt = now
    }

    mutating func noteWatchdog(_ failure: String?) {
        watchdogFailure = failure
    }

    mutating func disconnect() {
        isReady = false
        armedTerm = nil
        endedTerm = nil
        posture = nil
    }

    mutating func end(_ fence: Fence) {
        endedTerm = max(endedTerm ?? fence, fence)
    }

    mutating func oweEnd(_ isOwed: Bool) {
        owesEnd = isOwed
    }

    func hasEnded(_ fence: Fence) -> Bool { endedTerm.map { fence <= $0 } ?? false }

    /// A server runs that the guard has not been told about yet.
    mutating func watch(isAdopted: Bool) {
        isAdopting = isAdopted
        posture = nil
    }

    /// The guard enforces the deadline of this term; nil: of none.
    mutating func arm(_ fence: Fence?) {
        armedTerm = fence
    }

    mutating func inherit(quit: Instant, kill: Instant) {
        inherited = min(quit, kill)...kill
    }

    mutating func noteResumedSession(_ deadlines: LeaseDeadlines) {
        resumed = deadlines
    }

    /// The deadlines that must replace those of an earlier instance, because the store has shortened its session.
    var correction: LeaseDeadlines? {
        guard latest == nil, let inherited, var deadlines = resumed, deadlines.kill < inherited.upperBound else {
            return nil
        }
        deadlines.quit = min(deadlines.quit, inherited.lowerBound)
        return deadlines
    }

    mutating func tell(_ deadlines: LeaseDeadlines, isShorter: Bool) {
        if isShorter || shortened != nil { shortened = deadlines }
        if latest.map({ $0.end < deadlines.end }) ?? true { latest = deadlines }
    }

    /// Whether it enforces nothing that is later than these deadlines. One that hangs may not have heard of an earlier one.
    func isWithin(_ deadlines: LeaseDeadlines) -> Bool {
        if let inherited, inherited.upperBound > deadlines.kill { return false }
        return latest.map(deadlines.covers) ?? true
    }

    /// The guard confirms a new term, or an earlier deadline.
    mutating func confirm() {
        if let shortened { latest = shortened }
        shortened = nil
        inherited = nil
    }

    /// Notes whether the guard enforces the lease. Returns since when it has not.
    @discardableResult
    mutating func note(isEnforced: Bool, at now: Instant) -> Instant {
        let since = unarmedSince ?? now
        unarmedSince = isEnforced ? nil : since
        return since
    }

    mutating func tell(_ posture: GuardPosture) {
        self.posture = posture
        if posture == .paused { mayBeSuspended = true } else { isSuspended = false }
    }

    /// A promotion ends the guard's pause, so it has to be told again.
    mutating func notePromotion() {
        guard posture == .paused else { return }
        posture = nil
        isSuspended = false
    }

    /// The guard has taken a posture.
    mutating func took(_ taken: GuardPosture) {
        guard posture == taken else { return }
        isSuspended = taken == .paused
        // After a pause it first waits for a renewal.
        mayBeSuspended = taken == .paused || taken == .resumed
    }

    /// The guard refused a posture, so the one before it still holds. Returns false if another one was sent since.
    mutating func refused(_ refused: GuardPosture, at now: Instant) -> Bool {
        guard posture == refused else { return false }
        // The guard is still paused, so the end of the pause is sent again.
        posture = refused == .resumed ? .paused : nil
        nextPostureAt = now + .milliseconds(300)
        return true
    }
}
