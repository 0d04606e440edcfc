import ClusterModel

/// The upstream is asked why nothing is streamed from it: it may be down, have another history, or lack the WAL that this
/// standby needs. A primary that is to follow a remote cluster asks that one before it stops.
package struct UpstreamCheck: Hashable, Sendable {
    package struct Asked: Hashable, Sendable {
        var timeline: Timeline
        var position: LSN
    }

    private(set) var inFlight: EffectID?
    private(set) var target: UpstreamTarget?
    /// What was last heard from the target.
    private var answer: UpstreamAnswer?
    /// Where this server was before it got that answer. By the time of a decision it may have gone on.
    package private(set) var asked: Asked?
    /// The same for the question in flight.
    private var asking: Asked?
    private(set) var nextAt: Instant = .distantPast
    private var pauses = Backoff(first: .seconds(2), longest: .seconds(60))

    package init() {}

    /// What this server said when it was last asked; nil if it has not answered yet.
    package func answer(of target: UpstreamTarget) -> UpstreamAnswer? {
        self.target.map { FollowRules.isSame($0, target) } == true ? answer : nil
    }

    /// Where a timeline ended according to the last answer. Zero if the target does not descend from it; nil if that is not known.
    func end(of timeline: Timeline) -> LSN? {
        guard case .facts(let theirs)? = answer, theirs.timeline > timeline, !theirs.history.rows.isEmpty else {
            return nil
        }
        return theirs.history.rows.last { $0.timeline == timeline }?.switchLSN ?? .zero
    }

    /// Ends the check, because there is no upstream to examine any more.
    mutating func end() {
        guard target != nil else { return }
        self = UpstreamCheck()
    }

    mutating func begin(_ target: UpstreamTarget) {
        guard self.target.map({ FollowRules.isSame($0, target) }) != true else { return }
        self = UpstreamCheck()
        self.target = target
    }

    mutating func ask(_ id: EffectID, at sample: PostgresSample?) {
        inFlight = id
        // What was received and not replayed is dropped when the timeline changes.
        asking = sample.map {
            Asked(timeline: $0.timeline, position: $0.isInRecovery ? $0.replayLSN ?? .zero : $0.position)
        }
    }

    /// Takes an answer. Returns false if it is not to the last question.
    ///
    /// - Parameter longest: the longest pause before the next question.
    mutating func answered(
        _ id: EffectID, _ answer: UpstreamAnswer, _ moment: Moment, longest: Duration = .seconds(60)
    ) -> Bool {
        guard inFlight == id else { return false }
        inFlight = nil
        self.answer = answer
        asked = asking
        nextAt = moment.now + min(pauses.pause(moment.random), longest)
        return true
    }
}

extension HAMachine {
    /// How long a standby has not streamed before its upstream is asked why.
    static let streamPatience: Duration = .seconds(3)

    mutating func keepUpstreamCheck() -> Instant? {
        guard let target = world.doubtfulUpstream else {
            world.server.receiving.check.end()
            return nil
        }
        if world.sample?.isInRecovery == true, FollowRules.isSame(world.server.receiving.upstream, target),
            let since = world.server.receiving.notStreamingSince
        {
            let due = since + Self.streamPatience
            if world.now < due { return due }
        }
        let nextFileAt = world.unverifiedTimeline != nil ? keepTimelineFile() : nil
        world.server.receiving.check.begin(target)
        let check = world.server.receiving.check
        guard check.inFlight == nil, world.now >= check.nextAt else { return world.earliest(check.nextAt, nextFileAt) }
        let id = newID()
        world.server.receiving.check.ask(id, at: world.sample)
        emit(.examineUpstream(id, target, from: world.sample.flatMap { $0.isInRecovery ? $0.position : nil }))
        return nextFileAt
    }

    mutating func upstreamExamined(_ id: EffectID, _ answer: UpstreamAnswer) {
        let asked = world.server.receiving.check.target
        // The election waits for the answer of a former leader that may take writes.
        var longest = world.unfencedServer == nil ? .seconds(60) : world.settings.ttl / 4
        // An upstream that has other data by now must not pass for the one that answered.
        if world.unverifiedTimeline != nil { longest = min(longest, world.settings.loopWait) }
        guard world.server.receiving.check.answered(id, answer, world.moment, longest: longest) else { return }
        if let asked, world.isForeign(answer) { world.memory.heardUnfenced(asked.name, isHarmless: true) }
        if let asked, asked.remote != nil { remoteExamined(asked, answer) }
        // PostgreSQL may be waiting before its next attempt, or for a host that was down.
        if case .facts = answer, world.isStandbyLeader, world.server.receiving.notStreamingSince != nil {
            emit(.wakeReceiver)
        }
    }
}

extension World {
    /// The server from which this standby should stream and does not, or which this primary is to follow.
    fileprivate var doubtfulUpstream: UpstreamTarget? {
        guard isServerUp, job == nil, !isPaused, !stopping.isAsked, let sample else { return nil }
        if sample.isInRecovery, let server = unfencedServer { return server }
        if let target = remoteToExamine { return target }
        guard sample.isInRecovery else { return nil }
        if isStandbyLeader && remoteTarget?.remote?.servers.isEmpty == false || unverifiedTimeline != nil,
            let target = isStandbyLeader ? remoteTarget : assignedUpstream,
            !FollowRules.isSame(server.receiving.upstream, target)
        {
            return target
        }
        // It never streams, so only a comparison shows whether its archive has the leader's WAL.
        if settings.tags.isNoStream, let leader = leaderTarget, !peers.isUnreachable(leader.name) { return leader }
        guard server.receiving.notStreamingSince != nil, case .some(.some(let target)) = server.receiving.upstream
        else {
            return nil
        }
        if let remote = target.remote { return remote.servers.isEmpty ? nil : target }
        // Without a leader, nobody has to stream.
        return view?.leader == nil || peers.isUnreachable(target.name) ? nil : target
    }
}
