import ClusterModel

/// A leader's wish to give up the leader key, so that another member serves the clients, and its cause.
///
/// Rules only name a cause and its deadline. ``answer(_:)`` decides, and nothing else can create the ``Resignation`` with which
/// the machine ends the term. Stepping down ends sessions and recoveries, and repairs nothing unless another member then leads.
/// So the leader steps down only if **an election could succeed**, as far as it knows:
///
/// 1. **There would be an election.** There is none during a pause. If the leader does not reach the store, it cannot tell whether
///    the others do: `needsStore` says for which causes it stays then. For the others it steps down, and so ends failsafe mode.
/// 2. **Another member would compete.** It responds, and has none of the objections of ``Eligibility``: its PostgreSQL is a
///    running standby, it has no tag `nofailover`, and the key `sync` names it or, in asynchronous mode, it lags by at most
///    `maximum_lag_on_failover`. Commits within that lag are lost, as with Patroni. For a stall, `harm` asks for more.
/// 3. **It would get its votes.** In quorum mode it needs those of `sync.quorum` other synchronous standbys: with three members
///    and one confirmation for each commit, both standbys must take part. `Voters` says which are expected to.
///
/// `terms` has all differences between the causes. They follow from one thing: work that may still succeed is ended only on
/// evidence that the election can, and work that has failed is ended unless there is evidence that it cannot.
///
/// A leader that stays goes on with its work, and asks again at every event. So it steps down as soon as the missing member
/// is back. Several causes may apply at once, and the first one that passes ends the term. The former leader competes again,
/// at once or after `sitsOut`.
///
/// A wrong answer keeps a useless leader, or causes a useless election. It cannot make two primaries, because ``Claim`` judges
/// the successor, and because **these never pass through here**:
///
/// - What protects data: fencing, the loss of the lease, an isolated leader (``Isolation``), and data that is unusable or has
///   gone back in time (``AcknowledgedRules``).
/// - The undoing of a bootstrap, or of a promotion that fails or is stuck (``PromotionRules``, `Standstill.promoting`, and
///   `FailsafeRules.leading` if the store is lost before the first commit).
/// - What an operator has asked for: a failover (``OrderRules``), a switchover, `preferred_zone`, and a stop of the agent.
struct StepDown {
    /// What is wrong, and when the rules report it.
    enum Cause: Hashable, Sendable {
        /// PostgreSQL or its disk has not served clients for `primary_stall_timeout` (20 s if absent; 0: never). That includes
        /// the postmaster's recovery from the crash of a backend, if it stands still.
        case stall(Stall)
        /// The operator's `health_check` has failed for as long, but PostgreSQL works.
        case healthCheck(Stall)
        /// The primary works, but its host has an ``Obstacle``, such as a disk that has been nearly full for 10 s.
        case poorHost
        /// PostgreSQL has crashed, and is not back after `primary_start_timeout`, whether or not it makes progress. Or it has
        /// crashed four times within a minute. Neither is reported for ten minutes after a failover for a crash.
        case slowRecovery
        /// A restart has exceeded the `timeout` of its request.
        case slowRestart
        /// PostgreSQL has failed to start three times.
        case crashLoop
        /// A start, a restart or a crash recovery has made no progress for `primary_start_timeout`, but at least 30 s.
        case standstill
        /// The same for `restore_command`, or another command that a promotion waits for.
        case recoveryCommand
        /// PostgreSQL has failed to start, and its disk is full.
        case diskFull
        /// All steps between the leader key and a running primary together have taken as long as a standstill may.
        case noPrimary
        /// The same in a standby cluster, or the leader's standby keeps failing or has no room for a copy.
        case noStandbyLeader
        /// In a strict synchronous mode, the primary has had no standby for 5 s.
        case blockedCommits(since: Instant)
    }

    enum Answer: Hashable {
        /// With the member that is most likely to win.
        case stepDown(for: String)
        case stay(because: String)
    }

    let cause: Cause
    /// The cause's deadline; nil if it has passed.
    let due: Instant?

