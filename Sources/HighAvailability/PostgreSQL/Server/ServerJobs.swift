package import ClusterModel

/// The long job that runs.
package struct RunningJob: Hashable, Sendable {
    package var id: EffectID
    package var job: Job
    package var since: Instant
    package var progress: JSONObject?
    /// When it last reported progress. Some jobs never do.
    package var progressedAt: Instant?
    /// When it last reported another step, or more bytes.
    package fileprivate(set) var advancedAt: Instant?
    /// Since when it has been told to end.
    package private(set) var cancelledAt: Instant?
    package var isCancelling: Bool { cancelledAt != nil }
    /// How long an operator gave a restart before another member takes over.
    package var limit: Duration?

    mutating func cancel(at now: Instant) {
        cancelledAt = now
    }
}

/// The jobs of this member: one at a time, with a pause after a failure.
package struct ServerJobs: Hashable, Sendable {
    package private(set) var running: RunningJob?
    /// How many jobs in a row failed.
    private(set) var failures = 0
    /// How many of them did not fail only because they could not connect to their source.
    private(set) var ownFailures = 0
    private(set) var lastFailure: String?
    /// No new job before this.
    private(set) var nextAt: Instant = .distantPast
    /// What this member says about itself after the failure; nil if the last job succeeded.
    private(set) var failedState: MemberState?
    /// Why the configured backup is of no use; nil if that is not known.
    private(set) var uselessBackup: String?

    package init() {}

    mutating func start(_ job: RunningJob) {
        running = job
    }

    mutating func cancel(at now: Instant) {
        running?.cancel(at: now)
    }

    /// Whatever the job still does, nobody waits for it. Only an agent that exits may do this.
    mutating func abandon() {
        running = nil
    }

    mutating func note(_ progress: JSONObject, of id: EffectID, at now: Instant) {
        guard running?.id == id else { return }
        if ["step", "done_bytes"].contains(where: { progress[$0] != running?.progress?[$0] }) {
            running?.advancedAt = now
        }
        running?.progress = progress
        running?.progressedAt = now
    }

    /// Ends the running job; nil if this is not the one.
    mutating func end(_ id: EffectID) -> RunningJob? {
        guard let job = running, job.id == id else { return nil }
        running = nil
        return job
    }

    mutating func succeeded() {
        failures = 0
        ownFailures = 0
        lastFailure = nil
        failedState = nil
    }

    mutating func failed(_ why: String, longestPause: Duration, _ moment: Moment) {
        failures += 1
        ownFailures += 1
        lastFailure = why
        nextAt = moment.now + JobBackoff.pause(after: failures, longest: longestPause).spread(by: moment.random)
    }

    /// The last failure says nothing about this member's data.
    mutating func excuseFailure() {
        ownFailures -= 1
    }

    mutating func fail(as state: MemberState) {
        failedState = state
    }

    mutating func wait(until instant: Instant) {
        nextAt = instant
    }

    mutating func noteUselessBackup(_ why: String) {
        uselessBackup = why
    }

    /// An operator may have repaired it.
    mutating func forgetUselessBackup() {
        uselessBackup = nil
    }

    /// Earlier failures do not count under a new leader, or against an operator's request.
    mutating func forgetFailures() {
        failures = 0
        ownFailures = 0
        nextAt = .distantPast
        uselessBackup = nil
    }
}
