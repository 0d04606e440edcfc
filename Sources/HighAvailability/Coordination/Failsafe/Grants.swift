package import ClusterModel

/// A grant that another member has reported.
package struct HeardGrant: Hashable, Sendable {
    /// The leader that has it.
    package var holder: String
    /// How long it lasts after the member last renewed it.
    package var lasts: Duration
    /// Believed until then: as long as the member reports it, and for its length after the last report.
    package var until: Instant = .distantFuture

    package init(holder: String, lasts: Duration) {
        self.holder = holder
        self.lasts = lasts
    }
}

/// A grant that is being written to disk. It is answered afterwards.
package struct PendingGrant: Hashable, Sendable {
    var request: RequestID
    var answer: GrantAnswer
}

/// Failsafe mode on the side of the members: what this one has granted, and what others report.
package struct Grants: Hashable, Sendable {
    package private(set) var record = GrantRecord()
    /// When the last grant ends that was given to another leader than `record.holder`.
    private var othersUntil: Instant = .distantPast
    /// Since when it is known that the record of an earlier instance is lost.
    private(set) var lostSince: Instant?
    /// When the grants in that record have ended, once the leader's lease is known. A later `ttl` does not change it.
    private(set) var lostUntil: Instant?
    /// Since when this instance runs, if it or one just before it has found no record.
    private(set) var unsureSince: Instant?
    /// The previous instance's leadership, until this one has a term or knows that it is over.
    private(set) var inherited: SavedLeadership?
    /// Whether the last write of the record that has ended failed.
    private(set) var isFailing = false
    /// The last write of the record, while it is under way.
    private var write: EffectID?
    private(set) var hasUnsavedCluster = false
    /// When to write again, after a failure.
    private(set) var retryAt: Instant?
    private(set) var pending: [EffectID: PendingGrant] = [:]
    /// What other members have granted, by the member.
    package private(set) var heard: [String: HeardGrant] = [:]
    /// When one of them was last asked whether its grant still holds.
    private(set) var askedAt: Instant = .distantPast
    /// Since when no member leads and a list that is no longer in force does not name this one.
    private(set) var unlistedSince: Instant?

    package init() {}

    /// What the slots of the leader in failsafe mode keep. The store cannot tell it then.
    package private(set) var slots: [String: LSN] = [:]
    /// The address of that leader's PostgreSQL. Its member key expires with its lease.
    private(set) var holderURL: String?

    // MARK: - Our own grant

    mutating func resume(_ record: GrantRecord, until: Instant, at now: Instant) {
        self.record = record
        self.record.until = until
        inherited = record.leadership
        if record.holder.isEmpty, now < until { unsureSince = now }
    }

    mutating func lost(at now: Instant) {
        lostSince = now
        unsureSince = now
    }

    /// No leader depends on a grant of the lost record any more.
    mutating func outliveLost() {
        lostSince = nil
        lostUntil = nil
    }

    mutating func limitLost(to lease: Duration) {
        lostUntil = lostSince.map { $0 + lease }
    }

    mutating func grant(_ request: GrantRequest, lasts: Duration, at now: Instant) {
        // A leader that gives its grant back gives back no other leader's.
        if record.holder != request.name { othersUntil = record.until }
        record.holder = request.name
        record.until = max(record.until, now + lasts)
        record.lasts = max(lasts, record.until - now)
        record.round = request.round
        record.instance = request.instance
        slots = request.slots
        holderURL = request.connURL.isEmpty ? nil : request.connURL
    }

    /// The leader gives its grant back. Returns whether another leader's still binds this member.
    mutating func giveBack(at now: Instant) -> Bool {
        refusePending()
        guard now < othersUntil else { return false }
        record.holder = ""
        record.until = othersUntil
        return true
    }

    /// A grant that is still being written will not be on disk for long.
    private mutating func refusePending() {
        for (id, waiting) in pending {
            pending[id] = PendingGrant(request: waiting.request, answer: .refused("The grant was withdrawn"))
        }
    }

    mutating func forget() {
        refusePending()
        slots = [:]
        holderURL = nil
        record.holder = ""
        record.until = .distantPast
        record.lasts = .zero
        record.round = 0
        record.instance = 0
    }

    mutating func turnAway(from fence: Fence) {
        record.refusedFence = max(record.refusedFence, fence)
    }

    mutating func remember(list: FailsafeList?) {
        record.list = list
    }

    /// Returns whether that is news.
    mutating func remember(sync: SyncState?) -> Bool {
        defer { record.sync = sync }
        return sync != record.sync
    }

    mutating func remember(clusterIn view: ClusterView) {
        guard let cluster = RememberedCluster(view, after: record.cluster), cluster != record.cluster else { return }
        record.cluster = cluster
        hasUnsavedCluster = true
    }

    mutating func rememberWrites(in term: Fence) {
        guard record.cluster?.term == term, record.cluster?.hasWritten == false else { return }
        record.cluster?.hasWritten = true
        hasUnsavedCluster = true
    }

    mutating func remember(isUnlisted: Bool) {
        record.isUnlisted = isUnlisted
    }

    mutating func remember(leadership: SavedLeadership?) {
        record.leadership = leadership
    }

    mutating func dropInherited() {
        inherited = nil
    }

    var isOnDisk: Bool { write == nil && !isFailing }

    /// This member does not compete until then, because it may have granted. After another restart it waits no longer.
    mutating func sitOut(until: Instant, lasts: Duration) {
        record.until = until
        record.lasts = lasts
    }

    mutating func beginWrite(_ id: EffectID, newestFence: Fence) {
        record.newestFence = newestFence
        hasUnsavedCluster = false
        write = id
        retryAt = nil
    }

    mutating func persist(_ id: EffectID, _ grant: PendingGrant) {
        pending[id] = grant
    }

    /// The grant that was waiting to be on disk; nil if the effect was another one.
    mutating func persisted(_ id: EffectID, _ succeeded: Bool, at now: Instant) -> PendingGrant? {
        if id == write {
            write = nil
            isFailing = !succeeded
            if isFailing { retryAt = now + .seconds(5) }
        }
        return pending.removeValue(forKey: id)
    }

    mutating func note(isUnlisted: Bool, at now: Instant) {
        unlistedSince = isUnlisted ? unlistedSince ?? now : nil
    }

    // MARK: - What others report

    mutating func hear(_ grant: HeardGrant?, from name: String) {
        heard[name] = grant
    }

    /// A member that no longer reports its grant may have renewed it just before.
    mutating func fellSilent(_ name: String, at now: Instant) {
        guard let grant = heard[name], grant.until == .distantFuture else { return }
        heard[name]?.until = now + grant.lasts
    }

    mutating func asked(at now: Instant) {
        askedAt = now
    }
}
