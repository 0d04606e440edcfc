package import ClusterModel

/// The store shows an older state than before, or has lost the cluster's keys.
package struct Rollback: Hashable, Sendable {
    package var seenAt: Instant
    /// What the store had shown before.
    package var before: ClusterView
    /// What it showed instead. Whatever has changed since then was changed on purpose.
    package var found: ClusterView

    package init(seenAt: Instant, before: ClusterView, found: ClusterView) {
        self.seenAt = seenAt
        self.before = before
        self.found = found
    }
}

/// The key `failsafe` did not list this member before the store went back.
package struct UnlistedMember: Hashable, Sendable {
    /// The newest term at that time; a later one ends this state.
    package var under: Fence
    /// The version of the list that was found instead. A list that is written later counts again.
    package var version: EntryVersion?
    package var since: Instant
}

/// What this member knows about data that the store has lost.
package struct StoreRollback: Hashable, Sendable {
    /// The loss, until everything is written again.
    package private(set) var loss: Rollback?
    /// Set if the last leader did not list this member: an older list that does is not believed.
    package private(set) var unlisted: UnlistedMember?
    /// A view with a lower revision than the one before. It counts once a second view confirms it.
    private(set) var lowerRevision: StoreRevision?
    /// The era that our last attempt to take the leader key was to begin. It may have begun although we got no answer.
    private(set) var triedEra: UInt32 = 0
    /// Until when the lease of a lost term would have lasted; nil once the store has shown the cluster again.
    private var leaseEnd: Instant?

    package init() {}

    package mutating func note(_ loss: Rollback, unlisted: UnlistedMember?) {
        self.loss = loss
        if let unlisted { self.unlisted = unlisted }
        lowerRevision = nil
    }

    /// Everything that was lost is written again, or a new leader takes care of it.
    mutating func end() {
        loss = nil
    }

    mutating func note(leaseEnd: Instant?) {
        self.leaseEnd = leaseEnd
    }

    /// Whether the loss itself has ended this member's term, so that no other member can have led before it.
    var hasEndedTerm: Bool { loss.map { $0.seenAt < leaseEnd ?? .distantPast } ?? false }

    mutating func listed() {
        unlisted = nil
    }

    /// Notes a lower revision. Returns whether an earlier view has confirmed it.
    mutating func confirms(_ revision: StoreRevision) -> Bool {
        guard let lowerRevision, lowerRevision <= revision else {
            lowerRevision = revision
            return false
        }
        return true
    }

    mutating func forgetLowerRevision() {
        lowerRevision = nil
    }

    mutating func tries(_ era: UInt32) {
        triedEra = era
    }

    /// The member lives on another store now.
    mutating func changedStores() {
        loss = nil
        lowerRevision = nil
    }
}
