import ClusterModel

/// Describes how a member became the leader. It relies on rule codes, and states only what a decision shows.
struct LeaderChange {
    /// The rules with which a leader reports that it cannot continue.
    private static let troubles: Set<String> = [
        "primary.crashLoop", "primary.giveWay", "primary.hangs", "primary.diskFull", "primary.damaged",
        "primary.dataVanished", "sync.giveWay", "lease.lost", "lease.deadline", "promote.failed", "stop.noSuccessor",
        "stall.giveWay", "stall.ordered",
    ]

    private let vacancy: MemberDecision
    private let acquired: MemberDecision
    /// The decisions that may relate to the change: those since shortly before the old lease can have last been
    /// renewed.
    private let before: [MemberDecision]
    /// The old term, as far as it is known.
    private let term: ArraySlice<MemberDecision>
    /// During the new term.
    private let after: ArraySlice<MemberDecision>
    private let old: String?
    private let new: String
    private let lease: Duration

    /// `vacancy` and `acquisition` are the indexes of the decisions in which the new leader saw that the leader key
    /// was free, and acquired it. In place of the new leader, a witness may have seen both.
    init(_ decisions: [MemberDecision], vacancy: Int, acquisition: Int) {
        self.vacancy = decisions[vacancy]
        acquired = decisions[acquisition]
        let old = decisions[vacancy].facts["before"]?.string
        let new = decisions[acquisition].facts["leader"]?.string ?? decisions[acquisition].member
        self.old = old
        self.new = new
        term = decisions[Self.start(ofTermOf: old, in: decisions[..<vacancy])...acquisition]
        after = decisions[(acquisition + 1)...].prefix { decision in
            let isAnother = decision.rule == "leader.changed" && decision.facts["leader"]?.string != new
            return decision.rule != "lease.acquired" && !isAnother
        }
        let granted = decisions[...acquisition].last { $0.rule == "lease.acquired" }?.facts["granted_ms"]?.integer
        let lease = Duration.milliseconds(min(max(granted ?? 30_000, 0), 86_400_000))
        self.lease = lease
        let free = self.vacancy.time
        let taken = acquired.time
        // The old leader's clock may be ahead.
        let late = after.filter { $0.member == old && $0.time - taken < .seconds(2) && $0.rule != "lease.lost" }
        before = term.filter { free - $0.time < lease * 2 + .seconds(10) } + late
    }

    /// Where the last term begins, according to its leader or else to the first witness.
    private static func start(ofTermOf leader: String?, in decisions: ArraySlice<MemberDecision>) -> Int {
        let acquired = decisions.lastIndex { $0.rule == "lease.acquired" }
        if let acquired, decisions[acquired].member == leader { return acquired }
        let later = decisions[(acquired ?? 0)...]
        let seen = later.last { $0.rule == "leader.changed" && $0.facts["leader"]?.string == leader }
        let first = seen.flatMap { seen in
            later.firstIndex { $0.rule == seen.rule && $0.facts["fence"] == seen.facts["fence"] }
        }
        return first ?? later.startIndex
    }

    private func last(_ member: String?, _ rules: Set<String>) -> MemberDecision? {
        before.last { rules.contains($0.rule) && (member == nil || $0.member == member) }
    }

    private func next(_ member: String, _ rules: Set<String>) -> MemberDecision? {
        after.first { rules.contains($0.rule) && $0.member == member }
    }

