/// What a member keeps in `state_dir` about its cluster, because the store may lose it.
package struct RememberedCluster: Hashable, Sendable {
    package var systemIdentifier: String
    /// The last leader that the member has seen, and its term.
    package var leader: String
    package var term: Fence
    /// The members by name, and whether their tags allow a promotion.
    package var members: [String: Bool]

    /// The cluster that a view shows; nil if it is not registered or has no leader.
    ///
    /// - Parameter known: what was remembered until now. Only it has the tags of missing members, and the missing members
    ///   themselves if the leader keeps no roster.
    package init?(_ view: ClusterView, after known: RememberedCluster?) {
        guard let identifier = view.systemIdentifier, let holder = view.leader else { return nil }
        let before = known?.systemIdentifier == identifier ? known?.members ?? [:] : [:]
        let missing = view.status?.roster == nil ? before.keys.sorted() : view.missingMembers.map(\.name)
        systemIdentifier = identifier
        leader = holder.name
        term = holder.fence
        members = [:]
        for name in missing.prefix(Roster.limit) { members[name] = before[name] ?? true }
        for member in view.members.prefix(Roster.limit) {
            members[member.name] = member.isMatriarch ? !member.neverLeads : !member.tags.isNoFailover
        }
    }

    /// The members that could have led after the last leader, and have not given their word that they know of no later one.
    ///
    /// - Parameter answer: what a member has reported just now.
    package func awaitedMembers(answer: (String) -> PeerStatus?) -> [String] {
        members.filter { name, mayLead in
            guard mayLead, name != leader else { return false }
            guard let peer = answer(name) else { return true }
            // Patroni remembers no terms, so its timeline has to tell.
            if peer.guardCoverage == nil { return peer.timeline == nil }
            return peer.lostCluster?.systemIdentifier != systemIdentifier
        }.keys.sorted()
    }

    package var json: JSONValue {
        [
            "system_identifier": .string(systemIdentifier), "leader": .string(leader),
            "term": .string(term.description),
            "members": .object(JSONObject(members.sorted { $0.key < $1.key }.map { ($0.key, .bool($0.value)) })),
        ]
    }

    package init?(json: JSONValue?) {
        guard let identifier = json?["system_identifier"]?.string, let leader = json?["leader"]?.string,
            let term = json?["term"]?.string.flatMap({ Fence($0) }), let stored = json?["members"]?.object?.members
        else { return nil }
        systemIdentifier = identifier
        self.leader = leader
        self.term = term
        members = [:]
        for (name, mayLead) in stored.prefix(2 * Roster.limit) { members[name] = mayLead.bool ?? true }
    }
}
