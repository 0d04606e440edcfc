import ClusterModel

/// Decides whether the standbys may end the term of a silent leader before its lease is over.
///
/// A synchronous primary cannot complete a commit once its standbys have left it, so a standby can
/// lead before that lease runs out. Ending the term frees the leader key, and the ordinary race follows: the standbys leave the stream, vote, and the best one leads.
enum TakeoverRules {
    /// A silence that is only noted lasts as long as the shortest that sites should set.
    static let observed: Duration = .seconds(1)
    /// Without a majority of the members, the silence must last so much longer. A leader that lives has replaced its standbys
    /// by then, and so changed `sync`.
    static let withoutMajority = 2.5

    static func takeover(_ world: World) -> Verdict? {
        guard let view = world.view, let leader = view.leader, world.silence.isSilent(leader.fence), world.mayTakeOver,
            !world.store.isCommitting(.takeover), world.now >= world.silence.nextTryAt,
            obstacle(world, leader) == nil, let last = world.silence.lastWordAt
        else { return nil }
        return Verdict(
            "takeover.end", .warning, "ending the term of \(leader.name), which is silent: a standby can lead",
            [
                Fact("leader", leader.name), Fact("fence", leader.fence),
                Fact("silent_ms", milliseconds: world.now - last),
                Fact("agree", .array(reached(world, view, leader).map(JSONValue.string))),
            ], .endSilentTerm(leader))
    }

    /// Why the term of this silent leader is not ended now; nil if nothing is in the way.
    static func obstacle(_ world: World, _ leader: ClusterView.Leader) -> String? {
        guard let view = world.view else { return "the store does not answer" }
        return clusterObstacle(world, view, leader) ?? ownObstacle(world, view) ?? disagreement(world, view, leader)
    }

    /// What the state of the cluster forbids.
    private static func clusterObstacle(_ world: World, _ view: ClusterView, _ leader: ClusterView.Leader) -> String? {
        if world.isPaused { return "the cluster is paused" }
        let sync = view.sync
        guard world.isSynchronous, sync == world.syncInForce, !sync.standbys.isEmpty,
            sync.leader.map({ SynchronousNames.fold($0) == SynchronousNames.fold(leader.name) }) == true
        else { return "no standby is known to have all commits" }
        if world.isChangingStores { return "the cluster is moving to another store" }
        if world.rollback.loss != nil || world.isOld(leader.fence) { return "the store has lost data" }
        if world.liveGrant != nil || world.heardGrant != nil {
            return world.liveGrant?.holder.isEmpty == true
                ? "this member cannot know yet whether it has let a leader go on in failsafe mode"
                : "the leader goes on in failsafe mode"
        }
        guard world.memory.lastHolder?.name == leader.name, world.memory.lastHolder?.fenceState == .guarded else {
            return "no guard would stop the leader"
        }
        if let member = view.members.first(where: { $0.lease == nil }) {
            return "\(member.name) runs another program, an older release, or a PostgreSQL that needs an update"
        }
        if view.member(leader.name) == nil { return "the leader has no key of its own" }
        return nil
    }

    /// What keeps this member from leading after it.
    private static func ownObstacle(_ world: World, _ view: ClusterView) -> String? {
        guard VotingRules.isVoter(world.me, view.sync) else { return "this member is not a synchronous standby" }
        guard world.isRunningStandby, let sample = world.sample, world.job == nil else {
            return "PostgreSQL on this member is not ready to lead"
        }
        guard world.store.facts != nil, world.store.trouble == nil else { return "the store does not answer" }
        guard world.isViewFresh else { return "the store has to be read again first" }
        let refusal = RaceRules.unfit(world, sample, view) ?? HostRules.refusal(world) ?? RestartRules.raised(world)
        // Here it is said of a takeover.
        return refusal?.text.replacing("not competing to be the leader: ", with: "")
    }

