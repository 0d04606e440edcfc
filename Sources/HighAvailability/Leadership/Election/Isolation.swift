import ClusterModel

/// The leader's side of a takeover: a leader that reaches neither the store nor any standby may have been replaced.
///
/// No commit completes on it, but its clients would read stale rows until the lease expires. So it stops PostgreSQL, and keeps the
/// term, in which it starts PostgreSQL again if nobody has taken over. The standbys wait for that stop, but no commit depends on it.
struct Isolation: Hashable, Sendable {
    /// No other agent is heard, so the store and the standbys' servers are asked.
    struct Search: Hashable, Sendable {
        /// When anything was last reached.
        var contactAt: Instant
        var nextAt: Instant
        var probes: [EffectID] = []
    }

    static let askInterval: Duration = .seconds(1)

    private(set) var search: Search?
    /// When this leader decided to stop PostgreSQL; nil if it may run.
    private(set) var stoppedAt: Instant?

    var isStopped: Bool { stoppedAt != nil }

    /// - Parameter lostAt: when the last agent was heard.
    mutating func ask(_ probes: [EffectID], lostAt: Instant, at now: Instant) {
        var next = search ?? Search(contactAt: lostAt, nextAt: now)
        // This member itself was held up, so the answers may be waiting for it.
        if now - next.nextAt > Self.askInterval { next.contactAt = now }
        next.probes = next.probes.suffix(probes.count) + probes
        next.nextAt = now + Self.askInterval
        search = next
    }

    mutating func probeAnswered(_ id: EffectID, at now: Instant) {
        if search?.probes.contains(id) == true { search?.contactAt = now }
    }

    mutating func endSearch() {
        search = nil
    }

    mutating func stop(at now: Instant) {
        stoppedAt = now
    }

    static func stopPrimary(_ world: World) -> Verdict? {
        guard let term = world.term else { return nil }
        let facts = [Fact("fence", term.fence)]
        if world.isolation.isStopped { return stayStopped(world, facts) }
        guard let search = world.isolation.search, let patience = world.stopsIsolatedAfter, world.isRunningPrimary,
            world.job?.job.onlyWritesSettings ?? true
        else { return nil }
        let contactAt = max(search.contactAt, world.store.lastSeenAt)
        return world.later(contactAt + patience)
            ?? Verdict(
                "takeover.isolated", .warning,
                "stopping PostgreSQL, because a standby may have taken over: the store and all standbys are unreachable",
                facts + [Fact("silent_ms", milliseconds: world.now - contactAt)], .stopIsolated)
    }

    private static func stayStopped(_ world: World, _ facts: [Fact]) -> Verdict? {
        guard world.isServerUp else {
            return .wait(
                "takeover.unknown", "PostgreSQL stays down until it is known whether a standby has taken over", facts)
        }
        if world.job != nil { return nil }
        return JobRules.backoff(world, facts)
            ?? Verdict("takeover.stopping", .routine, "stopping the isolated primary", facts, .startJob(.stop(.fast)))
    }
}

extension World {
    /// How long this leader may reach nobody before it stops PostgreSQL; nil if it does not do that.
    var stopsIsolatedAfter: Duration? {
        guard mayTakeOver, term != nil, let view else { return nil }
        return TakeoverReadiness.timeout(takeoverTimeout, standbys: otherMembers.count, view) + TakeoverReadiness.grace
    }

    /// How long after its last heartbeat a leader that reaches nobody may still answer clients. It may have been cut off just
    /// before the next heartbeat.
    func isolatedAnswerTime(of leader: String?) -> Duration {
        let patience = leader.flatMap { peers[$0]?.stopsIsolatedAfter } ?? takeoverTimeout + TakeoverReadiness.grace
        return heartbeatInterval + patience + TakeoverReadiness.stopTakes
    }

    /// Whether none of the other agents is heard, although they could take over.
    fileprivate var mayBeReplacedUnheard: Bool {
        guard mayTakeOver, let view, term?.isFrozen == false, isSynchronous, !isGranted else { return false }
        let unheard = peers.unheard
        guard !unheard.isEmpty, otherMembers.allSatisfy({ unheard.contains($0.name) }) else { return false }
        // The last write of `sync` may have arrived without its response.
        var written = view
        written.sync = synchrony.election ?? view.sync
        return [view, written].contains { TakeoverReadiness.mayReplace(describedMember, $0, settings.synchronous) }
    }
}

extension HAMachine {
    /// Returns when the store and the standbys are asked next.
    mutating func keepIsolation() -> Instant? {
        guard world.term != nil else {
            world.isolation = Isolation()
            return nil
        }
        if let stoppedAt = world.isolation.stoppedAt, world.failsafe.provenAt >= stoppedAt || world.isGranted {
            world.isolation = Isolation()
            record("takeover.none", .action, "no standby has taken over: this member is still the leader")
        }
        guard world.isolation.isStopped || world.mayBeReplacedUnheard else {
            world.isolation.endSearch()
            return nil
        }
        if let next = world.isolation.search?.nextAt, world.now < next { return next }
        world.store.renewals.due(at: world.now)
        var probes: [EffectID] = []
        for member in world.otherMembers where !world.isolation.isStopped {
            guard let url = member.connURL else { continue }
            let id = newID()
            probes.append(id)
            emit(.askServer(id, UpstreamTarget(name: member.name, connURL: url), within: Isolation.askInterval * 2))
        }
        // The end of a connection is noticed at once, and a missing heartbeat only when it is late.
        let isSudden = world.otherMembers.allSatisfy { world.peers.isUnreachable($0.name) }
        let lostAt = isSudden ? world.now : world.silenceBegan(lastWordAt: world.peers.lastWordOfLateAt)
        world.isolation.ask(probes, lostAt: lostAt, at: world.now)
        return world.isolation.search?.nextAt
    }

    mutating func stopIsolated() -> Bool {
        world.isolation.stop(at: world.now)
        if world.handover != nil { _ = perform(.cancelHandover("the store and all standbys are unreachable")) }
        // It is started again even if a pause has begun meanwhile.
        world.server.noteOwnStop(at: world.now)
        // The job that stops it would wait for another one, and for `before_stop`.
        stopServer(.fast)
        announceDemotion(because: "the store and all standbys are unreachable")
        return true
    }
}
