package import ClusterModel
package import HighAvailability

/// Failsafe by majority: candidates ask members to turn away, and what those promise.
extension SimulatedCluster {
    package func askToTurnAway(
        _ node: SimulatedMember, _ id: EffectID, _ peers: [PeerAddress], _ request: TurnAwayRequest, _ within: Duration
    ) {
        tally["canvasses", default: 0] += 1
        post(node, id, peers, within: within) { .turnAwayAsked($0, request) }
    }

    /// Whether as many members as the list asks for are bound until then by their grants to this one.
    package func isBacked(_ member: SimulatedMember, by list: FailsafeList, until end: Instant) -> Bool {
        let bound = list.members.keys.count { $0 == member.name || member.round?.granted[$0].map { $0 >= end } == true }
        return bound == list.members.count || list.majorityLeader == member.name && bound * 2 > list.members.count
    }

    /// A member turns away only with that on its disk, and never grants to such a term again.
    func judgeAgreement(of node: SimulatedMember, to event: Event) {
        switch event {
        case .turnAwayAsked(_, let request):
            if node.grants?.refusedFence ?? .none < request.fence {
                complain("\(node.name): says that it has turned away, but that is not on disk")
            }
            node.turnedAwayFrom = max(node.turnedAwayFrom, request.fence)
        case .grantAsked(_, let request):
            guard request.isByMajority, let fence = request.fence, fence <= node.turnedAwayFrom else { return }
            complain("\(node.name): gives a grant to \(request.name), from which it has turned away")
        default: break
        }
    }
}
