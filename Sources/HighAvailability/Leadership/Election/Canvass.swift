import ClusterModel

/// A candidate's attempt to have half of the members *turn away* from the last leader, which means that they refuse it
/// all further failsafe grants.
package struct Canvass: Hashable, Sendable {
    /// How long answers count for one attempt. A member that has lost its record grants nothing for longer than this.
    /// So there is a moment at which none of those that have answered has a grant.
    static let lasts: Duration = .seconds(2)

    fileprivate let id: EffectID
    /// The write of this member's own record.
    fileprivate let write: EffectID
    /// The version of the key `failsafe` for which the answers count. Each new leader changes it.
    fileprivate let version: EntryVersion?
    fileprivate let until: Instant
    /// When the next attempt may begin.
    fileprivate(set) var nextAt: Instant
    /// Who did not agree last, and why.
    fileprivate(set) var objections: [String: String]
    fileprivate var agreed: Set<String> = []

    /// The members that have turned away while the key `failsafe` had this version.
    func turnedAway(at version: EntryVersion?) -> Set<String> { version == self.version ? agreed : [] }
}

/// Refusing further grants to a leader that needs only a majority: the side of the candidate, and that of a member it asks.
extension HAMachine {
    mutating func canvass(_ peers: [PeerAddress]) {
        guard let view = world.view else { return }
        // This member may not have seen the last term. But each term so far began before this view, which has no leader.
        let fence = max(world.memory.newestFence, Fence(era: view.era ?? 0, number: view.revision.number))
        world.grants.turnAway(from: fence)
        let id = newID()
        let write = persistGrant()
        let until = world.now + Canvass.lasts
        let objections = world.election.canvass?.objections ?? [:]
        world.election.setCanvass(
            Canvass(
                id: id, write: write, version: view.failsafeVersion, until: until, nextAt: until, objections: objections
            ))
        emit(.askToTurnAway(id, peers, TurnAwayRequest(candidate: world.me, fence: fence), within: Canvass.lasts))
    }

    /// This member's own answer counts once it is on disk.
    mutating func persistedCanvass(_ write: EffectID, _ succeeded: Bool) {
        guard let canvass = world.election.canvass, canvass.write == write else { return }
        canvassAnswered(canvass.id, by: world.me, objection: succeeded ? nil : "state_dir cannot be written")
    }

    mutating func canvassAnswered(_ id: EffectID, by name: String, objection: String?) {
        guard var canvass = world.election.canvass, canvass.id == id, world.now <= canvass.until else { return }
        canvass.objections[name] = objection
        if objection == nil {
            canvass.agreed.insert(name)
        } else {
            canvass.nextAt = min(canvass.nextAt, world.now + Canvass.lasts / 2)
        }
        world.election.setCanvass(canvass)
    }

    mutating func handle(_ request: TurnAwayRequest, _ id: RequestID) {
        if let why = MajorityRules.objection(world, request) { return emit(.answerGrant(id, .refused(why))) }
        if world.grants.record.refusedFence < request.fence {
            record(
                "majority.turnedAway", .action,
                "refusing further failsafe grants to the last leader, because \(request.candidate) is about to take the leader key",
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
