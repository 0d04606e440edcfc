import ClusterModel

/// The attempts to archive the files that lack a proof, and what they show about the two commands.
struct ArchiveAttempts: Hashable, Sendable {
    private(set) var files: [String: FileAttempts] = [:]
    /// How many files this member has archived. It orders successes and failures.
    private(set) var successes = 0
    private(set) var nextProbeAt = Instant.distantPast
    /// The file behind a failing one for which the archiver has failed too, and when it was first tried.
    private var probed: String?
    private var probedAt = Instant.distantPast
    /// When the archiver last failed for a file that it was offered.
    private var refusedAt: Instant?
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

    /// Whether newer WAL can wait for a file that is likely to fail. A failure takes the archiver two seconds.
    func mayDelayQueue(at now: Instant) -> Bool { refusedAt.map { now - $0 >= .seconds(15) } ?? true }

    /// The file that the archiver should try while `name` fails: the newest, which the archive cannot have yet. A full disk tears
    /// each file that is tried, so it stays the same one until the wait has doubled.
    func probe(behind name: String, among others: [String], at now: Instant) -> String? {
        guard let probed, others.contains(probed) else { return others.last }
        let waited = probedAt - (files[name]?.since ?? now)
        return now - probedAt < max(.seconds(30), waited) ? probed : others.last
    }

    mutating func keep(where isOpen: (String) -> Bool) {
        files = files.filter { isOpen($0.key) }
    }

    mutating func noteSuccess(_ name: String) {
        files[name] = nil
        successes += 1
        probed = nil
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
        refusedAt = now
        change(name, at: now) { [successes] in $0.noteFailure(why, successes: successes, at: now) }
    }

    mutating func postpone(_ name: String, _ why: String, at now: Instant) {
        change(name, at: now) { $0.postpone(why, at: now) }
    }

    /// The longer an outage of the archive lasts, the less often the queue is disturbed.
    mutating func noteProbe(past name: String, failed: String?, at now: Instant) {
        let age = now - (files[name]?.since ?? now)
        if let failed, failed != probed {
            probed = failed
            probedAt = now
        }
        nextProbeAt = now + min(max(age / 2, FileAttempts.retryInterval), .seconds(60))
        files[name]?.checkAgain()
    }

    private mutating func change(_ name: String, at now: Instant, _ change: (inout FileAttempts) -> Void) {
        change(&files[name, default: FileAttempts(since: now)])
    }
}
