/// What a member keeps in `state_dir` about its cluster, because the store may lose it.
package struct RememberedCluster: Hashable, Sendable {
    package var systemIdentifier: String
    /// The last leader that the member has seen, and its term.
    package var leader: String
    package var term: Fence
    /// Any of them may lead later, because the tag `nofailover` can be removed.
    package var members: Set<String>
    /// Whether that leader has run as the primary in its term. Only the leader itself records this.
    package var hasWritten: Bool

    /// The cluster that a view shows; nil if it is not registered or has no leader.
    ///
    /// - Parameter known: what was remembered until now. Only it has the missing members if the leader keeps no roster.
    package init?(_ view: ClusterView, after known: RememberedCluster?) {
        guard let identifier = view.systemIdentifier, let holder = view.leader else { return nil }
        let before = known?.systemIdentifier == identifier ? known?.members ?? [] : []
        let missing = view.status?.roster == nil ? before.sorted() : view.missingMembers.map(\.name)
        systemIdentifier = identifier
        leader = holder.name
        term = holder.fence
        hasWritten = known?.term == holder.fence && known?.hasWritten == true
        members = Set(missing.prefix(Roster.limit)).union(view.members.prefix(Roster.limit).map(\.name))
    }

    /// The members that could have led after the last leader, and have not given their word that they know of no later one.
    ///
    /// - Parameter answer: what a member has reported just now.
    package func awaitedMembers(keys: [Member], answer: (String) -> PeerStatus?) -> [String] {
        members.subtracting([leader]).filter { name in
            guard let peer = answer(name) else { return true }
            // Patroni and release 0.5.0 do not remember the cluster, so the timeline has to tell.
            if keys.contains(where: { $0.name == name && !$0.knowsDefaultMode }) { return peer.timeline == nil }
            return peer.lostCluster?.systemIdentifier != systemIdentifier
        }.sorted()
    }

    package var json: JSONValue {
        [
            "system_identifier": .string(systemIdentifier), "leader": .string(leader),
            "term": .string(term.description),
            "members": .array(members.sorted().map(JSONValue.string)), "written": .bool(hasWritten),
        ]
    }

    package init?(json: JSONValue?) {
        guard let identifier = json?["system_identifier"]?.string, let leader = json?["leader"]?.string,
            let term = json?["term"]?.string.flatMap({ Fence($0) }), let stored = json?["members"]?.array
        else { return nil }
        systemIdentifier = identifier
        self.leader = leader
        self.term = term
        hasWritten = json?["written"]?.bool ?? true
        members = Set(stored.prefix(2 * Roster.limit).compactMap(\.string))
    }
}