    var event: StoryEvent {
        var event = StoryEvent(at: acquired.time, kind: .leader, title: "\(new) became the leader", leader: new)
        var moments: [(String, MemberDecision?)] = []
        if let old, old == new, let failed = last(old, ["switchover.takeBack"]) {
            event.title = "A switchover failed, and \(old) is the leader again"
            event.isWarning = true
            event.cause = "a switchover failed"
            event.sentences = [.init("\(failed.text). No commit was lost.", failed, acquired)]
            return event
        } else if let old, stall(of: old) == nil,
            let stopped = last(old, ["switchover.confirm", "switchover.notClean", "switchover.handOverKey"])
        {
            let begin = term.last { $0.member == old && ["switchover.begin", "stop.handover"].contains($0.rule) }
            event.kind = .switchover
            event.title = "Switchover from \(old) to \(new)"
            (event.cause, event.sentences) = planned(old, begin, stopped)
            moments = [("checkpoint and stop", begin), ("handover", stopped)]
        } else if let old, let prepared = announcement(by: old) {
            event.kind = .switchover
            event.title = "Switchover from \(old) to \(new)"
            event.cause = request == nil ? "switchover; the log of \(old) shows why" : "switchover \(requested)"
            event.sentences = [.init("\(old) announced a switchover. Its own decisions are not available.", prepared)]
        } else if let old, let stopped = last(old, ["stop.noSuccessor"]) {
            event.title = "\(new) became the leader after \(old)"
            event.cause = "the agent of \(old) was stopped"
            event.sentences = [.init("The agent of \(old) was asked to stop, and no member could take over.", stopped)]
        } else if let old, isOrderly(old) {
            event.title = "\(new) became the leader after \(old)"
            // A witness that has not seen the vacancy may have missed a failure too.
            event.cause = vacancy.rule != "leader.none" ? nil : "\(old) gave up the leader key; its log shows why"
            event.sentences = [
                .init(
                    "No member saw \(old) fail before the leader key became free. Its decisions are not available; its log shows why.",
                    vacancy)
            ]
        } else if let old {
            event.kind = .failover
            event.isWarning = true
            event.title =
                old == new ? "\(old) lost the leader key, and acquired it again" : "Failover from \(old) to \(new)"
            event.sentences = unplanned(old)
            event.cause =
                last(new, ["race.candidate"]) != nil
                ? "failover \(requested)"
                : "failover: " + (last(old, Self.troubles).map { "\(old): \($0.text)" } ?? "\(old) stopped responding")
            if let cause = stall(of: old) {
                moments = [("stalled", cause.begin), ("stopping \(old)", cause.end)]
            } else {
                moments = [("waiting for \(old)", missed)]
            }
        }
        let promoted = next(new, ["promote.done"]) ?? next(acquired.member, ["primary.seen"])
        event.timeline = Timeline(stored: promoted?.facts["timeline"])
        moments += [("election", vacancy), ("promotion", acquired), ("", promoted)]
        let known = moments.compactMap { name, decision in decision.map { (name, $0.time) } }
        // The members' clocks may differ.
        event.phases = zip(known, known.dropFirst()).map { ($0.0, max(.zero, $1.1 - $0.1)) }
        event.sentences.append(election)
        if let promoted {
            event.sentences.append(
                .init(
                    "\(new) promoted its PostgreSQL and began to accept writes.", next(new, ["promote.begin"]), promoted
                ))
        }
        if let old, old != new, let back = comeback(old) { event.sentences.append(back) }
        return event
    }

    /// The first sign of the trouble, if possible by the clock that has timed the vacancy. Earlier ones were false alarms.
    private var missed: MemberDecision? {
        let all = before.filter { ["leader.suspected", "leader.silent"].contains($0.rule) }
        let own = all.filter { $0.member == vacancy.member }
        let signs = own.isEmpty ? all : own
        return signs.last.flatMap { last in signs.first { last.time - $0.time < .seconds(5) } }
    }

    /// Whether the old leader's record has this term. Its changes do not count, because they are kept longer.
    private func hasDecisions(_ old: String) -> Bool {
        term.contains { $0.member == old && !$0.isChange && $0.rule != "record.thinned" }
    }

    /// What the new leader knows of a switchover, if the old one has no decisions and has not failed in the middle of it.
    private func announcement(by old: String) -> MemberDecision? {
        guard old != new, !hasDecisions(old), last(nil, ["takeover.end"]) == nil else { return nil }
        if let received = last(new, ["race.handedOver"]) { return received }
        guard let prepared = last(nil, ["switchover.prepare"]) else { return nil }
        return isOrderly(old) || missed.map { $0 < prepared } == true ? prepared : nil
    }

    /// The stall because of which the old leader stepped down. It may have begun long before.
    private func stall(of old: String) -> (begin: MemberDecision?, end: MemberDecision)? {
        guard let end = last(old, ["stall.giveWay", "stall.ordered"]) else { return nil }
        let begin = term.last { $0.member == old && $0.rule == "stall.begin" && $0 < end }
        return (begin, end)
    }

    /// Whether the old leader has no decisions, and its key disappeared too early for the lease to have expired.
    private func isOrderly(_ old: String) -> Bool {
        guard old != new, !hasDecisions(old), last(nil, ["takeover.end"]) == nil else { return false }
        guard let missed else { return true }
        // The WAL receiver also exits when the primary is shut down, and the leader key is released a little later.
        return vacancy.time - missed.time
            < (missed.text.contains("WAL receiver") ? min(lease / 2, .seconds(5)) : .seconds(1))
    }

    /// The step of a rolling restart that has asked for this switchover, unless an operator has asked for one since.
    private var rollingStep: MemberDecision? {
        let step = before.last { $0.member == old && $0.rule == "rolling.step" && $0.text.contains("switching over") }
        return step.flatMap { isOvertaken($0) ? nil : $0 }
    }

    /// Whether a later request has replaced or cancelled this one. Members of older releases record only that it came.
    private func isOvertaken(_ decision: MemberDecision) -> Bool {
        func isRefused(_ asked: MemberDecision) -> Bool {
            let own = term.filter {
                $0.member == asked.member && ["operator.asked", "operator.refused"].contains($0.rule)
            }
            guard let next = own.first(where: { $0 > asked }) else { return false }
            return next.rule == "operator.refused" && next.time - asked.time <= .seconds(5)
        }
        return term.contains { later in
            later.rule == "operator.asked" && later.time - decision.time > .seconds(1) && later.time < vacancy.time
                && (later.text.hasSuffix("switchover") || later.text.hasSuffix("failover")) && !isRefused(later)
        }
    }

