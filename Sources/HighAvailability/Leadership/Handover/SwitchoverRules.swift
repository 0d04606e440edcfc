import ClusterModel

/// What becomes of a switchover or failover that an operator asks for: it is refused at once, or begins at its time.
///
/// The leader checks the candidates again when it begins (`CandidateChoice.candidates`). Texts that scripts may look for
/// are Patroni's.
enum SwitchoverRules {
    /// A request in the store: the leader begins it, at its time if it is scheduled, or drops it.
    static func request(_ world: World, _ request: FailoverRequest) -> Verdict? {
        if let scheduled = request.scheduledAt {
            let late = world.wall - scheduled
            if late < .zero { return .later(world.instant(of: scheduled)) }
            if late > world.settings.loopWait * 3 / 2 + .seconds(1) {
                return Verdict(
                    "switchover.stale", .warning, "dropping a scheduled switchover whose time has passed",
                    [Fact("scheduled_at", request.scheduledText)], .clearFailover("its time has passed"))
            }
        }
        let facts = [Fact("from", request.leader), Fact("to", request.candidate)]
        if let leader = request.leader, leader != world.me {
            return Verdict(
                "switchover.notLeader", .warning, "dropping a switchover from \(leader), which is not the leader",
                facts,
                .clearFailover("\(leader) is not the leader"))
        }
        if request.candidate == world.me {
            return Verdict(
                "switchover.toItself", .action, "removing the request, because its candidate is the leader", facts,
                .clearFailover(nil))
        }
        if let zone = request.zone { return ZoneRules.nameCandidate(in: zone, world) }
        return Verdict(
            "switchover.begin", .action, "switchover: asking the candidates", facts,
            .beginHandover(candidate: request.candidate, isLeaving: false, request: request))
    }

    /// nil: the request is written to the store, and the leader carries it out.
    static func refusal(_ world: World, _ wanted: FailoverRequest) -> OperatorAnswer? {
        let word = wanted.isSwitchover ? "Switchover" : "Failover"
        guard let view = world.view, world.store.facts != nil else {
            return OperatorAnswer(.unavailable, "\(word) failed: the store is not available")
        }
        if wanted.scheduledAt != nil {
            if world.isPaused {
                return OperatorAnswer(.badRequest, "Can't schedule switchover in the paused state")
            }
            if !wanted.isSwitchover { return OperatorAnswer(.badRequest, "Failover can't be scheduled") }
        }
        if world.isPaused, wanted.candidate == nil {
            return OperatorAnswer(
                .badRequest, "\(word) is possible only to a specific candidate in a paused state")
        }
        if let leader = wanted.leader, leader == wanted.candidate {
            return OperatorAnswer(.badRequest, "Switchover target and source are the same")
        }
        if wanted.zone != nil, let leader = view.leader.flatMap({ view.member($0.name) }), !leader.knowsSite {
            return OperatorAnswer(
                .conditionsNotMet,
                "switchover to a site is not possible: the leader \(leader.name) has no site, or its release ignores "
                    + "sites: specify a candidate")
        }
        // Much can change until a scheduled one begins.
        return wanted.scheduledAt == nil ? refusalNow(world, wanted, view, word.lowercased()) : nil
    }

    private static func refusalNow(
        _ world: World, _ wanted: FailoverRequest, _ view: ClusterView, _ word: String
    ) -> OperatorAnswer? {
        func refused(_ text: String) -> OperatorAnswer { OperatorAnswer(.conditionsNotMet, text) }
        let leader = view.leader?.name
        if let named = wanted.leader, leader != named { return refused("leader name does not match") }
        if let candidate = wanted.candidate {
            if view.member(candidate) == nil { return refused("candidate does not exists") }
            if candidate == leader { return refused("\(candidate) is the leader already") }
        }
        if let why = MajorityRules.refusal(world, wanted) { return refused("\(word) is not possible: \(why)") }
        if wanted.candidate == world.me, world.isFailsafeOn, let primary = world.listedPrimary {
            return refused(
                "\(word) is not possible: \(primary) is a running primary, and may continue in failsafe mode")
        }
        let others = view.members.filter { $0.name != leader }
        if others.isEmpty {
            return refused("\(word) is not possible: cluster does not have members except leader")
        }
        var candidates = others.filter { wanted.candidate == nil || $0.name == wanted.candidate }
        if let zone = wanted.zone {
            candidates.removeAll { world.tags(of: $0).zone != zone }
            if candidates.isEmpty { return refused("\(word) is not possible: no standby is in site \(zone)") }
        }
        var reasons = ""
        for member in candidates {
            let objections =
                member.name == world.me
                ? world.ownObjections : world.objections(to: world.peers[member.name] ?? PeerStatus(member))
            guard let objection = objections.first(where: \.barsMember) else { return nil }
            if case .obstacle(let why) = objection { reasons += ": \(member.name): \(why)" }
            if objection == .unreachable {
                let failure = world.peers.failures[member.name].map { " (\($0))" } ?? ""
                reasons += ": \(member.name): \(objection.text)\(failure)"
            }
        }
        return refused("\(word) is not possible: no good candidates have been found" + reasons)
    }
}
