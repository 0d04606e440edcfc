package import ClusterModel

/// One request for grants to all members.
package struct FailsafeRound: Hashable, Sendable {
    package var id: EffectID
    /// When it was sent. The grants count from here.
    package var sent: Instant
    /// Who has not answered yet.
    package var waiting: Set<String>
    /// How long the grants are to last.
    var asked: Duration
    /// The shortest of the grants so far.
    package var lasts: Duration
    package var until: Instant
    var granted: Set<String> = []
    /// Enough members have granted. The other answers only tell who is missing.
    var isComplete = false
}

/// The progress of a leader that takes the leader key again after the store has lost it.
package enum Retake: Hashable, Sendable {
    case none
    case committing(EffectID)
    /// The store is read to learn whether we have the key.
    case unresolved
    /// It is ours, under this number, but no renewal has been confirmed yet.
    case proving(Fence, since: Instant)
}

/// Failsafe mode on the side of the leader.
package struct FailsafeState: Hashable, Sendable {
    package private(set) var round: FailsafeRound?
    private(set) var nextRoundAt: Instant = .distantPast
    /// What the last complete round allows.
    private(set) var deadlines: LeaseDeadlines?
    /// The last round for which members may have given grants. They are given back afterwards.
    package private(set) var lastRound: UInt64 = 0
    /// The members that reported how long their grants last. They run Matriarch, so a grant can be returned to them early.
    private(set) var grantors: Set<String> = []
    /// Whether the term goes on because of grants.
    package private(set) var isActive = false
    /// When that began.
    private(set) var activeSince: Instant = .distantPast
    /// Who did not grant last, and why.
    private(set) var missing: [String: String] = [:]
    /// Those of them that did answer.
    private(set) var refusing: Set<String> = []
    /// Whether too few members granted in the last round.
    private(set) var hasFailed = false
    /// Why the lease in the store is known to be over; nil if it is not.
    package private(set) var leaseLost: String?
    private(set) var leaseLostAt: Instant = .distantPast
    private(set) var retake = Retake.none
    /// When the newest confirmed renewal was sent.
    private(set) var provenAt: Instant = .distantPast
    /// Since when a leader key from an older term has been in the way.
    private(set) var oldKeySince: Instant?
    /// The lists of members that are being written. Each may still arrive, as long as the key has this version.
    private(set) var writing: [FailsafeList] = []
    private var writingOver: EntryVersion?

    /// Between two rounds if a member was missing.
    private static let pause: Duration = .milliseconds(200)

    package init() {}

    /// This member does not lead.
    mutating func reset() {
        self = FailsafeState()
    }

    /// The store confirms the lease. What was granted no longer matters.
    mutating func end() {
        var fresh = FailsafeState()
        fresh.provenAt = provenAt
        fresh.writing = writing
        fresh.writingOver = writingOver
        self = fresh
    }

    mutating func proved(at sent: Instant) {
        provenAt = sent
    }

    /// Whether the members may have their grants back. The guard's deadline may rest on them until the store has
    /// promised as much.
    func isReplaced(by proven: LeaseDeadlines) -> Bool { deadlines.map { proven.end >= $0.end } ?? true }

    /// The store confirms the leader key that seemed to be lost.
    mutating func regain() {
        leaseLost = nil
    }

    // MARK: - Rounds

    mutating func begin(_ round: FailsafeRound, next: Instant) {
        self.round = round
        lastRound = round.id.number
        nextRoundAt = next
    }

    mutating func cancelRound() {
        round = nil
    }

    /// Too few members have granted.
    mutating func endIncomplete(at now: Instant) {
        round = nil
        hasFailed = true
        nextRoundAt = now + Self.pause
    }

    /// The members that have not answered did not do so in time.
    mutating func expire(at now: Instant) {
        for name in round?.waiting ?? [] where missing[name] == nil { missing[name] = "no response in time" }
        refusing.subtract(round?.waiting ?? [])
        if round?.isComplete == true { round = nil } else { endIncomplete(at: now) }
    }

    mutating func granted(by name: String, lasts: Duration?, ttl: Duration) {
        guard var round else { return }
        round.waiting.remove(name)
        round.granted.insert(name)
        if lasts != nil { grantors.insert(name) }
        round.lasts = min(round.lasts, lasts ?? ttl)
        missing[name] = nil
        refusing.remove(name)
        self.round = round
    }

    /// Notes why a member did not grant. Returns whether that is news.
    mutating func missed(_ name: String, _ why: String, isRefusal: Bool) -> Bool {
        if isRefusal { refusing.insert(name) } else { refusing.remove(name) }
        round?.waiting.remove(name)
        defer { missing[name] = why }
        return missing[name] != why
    }

    mutating func complete() {
        round?.isComplete = true
        hasFailed = false
    }

    /// The term goes on until these deadlines. Returns whether failsafe mode has begun with it.
    mutating func extend(to new: LeaseDeadlines, at now: Instant) -> Bool {
        deadlines = new
        guard !isActive else { return false }
        isActive = true
        activeSince = now
        return true
    }

    // MARK: - The lost leader key

    /// The store no longer has our leader key. Returns whether that is news.
    mutating func lose(_ why: String, at now: Instant) -> Bool {
        // A renewal in flight tells what became of the key that was taken again.
        defer { if case .proving = retake { retake = .none } }
        guard leaseLost == nil else { return false }
        leaseLost = why
        leaseLostAt = now
        nextRoundAt = now
        return true
    }

    mutating func retake(_ phase: Retake) {
        retake = phase
    }

    /// Notes whether a leader key from an older term is in the way. Returns since when.
    @discardableResult
    mutating func note(oldKey isThere: Bool, at now: Instant) -> Instant {
        let since = oldKeySince ?? now
        oldKeySince = isThere ? since : nil
        return since
    }

    // MARK: - The list of members

    mutating func write(_ list: FailsafeList, over version: EntryVersion?) {
        settleLists(at: version)
        writingOver = version
        if !writing.contains(list) { writing.append(list) }
    }

    /// Once the key has another version, no earlier write can arrive any more.
    mutating func settleLists(at version: EntryVersion?) {
        if version != writingOver { writing = [] }
    }
}
