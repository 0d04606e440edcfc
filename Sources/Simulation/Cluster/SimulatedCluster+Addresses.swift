import ClusterModel
import HighAvailability

/// A request reaches the agent that has the address now, whichever member was meant.
extension SimulatedCluster {
    static let scope = "demo"

    func host(at apiURL: String) -> SimulatedMember? { all.first { $0.apiURL == apiURL } }

    func probeDuplicate(_ node: SimulatedMember, _ url: String) {
        var isAlive = aliens.keys.contains { url.contains($0) }
        if let other = all.first(where: { $0.apiURL == url && $0 !== node }), let own = node.machine?.identity {
            let document: JSONValue = ["patroni": ["name": .string(other.name), "scope": .string(Self.scope)]]
            isAlive = other.hasMachine && reachable(node, other) && NameCheck.mayBeNamesake(document, of: own)
        }
        deliver(node, .duplicateProbed(isAlive: isAlive), after: .milliseconds(10))
    }

    /// An agent calls no member a duplicate that has another name, and none unresponsive that it has not asked.
    func judgeIdentities(_ member: SimulatedMember, _ reaction: Reaction) {
        if reaction.decisions.contains(where: { $0.rule == "leader.changed" }) {
            member.questioned = []
            member.reportsDoubt = false
        }
        for case .queryPeers(let peers, _) in reaction.effects { member.questioned.formUnion(peers.map(\.name)) }
        for decision in reaction.decisions {
            if decision.rule == "race.unfencedHolder" { member.reportsDoubt = decision["doubt"] != nil }
            if decision.rule == "race.needsClone" {
                member.advisesCancelling = decision.text.contains("reinit --cancel")
            }
            if decision.rule == "identity.duplicate", aliens.isEmpty, all.count(where: { $0.name == member.name }) == 1
            {
                complain("\(member.name): exits as a duplicate, although no other member has its name")
            }
            guard decision.rule == "race.acquire" else { continue }
            let passedOver = ["silent", "joined"].flatMap { decision[$0]?.array ?? [] }.compactMap(\.string)
            // Members that keep joining do not hold up an election for ever. In these runs, the last one has reported by itself.
            let heard = (decision["heard"]?.array ?? []).compactMap(\.string)
            for name in passedOver where !member.questioned.contains(name) && !heard.contains(name) {
                complain("\(member.name): takes the leader key without having asked \(name)")
            }
        }
    }
}

extension PeerStatus {
    /// This status as it is read by an agent that has asked that member.
    func answering(for asked: String) -> PeerStatus {
        guard asked != name else { return self }
        var status = self
        status.name = asked
        status.otherName = name
        return status
    }
}