    init(_ cause: Cause, at due: Instant? = nil) {
        self.cause = cause
        self.due = due
    }

    // MARK: - The differences between the causes

    private var terms: Terms {
        switch cause {
        // The server may still do its work.
        case .stall(let stall): Terms(.healthy(stall), votes: .healthy, needsStore: true, .kill, sitsOut: 1)
        case .slowRecovery, .slowRestart: Terms(.running, votes: .running, needsStore: true, .stop)
        // It has failed.
        case .crashLoop, .standstill, .recoveryCommand: Terms(.running, votes: .responding, .stop)
        case .diskFull: Terms(.onGoodHost, votes: .responding, .stop)
        case .noPrimary: Terms(.runningOrLastPrimary, votes: .responding, .stop, sitsOut: 1)
        case .noStandbyLeader: Terms(.responding, votes: nil, .stop, sitsOut: 1)
        case .blockedCommits(let since): Terms(.cutOff(since: since), votes: .inStore, .stop, sitsOut: 2)
        // It works, and hands over all WAL. The switchover is refused or taken back if that fails.
        case .healthCheck(let stall): Terms(.healthy(stall), votes: nil, needsStore: true, .switchover)
        case .poorHost: Terms(.onGoodHost, votes: nil, .switchover)
        }
    }

    private struct Terms {
        let successors: Successors
        /// Nil if the successor needs no votes.
        let voters: Voters?
        /// Whether the leader stays while it does not reach the store. Otherwise it assumes that the others do.
        let needsStore: Bool
        let exit: Exit
        /// For how many times `ttl`, and two minutes at most, this member does not compete afterwards.
        let sitsOut: Int

        init(_ successors: Successors, votes: Voters?, needsStore: Bool = false, _ exit: Exit, sitsOut: Int = 0) {
            self.successors = successors
            self.voters = votes
            self.needsStore = needsStore
            self.exit = exit
            self.sitsOut = sitsOut
        }
    }

    /// The members that count as successors.
    private enum Successors {
        /// An eligible standby that has just passed its own health checks, and to which `harm` has no objection.
        case healthy(Stall)
        /// Any eligible standby.
        case running
        /// One whose host has no ``Obstacle``.
        case onGoodHost
        /// Or else the stopped primary of the newest timeline, which starts only once the leader key is free.
        case runningOrLastPrimary
        /// Or else any member whose agent responds, because it can copy the remote cluster's data.
        case responding
        /// A member that reaches the store but not this leader, if another such member can be its standby.
        case cutOff(since: Instant)
    }

    /// The synchronous standbys that are expected to vote.
    private enum Voters {
        case healthy
        /// Those whose PostgreSQL runs as a standby, and is not stalled.
        case running
        /// All but those whose agent is unreachable. A server that is down counts, even if its starts have failed so far.
        case responding
        /// Those that have a key in the store.
        case inStore
    }

    /// How the term ends.
    enum Exit: Hashable, Sendable {
        case switchover
        /// An immediate shutdown, without a checkpoint. Then the leader key is released.
        case stop
        /// The same with SIGKILL, because a stalled server does not obey.
        case kill
    }

    // MARK: - The decision

    /// The verdict that ends the term, or that logs why it goes on. Nil if that has been logged.
    ///
    /// - Parameters:
    ///   - what: the cause, in words.
    ///   - despite: the same for a leader that stays, if `what` says that the work is over.
    func decide(_ rule: RuleCode, _ what: String, despite: String? = nil, _ facts: [Fact], _ world: World) -> Verdict? {
        if let later = world.later(due) { return later }
        switch answer(world) {
        case .stay(let why):
            let stay = Stay(cause: cause, reason: why)
            guard world.isOutOfService, world.stays.isNews(stay) else { return nil }
            return Verdict(
                "primary.stays", .warning, "staying the leader although \(despite ?? what): \(why)", facts, .stay(stay))
        case .stepDown(let successor):
            let action =
                switch terms.exit {
                case .switchover: "switching over to another member"
                case .stop: "stepping down in favor of \(successor)"
                case .kill:
                    "\(world.server.mayAcknowledge ? "killing PostgreSQL" : "releasing the leader key"), so that a standby can take over"
                }
            return Verdict(
                rule, .warning, "\(what): \(action)", facts + [Fact("successor", successor)],
                .stepDown(Resignation(cause: cause, exit: terms.exit, sitsOut: terms.sitsOut, reason: what)))
        }
    }

