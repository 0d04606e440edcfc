import ClusterModel

/// What has been tried to archive one file, and what the archive has under its name.
struct FileAttempts: Hashable, Sendable {
    enum Finding: Hashable, Sendable {
        case same, different, absent
    }

    static let retryInterval: Duration = .seconds(10)
    /// How long the copy of a file that was passed over is kept.
    static let keepsPassedFor: Duration = .seconds(3600)

    let since: Instant
    /// The result of the last read-back that had one.
    private(set) var finding: Finding?
    /// Whether the file has been read back since it was last tried.
    private(set) var isChecked = false
    /// Why the last attempt has failed.
    private(set) var failure: String?
    /// Since when the file is passed over: the archive has the same bytes, and the command refuses it.
    private(set) var passedAt: Instant?
    private(set) var nextAt = Instant.distantPast
    private var failures = 0
    /// How many other files this member had archived when this one last failed.
    private var successesAtFailure: Int?
    /// Whether it has failed both before and after the success of another file.
    private(set) var failsAlone = false
    /// Whether the command has refused it once more since it was passed over.
    private(set) var isRefusedAgain = false
    /// Whether it has been passed over for long enough, and the command has refused it once more.
    private(set) var isGivenUp = false

    init(since: Instant) {
        self.since = since
    }

    var isDifferent: Bool { finding == .different }
    /// Whether later files go on without it.
    var isRefused: Bool { isDifferent || failsAlone }
    /// Whether the archive may have a torn copy.
    var isDoubtful: Bool { isRefused && passedAt == nil }
    /// Whether the next attempt is likely to fail.
    var isSuspect: Bool { failure != nil || finding == .same || isDifferent }

    /// - Parameter successes: how many files this member has archived.
    func isDue(at now: Instant, successes: Int) -> Bool {
        let followsSuccess = successesAtFailure.map { successes > $0 } == true
        if passedAt != nil { return followsSuccess && now >= nextAt }
        return now >= nextAt || followsSuccess && !isRefused
    }

    mutating func note(_ new: Finding, at now: Instant) {
        finding = new
        // A different file is never tried, so it is only read again.
        isChecked = new != .different
        if new == .different { nextAt = now + Self.retryInterval }
        reviewPassing(at: now)
    }

    /// The command has failed for this file, which the agent had chosen.
    mutating func noteFailure(_ why: String, successes: Int, at now: Instant) {
        isGivenUp = passedAt.map { now - $0 >= Self.keepsPassedFor } == true
        let wasPassed = passedAt
        noteRefusal(successes: successes, at: now)
        isRefusedAgain = wasPassed != nil
        postpone(why, at: now)
        // Two more attempts make up for a destination that happened to be unreachable both times.
        if passedAt != nil { nextAt = wasPassed.map { $0 + Self.keepsPassedFor } ?? now + .seconds(60) }
    }

    /// The command has failed for this file.
    mutating func noteRefusal(successes: Int, at now: Instant) {
        if let successesAtFailure, successes > successesAtFailure { failsAlone = true }
        successesAtFailure = successes
        reviewPassing(at: now)
    }

    /// The file is tried again later. Each failure of the archiver appears in PostgreSQL's log, so the pauses grow.
    mutating func postpone(_ why: String, at now: Instant) {
        failure = why
        isChecked = false
        nextAt = now + min(Self.retryInterval * (1 << min(failures, 5)), .seconds(finding == .same ? 300 : 30))
        failures += 1
    }

    mutating func checkAgain() {
        isChecked = false
    }

    private mutating func reviewPassing(at now: Instant) {
        guard failsAlone, finding == .same else { return passedAt = nil }
        if passedAt == nil {
            passedAt = now
            nextAt = now + .seconds(60)
        }
    }
}
