import ClusterModel

/// Compares, once for each stream, the WAL that the standby had before it with the upstream's.
///
/// A stream is no proof of a common history. PostgreSQL only checks where the previous record began, and in a quiet cluster two
/// histories often end a segment at the same offset. ``ForkRules`` acts on the answer.
struct StreamStartCheck: Hashable, Sendable {
    let id: EffectID
    let target: UpstreamTarget
    let start: LSN
    private(set) var answer: UpstreamAnswer?
    /// When to ask again, because the upstream has not responded.
    private(set) var retryAt: Instant?

    func answer(of target: UpstreamTarget) -> UpstreamAnswer? { FollowRules.isSame(self.target, target) ? answer : nil }

    mutating func answered(_ id: EffectID, _ answer: UpstreamAnswer, at now: Instant) {
        guard id == self.id else { return }
        self.answer = answer
        if !answer.isThere { retryAt = now + .seconds(60) }
    }
}

extension World {
    /// Where the running stream began; nil if there is none.
    var streamStart: LSN? { sample?.receiver.flatMap { $0.status == "streaming" ? $0.startLSN : nil } }
}

extension HAMachine {
    mutating func keepStreamStartCheck() -> Instant? {
        guard let start = world.streamStart, let since = world.server.receiving.streamingSince, world.job == nil,
            !world.isPaused, !world.stopping.isAsked, let target = world.server.receiving.upstream.flatMap(\.self)
        else { return nil }
        // The connections must not delay a new leader's first commits.
        var due = max(since, world.server.receiving.upstreamSince) + Self.streamPatience
        if let last = world.server.receiving.startCheck, last.start == start, FollowRules.isSame(last.target, target) {
            guard let retryAt = last.retryAt else { return nil }
            due = retryAt
        }
        if world.now < due { return due }
        let id = newID()
        world.server.receiving.startCheck = StreamStartCheck(id: id, target: target, start: start)
        emit(.examineUpstream(id, target, from: LSN(start.bytes(aheadOf: LSN(1)))))
        return nil
    }
}
