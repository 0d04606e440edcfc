import ClusterModel

/// Keeps the promotion marker up to date, in memory and on disk. Only a promotion writes it separately, because it waits for the write.
extension HAMachine {
    mutating func mark(_ marker: PromotionMarker) {
        world.lineage.mark(marker, isUsed: true)
        emit(.persistMarker(newID(), marker))
    }

    /// On disk, timeline 0 stands for no marker.
    mutating func clearMarker() {
        guard var marker = world.lineage.marker else { return }
        world.lineage.mark(nil, isUsed: true)
        marker.timeline = Timeline(0)
        emit(.persistMarker(newID(), marker))
    }

    // MARK: - Our own promotion

    /// A marker whose promotion was never signalled says nothing about our data. It must not pass for a twin later.
    mutating func dropUnusedMarker(_ fence: Fence) {
        if world.lineage.isUnusedPromotion(in: fence) { clearMarker() }
    }

    /// A promotion that was signalled but did not happen has created no timeline.
    mutating func dropMarker(ifUnusedIn control: ControlData) {
        guard let marker = world.lineage.marker,
            max(control.timeline, control.minimumRecoveryTimeline) < marker.timeline
        else { return }
        // A marker that is being written replaces this one. It must not be cleared instead.
        if case .preparing(_, _, marker: .some, _) = world.promotion.phase { return }
        guard control.isStandby else { return }
        // After a crash, `pg_control` may not show a timeline that the standby has streamed. The store tells whose it is.
        if control.state == .inArchiveRecovery, !world.isStandbyCluster {
            if world.view == nil || world.forgottenTimeline != nil { return world.lineage.doubt() }
            if world.isStreamed(marker) { return }
        }
        clearMarker()
    }

    /// PostgreSQL may have given the new timeline another number than expected.
    mutating func correctMarker(_ term: Term, _ sample: PostgresSample) {
        guard world.server.timelineFile.history?.currentTimeline == sample.timeline, sample.timeline.number > 1,
            world.lineage.isPromotion(in: term.fence), let marker = world.lineage.marker,
            marker.timeline != sample.timeline
        else { return }
        mark(PromotionMarker(own: sample.timeline, fence: marker.fence))
    }

    // MARK: - Timelines that this agent has not created

    /// A standby that streams a timeline gets the marker of its promotion, like the member that created it. A second
    /// timeline with the same number is then told apart.
    mutating func noteLineage(ofStandby sample: PostgresSample) {
        let isStreaming = sample.receiver?.status == "streaming"
        guard isStreaming || sample.hasMissedSwitchpoint, world.promotion.phase == .none else { return }
        if let marker = world.lineage.marker, sample.timeline < marker.timeline, !world.server.isPromoteSignalled,
            world.election.candidacy?.attempt == nil
        {
            // It is on an earlier timeline for certain, so the marker is not about its data.
            clearMarker()
        }
        guard isStreaming, (world.lineage.marker?.timeline ?? Timeline(0)) < sample.timeline else { return }
        if world.isStandbyCluster {
            if world.streamsRemoteWAL(on: sample.timeline) { markRemote(sample.timeline) }
            return
        }
        guard let view = world.view, let leader = view.leader, leader.name != world.me,
            world.leaderTimeline == sample.timeline, let record = view.promotions.records[sample.timeline],
            record.fence <= leader.fence
        else { return }
        // In a later term, the leader may have replaced its announcement by the record of a promotion by hand.
        let isViewCurrent = world.peers[leader.name]?.newestFence ?? .none <= leader.fence
        guard record.isMade || record.leader == leader.name && isViewCurrent else { return }
        mark(PromotionMarker(timeline: sample.timeline, origin: record.origin))
    }

