import ClusterModel

/// A candidate's attempt to have half of the members turn away from the last leader.
package struct Canvass: Hashable, Sendable {
    /// How long answers count for one attempt. A member that has lost its record grants nothing for longer than this.
    /// So there is a moment at which none of those that have answered has a grant.
    static let lasts: Duration = .seconds(2)

    private var id: EffectID?
    /// The write of this member's own record.
    private var write: EffectID?
    /// The version of the key `failsafe` for which the answers count. Each new leader changes it.
    private var version: EntryVersion?
    private var agreed: Set<String> = []
    private var until: Instant = .distantPast
    /// When the next attempt may begin.
    private(set) var nextAt: Instant = .distantPast
    /// Who did not agree last, and why.
    private(set) var objections: [String: String] = [:]

    package init() {}

    mutating func begin(_ id: EffectID, write: EffectID, for version: EntryVersion?, at now: Instant) {
        (self.id, self.write, self.version) = (id, write, version)
        agreed = []
        until = now + Self.lasts
        nextAt = until
    }

    /// The cluster has a leader, or another store.
    mutating func end() {
        self = Canvass()
    }

    mutating func persisted(_ write: EffectID, _ succeeded: Bool, by me: String, at now: Instant) {
        guard write == self.write, let id else { return }
        answered(id, by: me, objection: succeeded ? nil : "state_dir cannot be written", at: now)
    }

    mutating func answered(_ id: EffectID, by name: String, objection: String?, at now: Instant) {
        guard id == self.id, now <= until else { return }
        objections[name] = objection
        if objection == nil { agreed.insert(name) } else { nextAt = min(nextAt, now + Self.lasts / 2) }
    }

    /// The members that have turned away while the key `failsafe` had this version.
    func turnedAway(at version: EntryVersion?) -> Set<String> { version == self.version ? agreed : [] }
}
