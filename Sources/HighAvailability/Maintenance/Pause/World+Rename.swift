import ClusterModel

/// Another member has an address of the leader that lost its key during a pause.
///
/// That leader may have been renamed. It may also have lost its address, and still accept writes. Nothing tells these apart, so
/// no member speaks for it. The election goes on if all known members respond and none runs a primary. Otherwise it waits for an
/// operator.
extension World {
    var isUnfencedAddressTaken: Bool { !takersOfUnfencedAddress.isEmpty }

    /// The other members of this cluster that answer at its agent's address, or publish that of its PostgreSQL.
    private var takersOfUnfencedAddress: [String] {
        guard let holder = memory.unfenced, !holder.isOnlyUpstream else { return [] }
        let names = [occupant(at: holder.name)?.otherName, holder.serverAddress.flatMap(member(serving:))?.name]
        return names.compactMap(\.self).filter { $0 != holder.name }
    }

    /// Whether the address is taken, and no primary can be left.
    var isRenameSettled: Bool { isUnfencedServerAccountedFor && doubtfulMembers.isEmpty }

    /// Whether the address is taken, and a member may be running a primary.
    var isRenameInDoubt: Bool { isUnfencedAddressTaken && !doubtfulMembers.isEmpty }

    /// Whether the address is taken, and the recorded server is a standby or this member's own.
    var isUnfencedServerAccountedFor: Bool {
        guard isUnfencedAddressTaken else { return false }
        // Only a running standby can ask the recorded server. The member that has the address knows its own.
        guard isRunningStandby, unfencedServer != nil else { return takersOfUnfencedAddress.contains(me) }
        guard case .facts(let facts)? = unfencedAnswer else { return false }
        return facts.isInRecovery == true
    }

    /// Why the election waits for an operator; nil if it does not, or if an answer is still to come.
    var doubtAfterRename: String? {
        guard isUnfencedAddressTaken, let name = memory.unfenced?.name else { return nil }
        switch unfencedAnswer {
        case .silent(_, isDown: false)? where !isOccupantWritable(at: name): return nil
        case .refuses?: return "the server at its address refuses replication connections from this member"
        case .facts(let facts)? where facts.isInRecovery != true: return "a primary responds at its address"
        default: break
        }
        let reasons = doubtfulMembers.compactMap { member -> String? in
            if let status = latestStatus(at: member) {
                return isHarmless(status) ? nil : "\(status.otherName ?? member) may be running a primary"
            }
            return peers.isUnreachable(member) ? "\(member) does not respond" : nil
        }
        return reasons.first
    }

    /// Whether a former leader that the election did not hear from can no longer be running a primary: its server is a standby
    /// of another member or this member's own, or an operator has removed it. In addition, all known members must respond and run no primary.
    ///
    /// Its absence from the roster proves nothing, because Patroni keeps none.
    func isAccountedFor(_ former: UnfencedHolder) -> Bool {
        let roster = memory.members.roster
        guard let view, view.member(former.name) == nil,
            roster.missing(among: view.members).isEmpty
        else { return false }
        let isStandby = heir(of: former).map { $0.name == me || peers[$0.name]?.isInRecovery == true } ?? false
        guard isStandby || roster.removed.contains(former.name) else { return false }
        return view.members.allSatisfy {
            $0.name == me || !peers.isUnreachable($0.name) && peers[$0.name].map(isHarmless) == true
        }
    }

    /// The member that runs the server at a former leader's address. The name of the host may have changed with the member's,
    /// so the same port beside the same agent's address counts too.
    private func heir(of former: UnfencedHolder) -> Member? {
        guard let address = former.serverAddress else { return nil }
        return member(serving: address)
            ?? view?.members.first {
                $0.apiURL != nil && $0.apiURL == former.leader.apiURL
                    && $0.serverAddress.map { $0.port == address.port } == true
            }
    }

    /// Whether the recorded server is in recovery, and no agent is known to run it. Nothing shows that it is not being promoted.
    var isUnfencedServerUnattended: Bool {
        guard let name = unfencedName, !isUnfencedAddressTaken, peers.isUnreachable(name),
            case .facts(let facts)? = unfencedAnswer
        else { return false }
        return facts.isInRecovery == true
    }

    /// Whether another member answers at this one's address, and may accept writes.
    func isOccupantWritable(at name: String) -> Bool { occupant(at: name).map { !isHarmless($0) } ?? false }

    /// The known members at whose address no agent has reported in this election that it runs no primary.
    private var doubtfulMembers: [String] {
        let began = election.began ?? .distantPast
        return peerAddresses.map(\.name).filter { name in
            // The former leader's agent may have moved. What matters is who has its server's address.
            if name == memory.unfenced?.name, occupant(at: name) == nil, peers.isUnreachable(name) { return false }
            guard let status = latestStatus(at: name), status.askedAt >= began else { return true }
            return status.otherName != me && !isHarmless(status)
        }
    }

    /// The status of the agent of this cluster that answers at a member's address, whichever it is.
    private func latestStatus(at name: String) -> PeerStatus? {
        peers.isUnreachable(name) ? occupant(at: name) : peers[name]
    }

    /// The status of another member of this cluster that answers at this one's address.
    private func occupant(at name: String) -> PeerStatus? {
        peers.occupants[name].flatMap { isOfOtherCluster($0) ? nil : $0 }
    }
}