    /// The data was copied or rewound, so the marker is not about it any more.
    mutating func noteLineage(ofCopy control: ControlData, by job: Job) {
        var source: UpstreamTarget?
        switch job {
        case .rewind where world.unverifiedTimeline == max(control.timeline, control.minimumRecoveryTimeline):
            // A rewind changes nothing if its source has a timeline with our number by then.
            return giveUpRewinding(because: "the source has a different timeline with the same number as this member's")
        case .rewind(let target), .clone(let target?, _): source = target
        default: break
        }
        clearMarker()
        let timeline = world.timeline(of: control)
        if let source, world.remoteTarget != nil {
            // The store's record does not suffice: the source may still have the other timeline with this number.
            if source.remote != nil || world.hasFromRemote(timeline, source.name) { markRemote(timeline) }
        } else if world.isDisowned(timeline) {
            // This distinguishes it from a member that still has the other timeline with this number.
            mark(PromotionMarker(timeline: timeline, origin: .remote))
        }
    }

    /// A timeline that came through the remote cluster may be one that this cluster created when it had the primary.
    private mutating func markRemote(_ timeline: Timeline) {
        guard !world.lineage.isVerified(timeline), let view = world.view,
            view.promotions.records[timeline]?.origin ?? .remote == .remote
        else { return }
        mark(PromotionMarker(timeline: timeline, origin: .remote))
    }

    /// A standby has become a primary, and not by this agent. Another member may create a timeline with the same number:
    /// the marker tells them apart.
    mutating func notePromotionByHand(to timeline: Timeline) {
        guard !world.server.isPromoteSignalled, world.promotion.phase == .none,
            (world.lineage.marker?.timeline ?? Timeline(1)) < timeline
        else { return }
        mark(PromotionMarker(timeline: timeline, origin: .byHand))
        record(
            "postgres.promotedByHand", .warning, "another program has promoted PostgreSQL",
            [Fact("timeline", timeline)])
    }

    /// What follows for the marker from the store, and from the leader.
    mutating func keepLineage() {
        guard world.lineage.marker != nil || world.lineage.isUnexplained, let view = world.view else { return }
        explainPromotion(view)
        if world.forgottenTimeline == nil, let marker = world.lineage.takeDoubted(), !world.isStreamed(marker),
            world.dataTimeline ?? Timeline(0) < marker.timeline
        {
            clearMarker()
        }
        if let term = world.term, world.isRunningPrimary { world.lineage.noteLeading(in: term.fence) }
        if let marker = world.lineage.revised(by: view.promotions, me: world.me) { mark(marker) }
        // A promotion of this agent's fails with its write. One by hand has happened.
        if let marker = world.lineage.marker, marker.origin == .byHand, let failedAt = world.lineage.writeFailedAt,
            world.promotion.phase == .none, !world.stateDisk.hasFailed, world.now >= failedAt + world.settings.loopWait
        {
            mark(marker)
        }
        guard world.isOnStrayTimeline, let timeline = world.dataTimeline else { return }
        // The leader has this timeline too, and no record of it: Patroni writes none.
        if !world.mayBeTwin, world.sample?.receiver?.status == "streaming", world.leaderTimeline == timeline,
            view.promotions.records[timeline] == nil
        {
            return clearMarker()
        }
        // The leader may have gone on with other standbys, and this member's higher timeline would pass for newer data.
        if !world.rejoin.isIncomplete, world.term == nil, world.syncInForce.quorum > 0,
            world.isLedByOther || !world.isRunningPrimary
        {
            noteIncomplete(true)
        }
    }

    /// The server was a standby, and may be none when it is first sampled or has ended. Only the store tells whether that
    /// promotion was an agent's, because a marker may be lost with `state_dir`.
    private mutating func explainPromotion(_ view: ClusterView) {
        guard world.lineage.isUnexplained, world.sample != nil || !world.isServerUp else { return }
        world.lineage.explained()
        guard world.isRunningPrimary || world.control?.isPrimary == true, let timeline = world.dataTimeline,
            view.promotions.records[timeline]?.leader != world.me
        else { return }
        notePromotionByHand(to: timeline)
    }
}

