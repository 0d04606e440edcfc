import ClusterModel

/// The processes of this member's PostgreSQL that were in the way of a shutdown or a promotion, and have been signalled.
package struct Blockers: Hashable, Sendable {
    private(set) var cancelled: Set<Int32> = []
    private(set) var terminated: Set<Int32> = []
    /// When signals were last sent.
    private(set) var signalledAt: Instant = .distantPast
    /// How many sessions are signalled next if PostgreSQL does not say which one is in the way.
    private(set) var batch = 1
    /// Since when replay has been waiting at which position; nil if it does not wait.
    private(set) var standstill: Standstill?
    /// When a paused replay was last resumed.
    private(set) var resumedAt: Instant = .distantPast

    /// The processes that the last shutdown has waited for, and whether it has stopped waiting.
    private var holdouts: Set<Int32> = []
    private var hasGivenUpHoldouts = false

    struct Standstill: Hashable, Sendable {
        var position: LSN?
        var since: Instant
    }

    package init() {}

    /// Takes a sample of a standby that is to lead.
    mutating func note(_ sample: PostgresSample) {
        if sample.replayWait != nil, standstill != nil, standstill?.position == sample.replayLSN { return }
        standstill = sample.replayWait.map { _ in Standstill(position: sample.replayLSN, since: sample.takenAt) }
        batch = 1
    }

    mutating func signal(cancel: [Backend], terminate: [Backend], at now: Instant) {
        // Reports may reconnect for as long as a switchover is prepared.
        if cancelled.count + terminated.count > 4096 {
            cancelled = []
            terminated = []
        }
        cancelled.formUnion(cancel.map(\.pid))
        terminated.formUnion(terminate.map(\.pid))
        signalledAt = now
        batch = min(batch * 2, ReplayWait.mostBackends)
    }

    /// Returns whether these are news. During one shutdown, they only become fewer.
    mutating func noteHoldouts(_ pids: [Int32]) -> Bool {
        if holdouts.isSuperset(of: pids) { return false }
        holdouts = Set(pids)
        hasGivenUpHoldouts = false
        return true
    }

    /// Returns false if that was done before.
    mutating func giveUpHoldouts() -> Bool {
        defer { hasGivenUpHoldouts = true }
        return !hasGivenUpHoldouts
    }

    mutating func resume(at now: Instant) {
        resumedAt = now
    }
}
