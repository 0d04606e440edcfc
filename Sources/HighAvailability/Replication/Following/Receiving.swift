package import ClusterModel

/// What the running standby streams from.
package struct Receiving: Hashable, Sendable {
    /// What the standby was told to follow; nil if that is not known.
    package private(set) var upstream: UpstreamTarget??
    /// When it was told.
    package private(set) var upstreamSince: Instant = .distantPast
    /// Since when it has no live WAL receiver; nil if it streams.
    private(set) var notStreamingSince: Instant?
    /// Since when it has streamed; nil if it does not.
    private(set) var streamingSince: Instant?
    /// When the standby last got WAL, from its upstream or from an archive.
    private(set) var movedAt: Instant = .distantPast
    private var position = LSN.zero
    /// When PostgreSQL was last seen to wait, without a receiver and with nothing to replay.
    private(set) var idleAt: Instant = .distantPast
    /// A member that lacks the WAL which this standby needs, although the tag `replicatefrom` names it.
    private(set) var avoided: String?
    private var avoidedUnder: Fence?
    /// The upstream in the files that an earlier instance has left, until a job replaces them. A standby removes it from its
    /// files before it votes.
    private(set) var inherited: UpstreamTarget?
    var calls = ReceiverCalls()
    var catchUp = CatchUp()
    var check = UpstreamCheck()
    var startCheck: StreamStartCheck?
    var proof = TimelineProof()

    package init() {}

    package mutating func follow(_ upstream: UpstreamTarget?, at now: Instant) {
        self.upstream = .some(upstream)
        upstreamSince = now
    }

    mutating func inherit(_ upstream: UpstreamTarget?) {
        inherited = upstream
    }

    mutating func jobBegins(_ job: Job) {
        if job != .start(.standby(inherited)) { inherited = nil }
    }

    /// Streams from the leader instead of this member, until this standby has caught up with it or another one leads.
    mutating func avoid(_ name: String, under leader: Fence?) {
        avoided = name
        avoidedUnder = leader
    }

    mutating func stopAvoiding() {
        avoided = nil
    }

    func avoids(_ name: String, under leader: Fence?) -> Bool { avoided == name && avoidedUnder == leader }

    mutating func started() {
        notStreamingSince = nil
        streamingSince = nil
        catchUp = CatchUp()
        startCheck = nil
        proof = TimelineProof()
    }

    mutating func forget() {
        upstream = nil
    }

    mutating func note(_ sample: PostgresSample, at now: Instant) {
        let isStreaming = sample.receiver?.status == "streaming"
        notStreamingSince = isStreaming ? nil : notStreamingSince ?? now
        streamingSince = isStreaming ? streamingSince ?? now : nil
        catchUp.note(sample)
        if sample.position != position { movedAt = now }
        if sample.isWaitingForWAL { idleAt = sample.takenAt }
        position = sample.position
    }

    /// Since when the standby has got no WAL with its present upstream.
    var standsSince: Instant { max(movedAt, upstreamSince) }

    /// Whether WAL has arrived from a living upstream within this time.
    func isAdvancing(within time: Duration, at now: Instant) -> Bool { streamingSince != nil && now - movedAt < time }
}
