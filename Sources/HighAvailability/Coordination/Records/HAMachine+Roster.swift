import ClusterModel

/// What a member remembers for the roster, in case it becomes the leader.
struct RosterMemory: Hashable, Sendable {
    /// The last roster in the store. Patroni drops it when it leads, and a store can lose it.
    private(set) var roster = Roster()
    /// When each member's key was last in the store.
    private(set) var lastSeen: [String: WallTime] = [:]
    private var present: [String] = []
    /// How many removals this agent has committed. ZooKeeper does not notify about the key `status`, so the other members
    /// read the store when this number changes.
    private(set) var removals: Int64 = 0

    mutating func see(_ view: ClusterView, at now: WallTime) {
        roster = view.status?.roster ?? roster
        let names = view.members.map(\.name)
        lastSeen = lastSeen.filter { name, _ in roster.entries.contains { $0.name == name } }
        // A key counts as present until the first view without it, because a healthy cluster is seldom read.
        for name in present + names { lastSeen[name] = now }
        present = names
    }

    mutating func noteRemoval() {
        removals += 1
    }
}

extension World {
    /// The requests to remove a member that wait for the next write of the key `status`.
    var pendingRemovals: [(id: RequestID, name: String)] {
        requests.pending.compactMap { if case .removeMember(let name) = $0.request { ($0.id, name) } else { nil } }
    }

    /// The roster as the leader writes it.
    func describedRoster(_ view: ClusterView) -> Roster {
        (view.status?.roster ?? memory.members.roster).updated(
            members: view.members, lastSeen: memory.members.lastSeen, removing: pendingRemovals.map(\.name), at: wall)
    }
}

/// An operator removes a missing member. The leader's regular write of the key `status` carries the change, so that no two
/// writes of that key overtake each other.
extension HAMachine {
    /// Returns the answer if it is known at once; nil if the request waits for the store.
    mutating func removeMember(_ name: String, _ id: RequestID) -> OperatorAnswer? {
        guard world.term != nil, world.isLeaderKeyOurs, let view = world.view else {
            return OperatorAnswer(.unavailable, "only the leader can remove a member")
        }
        if view.member(name) != nil { return Self.refusal(ofRemoving: name) }
        guard view.missingMembers.contains(where: { $0.name == name }) else {
            return OperatorAnswer(.notFound, "no member of this name is missing; `matriarch list` shows the members")
        }
        world.requests.add(pendingRequest(id, .removeMember(name)))
        return nil
    }

    /// Answers the requests that the committed key `status` has settled.
    mutating func settleRemovals() {
        for (id, name) in world.pendingRemovals {
            if world.view?.member(name) != nil {
                answer(id, Self.refusal(ofRemoving: name))
            } else if world.view?.status?.roster?.removed.contains(name) == true {
                world.memory.members.noteRemoval()
                // A new view has the slots planned again, and is remembered.
                world.store.reads.want()
                record("member.removed", .action, "\(name) was removed from the cluster on request")
                answer(id, OperatorAnswer(.done, "\(name) was removed from the cluster"))
            }
        }
    }

    private static func refusal(ofRemoving name: String) -> OperatorAnswer {
        OperatorAnswer(
            .conflict,
            "\(name) still has a key in the store: stop its agent, and wait until `matriarch list` reports it as missing"
        )
    }
}
