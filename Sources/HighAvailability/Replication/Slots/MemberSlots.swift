package import ClusterModel

/// What this member remembers about the members' replication slots, and the change of its own that is under way.
package struct MemberSlots: Hashable, Sendable {
    /// Slot names that belong to members or did, and when each member was last seen. A slot of any other name is not
    /// ours to drop.
    package private(set) var lastSeen: [String: Instant] = [:]
    /// The members' slots of the last view.
    private var present: Set<String> = []
    /// The permanent physical slots that the configuration has, or had while they still exist here.
    private(set) var permanent: Set<String> = []
    /// When the newest view was requested that is known here, and the newest sample begun.
    private var viewedAt: Instant?
    private var sampledAt: Instant?

    var work = SlotWork()
    var rewindPoints = RewindPoints()
    private var collisions: [[String]] = []
    /// How much each idle slot kept when it was named.
    private var named: [String: UInt64] = [:]

    /// More names than any server has slots for.
    static let mostNames = 1000

    /// Up to release 0.5.0, the file in `state_dir` lists the agent's own slots too.
    private static func mayBeOfMember(_ name: String) -> Bool {
        ReplicationSlot.isValid(name) && !ReplicationSlot.ofAgent.contains(name)
    }

    /// Takes up the names that an earlier instance knew. Their members get the whole time to return.
    mutating func remember(_ names: [String], at now: Instant) {
        for name in names.prefix(Self.mostNames) where Self.mayBeOfMember(name) { lastSeen[name] = now }
    }

    /// Whether the store or PostgreSQL was looked at again since this was last asked.
    mutating func isNews(viewedAt: Instant?, sampledAt: Instant?) -> Bool {
        if viewedAt == self.viewedAt, sampledAt == self.sampledAt { return false }
        self.viewedAt = viewedAt
        self.sampledAt = sampledAt
        return true
    }

    /// Notes who is here. Returns the names to be kept on disk, when they are others than before.
    mutating func note(_ view: ClusterView, existing: [ReplicationSlot]?, ttl: Duration, at now: Instant) -> [String]? {
        let before = lastSeen.keys
        // A member counts as absent from the first view that no longer contains it.
        let here = Set(view.members.map { ReplicationSlot.name(forMember: $0.name) })
        for name in present.union(here) { lastSeen[name] = now }
        present = here
        let retained = view.status?.retainSlots ?? []
        for name in retained where lastSeen[name] == nil && Self.mayBeOfMember(name) {
            if lastSeen.count < Self.mostNames { lastSeen[name] = now }
        }
        // The time for a removed member to return has expired.
        for name in view.status?.releasedSlots(besides: view.members) ?? [] where lastSeen[name] != nil {
            lastSeen[name] = now - ttl
        }
        if let existing {
            // Gone, and so is its slot: nothing is left to be recognised.
            lastSeen = lastSeen.filter { name, seen in
                here.contains(name) || now - seen < ttl || retained.contains(name)
                    || existing.contains { $0.name == name }
            }
        }
        return lastSeen.keys == before ? nil : lastSeen.keys.sorted()
    }

    /// Whether the member of this slot has been absent for so long.
    func isAbsent(_ name: String, for time: Duration, at now: Instant) -> Bool {
        !present.contains(name) && lastSeen[name].map { now - $0 >= time } == true
    }

    /// Notes the permanent physical slots that the configuration has now.
    mutating func note(permanent names: Set<String>, existing: [ReplicationSlot]) {
        permanent = permanent.filter { name in existing.contains { $0.name == name } }.union(names)
    }

    /// Whether these members share a slot since the last time that this was asked.
    mutating func isNews(collisions: [[String]]) -> Bool {
        defer { self.collisions = collisions }
        return !collisions.isEmpty && collisions != self.collisions
    }

    /// The idle slots to warn about: each when it first keeps a noticeable amount of WAL, and again when that has
    /// doubled.
    mutating func toName(_ idle: [ReplicationSlot], _ sample: PostgresSample) -> [(name: String, kept: UInt64)] {
        named = named.filter { name, _ in idle.contains { $0.name == name } }
        return idle.compactMap { slot in
            let kept = sample.walKept(by: slot)
            guard kept >= 4 * SlotPlan.segment, kept / 2 >= named[slot.name] ?? 0 else { return nil }
            named[slot.name] = kept
            return (slot.name, kept)
        }
    }
}