    /// The operator's request for the change. A scheduled one may be much older.
    private var request: MemberDecision? {
        let wanted: [JSONValue?] =
            rollingStep == nil ? ["POST /switchover", "POST /failover"] : ["POST /rolling-restart"]
        let last = term.last { $0.rule == "operator.request" && wanted.contains($0.facts["request"]) && $0.isSuccess }
        return last.flatMap { $0.facts["status"] == 200 || rollingStep != nil || !isOvertaken($0) ? $0 : nil }
    }

    /// `requested by alice from 10.0.0.5: kernel update`
    private var requested: String {
        guard let facts = request?.facts else { return "requested by an operator" }
        let names = ["operator", "certificate"].compactMap { facts[$0]?.string }
        let who = names.count > 1 ? "\(names[0]) (\(names[1]))" : names.first ?? facts["user"]?.string ?? "an operator"
        return "requested by \(who)" + (facts["client"]?.string.map { " from \($0)" } ?? "")
            + (facts["reason"]?.string.map { ": \($0)" } ?? "")
    }

    private func planned(_ old: String, _ begin: MemberDecision?, _ stop: MemberDecision)
        -> (cause: String?, [StoryEvent.Sentence])
    {
        let reasons = ["zone.return", "leader.move", "stall.switchover"]
        let own = term.last { $0.member == old && reasons.contains($0.rule) }.flatMap {
            (begin ?? stop).time - $0.time < .seconds(5) ? $0 : nil
        }
        let purpose =
            last(new, ["restore.switchover"]) != nil
            ? " for an in-place restore" : rollingStep != nil ? " for a rolling restart" : ""
        let (cause, why): (String, StoryEvent.Sentence) =
            if begin?.rule == "stop.handover" {
                (
                    "switchover: the agent of \(old) was stopped",
                    .init("The agent of \(old) was asked to stop, so it switched over first.", begin)
                )
            } else if let own {
                ("switchover: \(own.text)", .init("\(old) started the switchover itself: \(own.text).", own, begin))
            } else {
                (
                    "switchover\(purpose) \(requested)",
                    .init("An operator requested the switchover.", request ?? last(nil, ["operator.asked"]), begin)
                )
            }
        let release = last(old, ["switchover.release", "switchover.releaseUnconfirmed", "switchover.notClean"])
        let sentences: [StoryEvent.Sentence] = [
            why,
            .init(
                release?.rule == "switchover.release" && release?.facts["confirmed"]?.string == new
                    ? "\(old) stopped its PostgreSQL and waited until its successor had all WAL, so no commit was lost."
                    : "\(old) stepped down\(release.map { ": \($0.text)" } ?? "").", stop, release),
        ]
        return (cause, sentences)
    }

    private func unplanned(_ old: String) -> [StoryEvent.Sentence] {
        var found: [StoryEvent.Sentence] = []
        if let begin = stall(of: old)?.begin { found.append(.init("\(old) reported a stall.", begin)) }
        if let trouble = last(old, Self.troubles) {
            found.append(
                .init(
                    "\(old) could not continue as the leader: \(trouble.text).",
                    last(old, ["postgres.exited", "store.unreachable"]),
                    trouble))
        } else {
            found.append(
                .init(
                    "\(old) stopped responding without warning: its host or its agent was down, frozen or unreachable.",
                    missed))
        }
        if let end = last(nil, ["takeover.end"]) {
            found.append(
                .init(
                    "The standbys agreed that it did not respond, and deleted its leader key before the lease expired.",
                    end,
                    vacancy))
        } else if let released = last(old, ["lease.released"]) {
            found.append(.init("It released the leader key.", released, vacancy))
        } else {
            found.append(.init("Its lease expired, so the store removed the leader key.", vacancy))
        }
        return found
    }

    private var election: StoryEvent.Sentence {
        let race = last(new, ["race.acquire", "race.candidate", "race.handedOver"])
        let ahead = race?.facts["ahead"]?.string
        let unheard = (race?.facts["silent"]?.array ?? []).compactMap(\.string).filter { $0 != old }
        let why =
            switch race?.rule {
            case "race.handedOver"?: ", because \(old ?? "the old leader") transferred it"
            case "race.candidate"?: ", because it was the requested candidate"
            case "race.acquire"? where ahead != nil: ", although \(ahead ?? "") had precedence but did not take it"
            case "race.acquire"? where !unheard.isEmpty: " without an answer from \(unheard.joined(last: "and"))"
            case "race.acquire"?: ", because no other eligible member had more data"
            default: ""
            }
        return .init("\(new) took the leader key\(why).", race, acquired)
    }

    private func comeback(_ old: String) -> StoryEvent.Sentence? {
        if let copy = next(old, ["rejoin.clone"]) {
            return .init("\(old) came back, and began to reinitialize its data.", copy)
        }
        if let rewind = next(old, ["rejoin.rewind"]) {
            return .init("\(old) came back. pg_rewind removed its diverged changes, so it can follow \(new).", rewind)
        }
        return next(old, ["rejoin.start", "rejoin.clean", "follow.upstream"]).map {
            .init("\(old) came back as a standby.", $0)
        }
    }
}

extension MemberDecision {
    fileprivate var isSuccess: Bool { facts["status"] == 200 || facts["status"] == 202 }
}