extension Lineage {
    /// The data directory shows a promotion by hand only until it is a standby's again, so the marker goes to disk first.
    static func saving(_ world: World) -> Verdict? {
        guard world.lineage.isUnsaved, world.lineage.marker?.origin == .byHand, world.control?.isPrimary == true else {
            return nil
        }
        return .wait(
            "rejoin.wait",
            "not starting PostgreSQL until its manual promotion is recorded in state_dir, which must be writable")
    }
}

extension World {
    /// Whether the marker is that of another member's promotion. Then this member got it by streaming that timeline.
    func isStreamed(_ marker: PromotionMarker) -> Bool {
        // The record of our own promotion has another name if this member was renamed since.
        guard !marker.isOwn, let record = view?.promotions.records[marker.timeline] else { return false }
        return record.origin == marker.origin && record.leader != me
    }

    /// The timeline of another member's promotion that this member has streamed, while the store has lost the cluster.
    fileprivate var forgottenTimeline: Timeline? {
        guard view?.initialize == .absent, let marker = lineage.marker, !marker.isOwn, case .term? = marker.origin
        else {
            return nil
        }
        return marker.timeline
    }

    /// The timeline that the other members are told. After a crash, neither `pg_control` nor the server may show the last one
    /// that a standby has streamed. If the store has lost the cluster, nothing else tells a former primary of its successor.
    var reportedTimeline: Timeline? { dataTimeline.map { max($0, forgottenTimeline ?? $0) } }

    /// Whether the stream of this standby comes from the remote cluster, directly or through a leader that streams it.
    /// Another member in between may have another timeline than the leader.
    fileprivate func streamsRemoteWAL(on timeline: Timeline) -> Bool {
        if followsRemote { return true }
        guard case .some(.some(let upstream)) = server.receiving.upstream else { return false }
        return timelineFromRemote(at: upstream.name) == timeline
    }

    /// The timeline that this member of a standby cluster has seen to come from the remote cluster.
    var remoteTimeline: Timeline? {
        lineage.marker.flatMap { isStandbyCluster && $0.origin == .remote ? $0.timeline : nil }
    }

    /// Whether the store records that the remote cluster's timeline with this number replaces one that a member has created.
    func isDisowned(_ timeline: Timeline) -> Bool { view?.promotions.records[timeline]?.origin == .remote }

    /// Whether a member reports that it has this timeline from the remote cluster. A later timeline than it has reported may
    /// come from a promotion by hand since then.
    func hasFromRemote(_ timeline: Timeline, _ name: String) -> Bool {
        [peers[name]?.remoteTimeline, timelineFromRemote(at: name)].contains { $0 ?? Timeline(0) >= timeline }
    }

    /// Whether a copy of this standby would be copied again, because its timeline may be the disowned one. The first answer
    /// of a member arrives while it is copied.
    func mayHaveDisownedTimeline(_ member: Member) -> Bool {
        let timeline = peers.isUnreachable(member.name) ? member.timeline : peers[member.name]?.timeline
        guard remoteTarget != nil, let timeline else { return false }
        return isDisowned(timeline) && !hasFromRemote(timeline, member.name)
    }

    /// The timeline of a member, if it leads this standby cluster and has that timeline from the remote one.
    fileprivate func timelineFromRemote(at name: String) -> Timeline? {
        guard let leader = view?.leader, name == leader.name, let peer = peers[name], peer.role == .standbyLeader,
            peer.remoteTimeline == peer.timeline || peer.isStreaming && isAfterPause(peer)
        else { return nil }
        return peer.timeline
    }

    /// A leader that was named in a pause keeps the upstream that it had, and reports that stream for a moment longer.
    private func isAfterPause(_ report: PeerStatus) -> Bool {
        !report.isPaused && report.askedAt >= memory.resumedAt + HAMachine.streamPatience
    }

    /// Whether only a newer report of the leader can verify our timeline. The leader of an idle cluster sends none by itself.
    var needsReportAfterPause: Bool {
        guard !isPaused, unverifiedTimeline != nil, let leader = view?.leader, let report = peers[leader.name] else {
            return false
        }
        return !isAfterPause(report)
    }
}