    func answer(_ world: World) -> Answer {
        if world.isPaused { return .stay(because: "the cluster is paused") }
        if terms.needsStore, !world.hasSettledStore {
            return .stay(because: "no election is possible, because the store is unreachable or is being changed")
        }
        let successors = successors(world).filter { world.syncInElection.admits($0.name) }
        guard let best = successors.max(by: world.isLessLikelyToWin) else { return .stay(because: noSuccessor(world)) }
        if let why = missingVotes(for: successors, world) { return .stay(because: why) }
        if case .healthy(let stall) = terms.successors, let why = world.harm(of: best, in: stall) {
            return .stay(because: why)
        }
        return .stepDown(for: best.name)
    }

    /// Condition 2.
    private func successors(_ world: World) -> [PeerStatus] {
        let running = world.eligibleStandbys
        switch terms.successors {
        case .healthy(let stall):
            return world.healthyStandbys.filter {
                world.mayReplaceStalled($0) && ($0.hasPassedLogin || !stall.isOfLogins)
            }
        case .running: return running
        case .onGoodHost: return running.filter { world.hasGoodHost($0.name) }
        case .runningOrLastPrimary: return running.isEmpty ? world.stoppedMembers.filter(world.isLastPrimary) : running
        case .responding: return running.isEmpty ? world.membersThatCouldCopy : running
        case .cutOff(let since): return world.successorsOutOfReach(since: since)
        }
    }

    private func noSuccessor(_ world: World) -> String {
        switch terms.successors {
        case .healthy:
            return world.healthyStandbys.isEmpty ? "no standby is healthy" : "no healthy standby can be promoted"
        case .runningOrLastPrimary:
            guard let stopped = world.stoppedMembers.map(\.name).min(), let primary = world.lastPrimary else { break }
            return
                "\(stopped) is stopped, and may lack commits of the last primary, \(primary). If it has them, for example "
                + "because it is that member under another name, stop this agent until \(stopped) leads"
        case .running, .onGoodHost, .responding, .cutOff: break
        }
        let reasons = world.peers.all.compactMap { peer in
            let objections = world.objections(to: peer)
            return (objections.first { !$0.isPreference } ?? objections.first).map { "\(peer.name): \($0.steadyText)" }
        }
        return "no other member can be promoted"
            + (reasons.isEmpty ? "" : " (\(reasons.sorted().joined(separator: "; ")))")
    }

    /// Condition 3: why none of these members would get its votes; nil if one would.
    private func missingVotes(for successors: [PeerStatus], _ world: World) -> String? {
        let sync = world.syncInElection
        guard sync.quorum > 0, let voters = terms.voters else { return nil }
        let present: [String] =
            switch voters {
            case .healthy: world.healthyStandbys.map(\.name)
            case .running: world.peers.all.filter(world.isWorkingStandby).map(\.name)
            case .responding: world.otherMembers.map(\.name).filter { !world.peers.isUnreachable($0) } + [world.me]
            case .inStore: world.view?.members.map(\.name).filter { $0 != world.me } ?? []
            }
        // The leader that `sync` names needs no votes.
        let contenders = voters == .responding ? present : successors.map(\.name)
        if let last = sync.leader, last != world.me, contenders.contains(last) { return nil }
        // The successor is one of them, and does not vote for itself.
        if present.count(where: sync.hasVoter) > sync.quorum { return nil }
        let missing = sync.standbys.filter { !present.map(SynchronousNames.fold).contains(SynchronousNames.fold($0)) }
        return
            "too few synchronous standbys could vote in an election (missing: \(missing.sorted().joined(separator: ", ")))"
    }
}

