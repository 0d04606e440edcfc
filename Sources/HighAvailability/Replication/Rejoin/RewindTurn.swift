import ClusterModel

/// Members are rewound one at a time, unless another standby has the leader's data.
///
/// A rewind that is interrupted destroys the data, and a crash of the leader interrupts all of them. Each member claims the turn,
/// and then asks the others. It goes on only if no other claim stands. Of two that claim at once, the later name gives way.
struct RewindTurn: Hashable, Sendable {
    private(set) var claimedAt: Instant?
    private var askedAt = Instant.distantPast
    /// When this member's rewind, or the start after it, was last seen to get on.
    private var progressedAt = Instant.distantPast

    private static let askInterval: Duration = .seconds(1)
    /// A claim lapses after this time without progress. pg_rewind reports nothing while it compares the files.
    private static let standstill: Duration = .seconds(300)

    var isClaimed: Bool { claimedAt != nil }

    /// What a member does instead of its rewind; nil if it may begin.
    static func wait(_ world: World, _ facts: [Fact]) -> Verdict? {
        let turn = world.rewindTurn
        let others = world.otherStandbys
        let hasSpareCopy = others.contains { name in
            world.peers[name].map { $0.isStreaming && $0.timeline == world.leaderTimeline } == true
        }
        guard !others.isEmpty, !hasSpareCopy else { return nil }
        let rival = others.first { world.peers[$0]?.claimsRewind == true }
        let claims = rival.map { $0 > world.me } ?? true
        if let since = turn.claimedAt, rival == nil,
            others.allSatisfy({ world.peers.answer(of: $0, since: since) != nil })
        {
            return nil
        }
        let text =
            rival.map {
                "diverged: waiting until \($0) has been rewound, because only the leader would have the data meanwhile"
            }
            ?? "diverged: asking whether another member is being rewound"
        let due = claims == turn.isClaimed ? turn.askedAt + askInterval : world.now
        guard world.now >= due else { return .wait("rejoin.waitTurn", text, facts, until: due) }
        return Verdict("rejoin.waitTurn", .routine, text, facts, .seekRewindTurn(isClaimed: claims))
    }

    mutating func seek(isClaimed: Bool, at now: Instant) {
        claimedAt = isClaimed ? claimedAt ?? now : nil
        askedAt = now
        progressedAt = now
    }

    /// Gives the turn up when it is no longer needed. Returns when the claim lapses.
    fileprivate mutating func keep(isNeeded: Bool, progressedAt latest: Instant, at now: Instant) -> Instant? {
        progressedAt = max(progressedAt, latest)
        if !isNeeded || now >= progressedAt + Self.standstill { claimedAt = nil }
        return isClaimed ? progressedAt + Self.standstill : nil
    }
}

extension World {
    /// The members besides this one and the leader that may answer, by name.
    fileprivate var otherStandbys: [String] {
        (view?.members ?? []).filter {
            $0.name != me && $0.name != view?.leader?.name && $0.apiURL != nil && !peers.isUnreachable($0.name)
        }.map(\.name).sorted()
    }
}

extension HAMachine {
    mutating func seekRewindTurn(isClaimed: Bool) {
        world.rewindTurn.seek(isClaimed: isClaimed, at: world.now)
        askPeers(world.otherStandbys)
    }

    /// The turn lasts until the rewound data is consistent, which it is when PostgreSQL answers.
    mutating func keepRewindTurn() -> Instant? {
        guard world.rewindTurn.isClaimed else { return nil }
        let isNeeded =
            switch world.job?.job {
            case .rewind?, .start?, .follow?: true
            case nil: lastVerdict?.rule == "rejoin.waitTurn" || world.isServerUp && world.sample == nil
            default: false
            }
        let progressedAt = max(world.job?.progressedAt ?? .distantPast, world.server.replayedAt)
        return world.rewindTurn.keep(isNeeded: isNeeded, progressedAt: progressedAt, at: world.now)
    }
}
