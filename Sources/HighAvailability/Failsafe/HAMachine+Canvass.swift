import ClusterModel

/// Turning away from a leader that needs only a majority: as a candidate, and as a member that is asked.
extension HAMachine {
    mutating func carryOutCanvass(_ intention: Intention) -> Bool {
        guard case .canvass(let peers) = intention, let view = world.view else { return false }
        // This member may not have seen the last term. But each term so far began before this view, which has no leader.
        let fence = max(world.memory.newestFence, Fence(era: view.era ?? 0, number: view.revision.number))
        world.grants.turnAway(from: fence)
        let (id, write) = (newID(), persistGrant())
        world.canvass.begin(id, write: write, for: view.failsafeVersion, at: world.now)
        emit(.askToTurnAway(id, peers, TurnAwayRequest(candidate: world.me, fence: fence), within: Canvass.lasts))
        wake(at: world.canvass.nextAt)
        return false
    }

    mutating func handle(_ answer: GrantAnswer, toCanvass id: EffectID, from name: String) {
        world.canvass.answered(id, by: name, objection: answer.objection, at: world.now)
    }

    mutating func handle(_ request: TurnAwayRequest, _ id: RequestID) {
        if let why = MajorityRules.objection(world, request) { return emit(.answerGrant(id, .refused(why))) }
        if world.grants.record.refusedFence < request.fence {
            record(
                "majority.turnedAway", .action,
                "giving the last leader no more grants, because \(request.candidate) wants to lead",
                [Fact("candidate", request.candidate), Fact("up_to", request.fence)])
        }
        world.grants.turnAway(from: request.fence)
        world.grants.persist(persistGrant(), PendingGrant(request: id, answer: .granted(nil, position: nil)))
    }
}

extension GrantAnswer {
    var isRefusal: Bool { if case .refused = self { true } else { false } }

    /// Why the member does not agree; nil if it does.
    var objection: String? {
        switch self {
        case .granted: nil
        case .refused(let why): "refused: \(why)"
        case .off: "failsafe_mode is off there"
        case .silent(let why): why
        }
    }
}
