import ClusterModel

/// Which members can take over from this leader, and which of them is asked to prepare.
enum CandidateChoice {
    /// A member that cannot take over, and why.
    struct Unfit {
        var name: String
        var why: String
        /// It may catch up.
        var isBehind: Bool

        init(_ name: String, _ why: String, isBehind: Bool = false) {
            self.name = name
            self.why = why
            self.isBehind = isBehind
        }
    }

    /// Whether an operator has ordered a failover to this member. It gets everything before this leader gives way, so it need
    /// not be a synchronous standby.
    private static func isOrdered(_ handover: Handover, _ name: String) -> Bool {
        handover.request?.isSwitchover == false && handover.candidate == name
    }

    /// The members that could take over now, and why the others cannot.
    static func candidates(_ world: World, _ handover: Handover, _ since: Instant) -> ([String], [Unfit]) {
        var fit: [(name: String, position: LSN)] = []
        var reasons: [Unfit] = []
        let members = world.otherMembers.filter { handover.candidate == nil || $0.name == handover.candidate }
        if members.isEmpty, let name = handover.candidate { reasons.append(Unfit(name, "no such member")) }
        for member in members {
            guard let peer = world.peers.answer(of: member.name, since: since) else {
                reasons.append(Unfit(member.name, "does not answer"))
                continue
            }
            if peer.tags.isNoFailover {
                reasons.append(Unfit(member.name, HostRules.reason(member) ?? "its tags forbid it"))
            } else if peer.watchdogFailed {
                reasons.append(Unfit(member.name, "its watchdog failed"))
            } else if let why = HostRules.reason(member), !handover.isLeaving,
                handover.candidate == nil || world.obstacles.isEmpty
            {
                reasons.append(Unfit(member.name, why))
            } else if peer.hasUnprovenSlots, !handover.isLeaving {
                reasons.append(
                    Unfit(member.name, "its copies of logical slots are not ready yet: try again in a moment"))
            } else if peer.state != .running || peer.isInRecovery != true {
                reasons.append(Unfit(member.name, "its PostgreSQL is not a running standby"))
            } else if let ours = world.sample?.timeline, let theirs = peer.timeline, theirs < ours {
                reasons.append(Unfit(member.name, "it is on timeline \(theirs), we are on \(ours)"))
            } else if let position = peer.position, let ours = world.position {
                let lag = ours.bytes(aheadOf: position)
                if lag > world.settings.maximumLagOnFailover {
                    reasons.append(Unfit(member.name, "it is \(lag) bytes behind", isBehind: true))
                } else if !world.syncInForce.admits(member.name), !isOrdered(handover, member.name),
                    handover.candidate == nil || !ZoneRules.mayInherit(peer, world)
                {
                    reasons.append(Unfit(member.name, "it is not a synchronous standby"))
                } else {
                    fit.append((member.name, position))
                }
            } else {
                reasons.append(Unfit(member.name, "its position is not known"))
            }
        }
        return (fit.sorted { ($0.position, $1.name) > ($1.position, $0.name) }.map(\.name), reasons)
    }

    /// Names the candidate that would win a race once all have the same data; nil if it cannot prepare.
    static func notice(_ world: World, among candidates: [String]) -> HandoverNotice? {
        // Among equals, one that has prepared stays the candidate. Otherwise it is one whose queries need not be cancelled.
        let named = world.succession.notice?.candidate
        func rank(_ peer: PeerStatus) -> (Int, Int, Int64, Int) {
            let rank = RaceRules.rank(hasRoom: HostRules.reason(world.view?.member(peer.name)) == nil, peer.tags, world)
            return (rank.0, rank.1, rank.2, peer.name == named || !peer.isReplayBehind ? 1 : 0)
        }
        let ordered = candidates.filter { $0 == named } + candidates.filter { $0 != named }
        guard let term = world.term, !world.isPaused,
            let best = ordered.compactMap({ world.peers[$0] }).max(by: { rank($0) < rank($1) }),
            // A Patroni says nothing of a guard.
            best.fenceState != nil
        else { return nil }
        return HandoverNotice(term: term.fence, candidate: best.name)
    }
}
