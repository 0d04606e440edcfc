import ClusterModel

/// A standby takes only the cluster's history from the archive.
///
/// The archive can also have the timeline of a promoted test copy, and the WAL that a former primary wrote after its successor's
/// switchpoint. PostgreSQL follows the highest timeline that it finds, and falls back to the old timeline's segment while the new
/// one's is not archived. Nothing is hidden that may be the only copy of the cluster's WAL.
extension World {
    /// How long a standby waits for the first segment of the leader's timeline before it may take the former primary's.
    private static let segmentPatience: Duration = .seconds(20)

    fileprivate var wantedHiddenWAL: HiddenWAL {
        // pg_rewind needs the abandoned WAL, and these jobs' recoveries have their own targets.
        if job?.job.isDataCopy == true { return HiddenWAL() }
        var hidden = HiddenWAL(stray: strayTimeline)
        guard isFiltered, let view, view.status?.optime != nil else { return hidden }
        // Without the store, only a leader that responds tells that the cluster has not gone on to a later timeline.
        let isConfirmed = runningLeader.flatMap { peers[$0.name] }?.role == .primary
        guard store.trouble == nil || isConfirmed else { return hidden }
        guard let leader = runningLeader, let theirs = leaderTimeline else {
            hidden.last = max(view.highestTimeline, dataTimeline ?? Timeline(1))
            hidden.ends = endDuringPromotion
            return hidden
        }
        hidden.last = theirs
        if waitsInVain { return hidden }
        guard let history = leadersHistory else {
            hidden.ends = leader.isMatriarch ? endDuringPromotion : [:]
            return hidden
        }
        // The archive has long had the first segments of older timelines.
        for row in history.rows.suffix(8) { hidden.ends[row.timeline] = row.switchLSN }
        return hidden
    }

    /// Whether more is hidden than a stray timeline that was found. PostgreSQL must see the archive's timelines when it chooses the
    /// number of a new one, and in a pause the operator may promote it.
    private var isFiltered: Bool {
        switch promotion.phase {
        case .preparing, .promoting: return false
        case .none, .hook: break
        }
        let isRestoring = view?.promotions.restore?.isOpen == true || missedRestore != nil || revokedRestore != nil
        return !isRestoring && !isPaused && !isStandbyCluster && !settings.tags.isNoStream
    }

    /// The other member that leads, if its agent responds and its server runs. A server that was just promoted counts as starting.
    var runningLeader: Member? {
        guard isLedByOther, let leader = view?.leaderMember, !peers.isUnreachable(leader.name) else { return nil }
        return [.running, .starting, .unknown].contains(peers[leader.name]?.state ?? leader.state) ? leader : nil
    }

    /// The history of the leader's timeline, from its server or else from the store.
    var leadersHistory: TimelineHistory? {
        leaderServer?.history ?? view?.history.flatMap { $0.currentTimeline == leaderTimeline ? $0 : nil }
    }

    /// Until the new leader's switchpoint is known: a position that does not lie behind it. The leader has the WAL from there on.
    private var endDuringPromotion: [Timeline: LSN] {
        guard let leader = runningLeader, let own = dataTimeline, leaderTimeline.map({ $0 > own }) ?? true else {
            return [:]
        }
        let theirs = leader.timeline == own ? leader.position : nil
        return (theirs ?? sample?.replayLSN).map { [own: $0] } ?? [:]
    }

    /// Whether this standby has long been waiting for WAL that its upstream cannot send. One that is delayed, paused or blocked by a
    /// query stands still too, but waits for none.
    private var waitsInVain: Bool {
        guard case .some(let upstream?) = server.receiving.upstream,
            case .facts(let theirs)? = server.receiving.check.answer(of: upstream), theirs.hasWAL == false,
            server.receiving.check.asked?.position == sample?.replayLSN
        else { return false }
        return server.receiving.idleAt >= server.receiving.standsSince + Self.segmentPatience
    }
}

extension HAMachine {
    mutating func keepHiddenWAL() {
        // A primary restores nothing. An agent that has just started leaves its predecessor's list while it reads the store.
        guard !world.isRunningPrimary, world.hiddenWAL != nil || world.view != nil || world.job != nil else { return }
        if case .down(.empty) = world.server.phase, world.job == nil { return }
        let wanted = world.wantedHiddenWAL
        guard wanted != world.hiddenWAL else { return }
        world.hiddenWAL = wanted
        emit(.hideWAL(wanted))
    }
}
