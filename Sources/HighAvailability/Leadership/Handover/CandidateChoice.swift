import ClusterModel

/// Which members can take over from this leader, and which of them is asked to prepare.
enum CandidateChoice {
    /// The members that could take over now, the one with the most WAL first, and why the others cannot.
    static func candidates(
        _ world: World, _ handover: Handover, _ since: Instant
    ) -> (fit: [String], refused: [(name: String, objection: Objection)]) {
        var fit: [(name: String, position: LSN)] = []
        var refused: [(name: String, objection: Objection)] = []
        let eligibility = Eligibility(toSucceed: world)
        let names = world.otherMembers.map(\.name).filter { $0 == handover.candidate ?? $0 }
        if names.isEmpty, let name = handover.candidate { refused.append((name, .notMember)) }
        for name in names {
            guard let peer = world.peers.answer(of: name, since: since) else {
                refused.append((name, .unreachable))
                continue
            }
            let objections = world.objections(to: peer, eligibility) + (world.position == nil ? [.noPosition] : [])
            if let objection = objections.first(where: { counts($0, against: peer, handover, world) }) {
                refused.append((name, objection))
            } else {
                fit.append((name, peer.position ?? .zero))
            }
        }
        let withSlots = fit.filter { world.peers[$0.name].flatMap(eligibility.slotObjection) == nil }
        if !withSlots.isEmpty { fit = withSlots }
        return (fit.sorted { ($0.position, $1.name) > ($1.position, $0.name) }.map(\.name), refused)
    }

    /// The same for a switchover that has not begun, by what the members have last reported.
    static func candidatesNow(_ world: World) -> (fit: [String], refused: [(name: String, objection: Objection)]) {
        let handover = Handover(phase: .choosing(since: .distantPast), candidates: [], isLeaving: false)
        return candidates(world, handover, .distantPast)
    }

    /// Whether the handover is refused if it would lose a permanent or failover slot.
    static func keepsSlots(_ handover: Handover, _ world: World) -> Bool {
        handover.request?.isSwitchover != false && !handover.isLeaving && world.obstacles.isEmpty
    }

    private static func counts(_ objection: Objection, against peer: PeerStatus, _ handover: Handover, _ world: World)
        -> Bool
    {
        let isNamed = handover.candidate != nil
        switch objection {
        // A leader that has to go has no better choice, and an operator may prefer one poor host to another.
        case .poorHost: return !handover.isLeaving && (!isNamed || world.obstacles.isEmpty)
        // Only a switchover is refused. A failover, or a leader that has to step down, waits for a moment.
        case .unprovenSlots:
            guard !handover.isLeaving, case .choosing(let since) = handover.phase else { return false }
            return keepsSlots(handover, world) || world.now - since < HandoverRules.catchUpLimit
        // A named candidate gets all WAL before this leader gives way.
        case .notSynchronous:
            if isNamed, world.isCuttingOver(peer.name) { return false }
            return !isNamed || handover.request?.isSwitchover != false && !ZoneRules.mayInherit(peer, world)
        case .notAwaited: return !isNamed || handover.request?.isSwitchover != false
        default: return true
        }
    }

    /// Names the candidate that would win an election once all have the same data; nil if it cannot prepare.
    static func notice(_ world: World, among candidates: [String]) -> HandoverNotice? {
        // Among equals, one that has prepared stays the candidate. Otherwise it is one whose queries need not be cancelled.
        let named = world.succession.notice?.candidate
        func order(_ peer: PeerStatus) -> (Rank, Int) {
            var rank = world.rank(of: peer)
            // `candidates` has compared the copies with this leader's slots. A copy of a dropped slot is no merit.
            rank.slotCopies = 0
            return (rank, peer.name == named || !peer.isReplayBehind ? 1 : 0)
        }
        let ordered = candidates.filter { $0 == named } + candidates.filter { $0 != named }
        guard let term = world.term, !world.isPaused,
            let best = ordered.compactMap({ world.peers[$0] }).max(by: { order($0) < order($1) }),
            // A Patroni says nothing of a guard.
            best.guardCoverage != nil
        else { return nil }
        return HandoverNotice(term: term.fence, candidate: best.name)
    }
}