    /// Who else must find the leader silent.
    private static func disagreement(_ world: World, _ view: ClusterView, _ leader: ClusterView.Leader) -> String? {
        let reached = reached(world, view, leader)
        if let other = reached.first(where: { world.peers[$0]?.silentTerm != leader.fence }) {
            return "\(other) has not missed the leader"
        }
        let voters = reached.filter { VotingRules.isVoter($0, view.sync) }
        if voters.count < view.sync.quorum { return "too few synchronous standbys answer" }
        if world.settings.synchronous.isStrict, reached.count < world.settings.synchronous.count {
            return "too few standbys would be left, and synchronous_mode_strict is on"
        }
        let isMajority = (reached.count + 1) * 2 > view.members.count
        if !isMajority, let last = world.silence.lastWordAt, world.now - last < world.takeoverPatience * withoutMajority
        {
            return "less than half of the members answer, so the silence must last longer"
        }
        return nil
    }

    /// The members that this one hears, besides the leader.
    private static func reached(_ world: World, _ view: ClusterView, _ leader: ClusterView.Leader) -> [String] {
        view.members.map(\.name).filter {
            $0 != world.me && $0 != leader.name && world.peers.lateSince($0) == nil
        }
    }
}

/// What a site needs for takeovers.
public enum TakeoverReadiness {
    /// Whether the first commits after a start of PostgreSQL wait for standbys. They do since these releases.
    public static func isSafe(serverVersion version: Int) -> Bool {
        let least = [13: 21, 14: 18, 15: 13, 16: 9, 17: 5]
        return version % 10_000 >= least[version / 10_000] ?? 0
    }
}

extension World {
    /// Whether the store in use may not be the one that decides who leads.
    var isChangingStores: Bool { view?.migration?.isUnderWay == true || moves.movedAway != nil }

    /// Whether the standbys of this cluster may end a term.
    var mayTakeOver: Bool { settings.takeoverAfter.map { $0 > .zero } ?? false }

    /// How long the leader may send nothing before it counts as silent; nil if this member does not watch for that.
    private var observedSilence: Duration? {
        let limit = settings.takeoverAfter ?? TakeoverRules.observed
        return limit > .zero ? limit : nil
    }

    /// The same after terms were ended in the last minutes.
    var takeoverPatience: Duration {
        silence.patience(observedSilence ?? TakeoverRules.observed, most: settings.ttl)
    }

    /// The leader whose silence matters: one that has synchronous standbys.
    var watchedLeader: ClusterView.Leader? {
        guard observedSilence != nil, lease.isNone, !isPaused, isSynchronous, let leader = view?.leader,
            leader.name != me, !syncInForce.standbys.isEmpty, moves.movedAway == nil, !stopping.isAsked
        else { return nil }
        return leader
    }

    /// How often the others want to hear from this member. Where terms may be ended, the leader also replaces standbys that it
    /// does not hear, and members that were lost with it are not waited for.
    var beatsEvery: Duration? {
        guard let observedSilence, isSynchronous, !syncInForce.standbys.isEmpty, term != nil || mayTakeOver else {
            return nil
        }
        return max(.milliseconds(50), observedSilence / 3)
    }

    /// Whether a leader must replace this synchronous standby: cut off from the others, it may soon end the leader's term.
    func isMissed(_ name: String) -> Bool {
        guard mayTakeOver, let since = peers.lateSince(name) else { return false }
        return now - since >= takeoverPatience
    }

    // MARK: - After the end of a term

    /// The leader whose term the standbys have ended, until another one leads. It may be alive.
    var endedLeader: String? {
        guard let view, view.leader == nil, view.sync.ended != nil else { return nil }
        return view.sync.leader
    }

    /// Until when the ended term may have its lease, unless its leader has said that it has stopped. Members that `/sync` has
    /// elected need not wait for that.
    var endedLeaseUntil: Instant? {
        guard let view, let ended = view.sync.ended, silence.ended?.fence == ended.fence else { return nil }
        let until = silence.endedAt + ended.lease
        if now >= until { return nil }
        if let name = view.sync.leader, let peer = peers[name], peer.isSilent, peer.askedAt >= silence.endedAt {
            return nil
        }
        return until
    }
}
