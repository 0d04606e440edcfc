import ClusterModel

/// The attempts to archive the files that lack a proof, and what they show about the two commands.
struct ArchiveAttempts: Hashable, Sendable {
    private(set) var files: [String: FileAttempts] = [:]
    /// How many files this member has archived. It orders successes and failures.
    private(set) var successes = 0
    /// How often the archiver was made to try a file behind one that fails, since the last success.
    private(set) var probes = 0
    private(set) var nextProbeAt = Instant.distantPast
    private var nextReadAt = Instant.distantPast
    /// Since when `restore_command` has fetched nothing, not even a file that was archived.
    private var unreadableSince: Instant?

    /// A `restore_command` that does not work keeps WAL out of a working archive only for this long.
    private static let readPatience: Duration = .seconds(30)

    subscript(name: String) -> FileAttempts? { files[name] }

    func isDue(_ name: String, at now: Instant) -> Bool { files[name]?.isDue(at: now, successes: successes) ?? true }

    func mayRead(at now: Instant) -> Bool { now >= nextReadAt }

    /// Whether files are archived without a read-back.
    func isBlind(at now: Instant) -> Bool { unreadableSince.map { now - $0 >= Self.readPatience } == true }

    mutating func keep(where isOpen: (String) -> Bool) {
        files = files.filter { isOpen($0.key) }
    }

    mutating func noteSuccess(_ name: String) {
        files[name] = nil
        successes += 1
        probes = 0
        nextProbeAt = .distantPast
    }

    /// - Parameter finding: nil if `restore_command` cannot tell.
    mutating func noteReadBack(_ name: String, _ finding: FileAttempts.Finding?, at now: Instant) {
        guard let finding else {
            unreadableSince = unreadableSince ?? now
            nextReadAt = now + FileAttempts.retryInterval
            return change(name, at: now) { _ in }
        }
        unreadableSince = nil
        change(name, at: now) { $0.note(finding, at: now) }
    }

    /// The first file in the archiver's queue fails. An unreachable archive would explain failed read-backs too.
    mutating func noteBlocking(_ name: String, at now: Instant) {
        unreadableSince = nil
        change(name, at: now) { [successes] in $0.noteRefusal(successes: successes, at: now) }
    }

    mutating func noteFailure(_ name: String, _ why: String, at now: Instant) {
        unreadableSince = nil
        change(name, at: now) { [successes] in $0.noteFailure(why, successes: successes, at: now) }
    }

    mutating func postpone(_ name: String, _ why: String, at now: Instant) {
        change(name, at: now) { $0.postpone(why, at: now) }
    }

    /// The longer an outage of the archive lasts, the less often the queue is disturbed.
    mutating func noteProbe(past name: String, at now: Instant) {
        let age = now - (files[name]?.since ?? now)
        probes += 1
        nextProbeAt = now + min(max(age / 2, FileAttempts.retryInterval), .seconds(60))
        files[name]?.checkAgain()
    }

    private mutating func change(_ name: String, at now: Instant, _ change: (inout FileAttempts) -> Void) {
        change(&files[name, default: FileAttempts(since: now)])
    }
}