/// The permission to end the term by choice.
package struct Resignation: Hashable, Sendable {
    let cause: StepDown.Cause
    let exit: StepDown.Exit
    let sitsOut: Int
    let reason: String

    fileprivate init(cause: StepDown.Cause, exit: StepDown.Exit, sitsOut: Int, reason: String) {
        self.cause = cause
        self.exit = exit
        self.sitsOut = sitsOut
        self.reason = reason
    }
}

// MARK: - What the leader knows

extension World {
    /// For how long a member's answer shows that it is healthy.
    private static let answerLasts: Duration = .seconds(3)
    /// For how long a flush position counts. During a stall it is read twice a second.
    private static let positionLasts: Duration = .milliseconds(1500)
    /// Disks that have stalled together recover one after another. The leader's gets so much longer.
    private static let recoveryPatience: Duration = .seconds(5)

    fileprivate var hasSettledStore: Bool {
        isLeaderKeyOurs && store.trouble == nil && !failsafe.isActive && migration == nil
    }

    /// The key `sync` as the election would find it. The view may not show this leader's last write yet, and a leader that has not
    /// been promoted restores the former value.
    fileprivate var syncInElection: SyncState {
        let isViewBehind = store.isCommitting(.record(.sync)) || (view?.requestedAt ?? now) < upkeep.viewsCountFrom
        if isSynchronous, isViewBehind, let written = synchrony.election { return written }
        return syncBeforePromotion ?? syncInForce
    }

    /// WAL beyond the end of a timeline is not the cluster's.
    private func clusterPosition(of peer: PeerStatus) -> LSN {
        let position = peer.position ?? .zero
        return min(position, peer.timeline.flatMap(end(of:)) ?? position)
    }

    fileprivate func isWorkingStandby(_ peer: PeerStatus) -> Bool {
        !peers.isUnreachable(peer.name) && peer.state == .running && peer.isInRecovery == true && peer.position != nil
            && !peer.isStalled
    }

    fileprivate var healthyStandbys: [PeerStatus] {
        (view?.members ?? []).compactMap { peers.answer(of: $0.name, since: now - Self.answerLasts) }.filter { peer in
            isWorkingStandby(peer) && !health.wasStalled(peer.name, since: now - min(stallLimit, Self.recoveryPatience))
        }
    }

    /// A promotion that is stalled may still complete, and then the former `sync` is not restored.
    private var syncAfterStall: SyncState { syncToRestore ?? syncInForce }

    /// Whether a standby would compete for the leader key. `harm` judges its lag, by what this leader has flushed.
    fileprivate func mayReplaceStalled(_ peer: PeerStatus) -> Bool {
        syncAfterStall.admits(peer.name)
            && objections(to: peer).allSatisfy { if case .lag = $0 { true } else { $0.isPreference } }
    }

    /// Why replacing a stalled leader, which may recover with all its sessions, would not bring writes back or would lose too much.
    fileprivate func harm(of best: PeerStatus, in stall: Stall) -> String? {
        if !stall.isOwnCheck, isSynchronous, settings.synchronous.isStrict,
            !healthyStandbys.contains(where: { $0.name != best.name && !$0.tags.isNoSync })
        {
            return "a new leader would have no standby, and synchronous_mode_strict is on"
        }
        // In the synchronous modes, an eligible standby has every acknowledged commit.
        if acknowledged != nil, doCommitsWait { return nil }
        let flushed = [health.report.flushed, confirmations.reached, view?.status?.optime].compactMap(\.self).max()
        let lag = (flushed ?? .zero).bytes(aheadOf: clusterPosition(of: best))
        if lag > settings.maximumLagOnFailover {
            return "the replication lag of the healthy standbys exceeds maximum_lag_on_failover"
        }
        // A site that has not set `primary_stall_timeout` has not agreed to lose commits for a stall.
        guard settings.stallTimeout == nil, syncAfterStall.isEmpty || !doCommitsWait, !stall.isOwnCheck,
            !isStandbyCluster,
            let doubt = doubtAboutCommits(lag: lag, in: stall)
        else { return nil }
        let remedy = "set primary_stall_timeout or run `matriarch failover`"
        // A crash recovery, a start and a restart have causes of their own, which accept the loss.
        return isRunningPrimary && !isBecomingPrimary
            ? "\(doubt). To accept a loss of commits, \(remedy)"
            : "\(doubt). If PostgreSQL does not come back, primary_start_timeout causes a failover that can lose commits. "
                + "To accept that loss sooner, \(remedy)"
    }

    private func doubtAboutCommits(lag: UInt64, in stall: Stall) -> String? {
        let isPositionOld = health.report.flushedAt < max(stall.since, now - Self.positionLasts)
        if server.mayAcknowledge || wasPrimary, isPositionOld {
            return "its flush position is unknown, and replication is asynchronous"
        }
        if now - health.report.advancedAt < Self.answerLasts + checkInterval {
            return "its sessions are still writing, and replication is asynchronous"
        }
        return lag > 0 ? "no healthy standby has all of its WAL" : nil
    }

    /// The newest timeline. After a crash, `pg_control` may not show one that this standby has streamed.
    private var newestTimeline: Timeline {
        let streamed = lineage.marker.flatMap { isStreamed($0) ? $0.timeline : nil }
        return [view?.currentTimeline, dataTimeline, streamed].compactMap(\.self).max() ?? Timeline(1)
    }

    /// The member that has created the newest timeline; nil if the store has no record of that.
    fileprivate var lastPrimary: String? { view?.promotions.records[newestTimeline]?.leader }

    /// Any other stopped member may lack commits, and a stopped server reports no position.
    fileprivate func isLastPrimary(_ peer: PeerStatus) -> Bool { (lastPrimary ?? peer.name) == peer.name }

    /// The stopped members that might win an election if this member's standby does not come up. One on an older timeline would
    /// discard all commits since.
    fileprivate var stoppedMembers: [PeerStatus] {
        guard isServerUp ? sample == nil : control?.isStandby == true, !server.mayAcknowledge,
            view?.promotions.restore?.isOpen != true
        else { return [] }
        return peers.all.filter { peer in
            [.stopped, .crashed].contains(peer.state) && (peer.timeline ?? Timeline(0)) >= newestTimeline
                && objections(to: peer).allSatisfy {
                    $0.isPreference || [.notStandby, .noPosition, .lacksCommits].contains($0)
                }
        }
    }

    fileprivate var membersThatCouldCopy: [PeerStatus] {
        peers.all.filter {
            $0.systemIdentifier == systemIdentifier && !objections(to: $0).contains(where: \.barsMember)
        }
    }

    /// The network may fail in one direction only, and a member may be down because it cannot rewind to this one.
    fileprivate func successorsOutOfReach(since: Instant) -> [PeerStatus] {
        guard let view, let term else { return [] }
        // A host that is lost is unreachable too, and only the expiry of its key tells the difference.
        let areAlive = view.requestedAt >= SynchronyRules.keysExpire(after: since, self)
        let others = view.members.filter { member in
            member.name != me && (areAlive || member.state == .running)
                && (peers.isUnreachable(member.name) || peers[member.name]?.silentTerm == term.fence)
        }
        // One of them leads, and it needs a standby of its own. One is enough, whatever `synchronous_node_count` is.
        guard others.count > (areAlive ? 1 : max(1, settings.synchronous.count)) else { return [] }
        return others.filter { !$0.tags.isNoFailover && syncInForce.admits($0.name) }.map(PeerStatus.init)
    }
}

extension Objection {
    /// Without the figure that changes with each answer.
    fileprivate var steadyText: String {
        if case .lag = self { "its lag exceeds maximum_lag_on_failover" } else { text }
    }
}
