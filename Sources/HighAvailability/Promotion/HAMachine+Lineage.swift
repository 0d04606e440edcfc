import ClusterModel

/// The marker of a timeline that this agent has not created.
extension HAMachine {
    /// A standby that streams a timeline gets the marker of its promotion, like the member that created it. A second
    /// timeline with the same number is then told apart.
    mutating func noteLineage(_ sample: PostgresSample) {
        guard sample.receiver?.status == "streaming", let view = world.view, let leader = view.leader,
            leader.name != world.me, world.leaderTimeline == sample.timeline, !world.isStandbyCluster,
            let record = view.promotions.records[sample.timeline], record.fence <= leader.fence,
            record.isMade || record.leader == leader.name,
            (world.promotion.marker?.timeline ?? Timeline(0)) < sample.timeline, world.promotion.phase == .none
        else { return }
        mark(PromotionMarker(timeline: sample.timeline, fence: record.fence))
    }

    /// A standby has become a primary, and not by this agent. Another member may create a timeline with the same number:
    /// the marker tells them apart.
    mutating func notePromotionByHand(to timeline: Timeline) {
        guard !world.server.isPromoteSignalled, world.promotion.phase == .none,
            (world.promotion.marker?.timeline ?? Timeline(1)) < timeline
        else { return }
        mark(PromotionMarker(timeline: timeline, fence: .none))
        record(
            "postgres.promotedByHand", .warning, "another program has promoted PostgreSQL",
            [Fact("timeline", timeline)])
    }

    mutating func keepLineage() {
        explainPromotion()
        numberPromotion()
        // The leader has this timeline too, and no record of it: Patroni writes none.
        if world.isOnStrayTimeline, !world.mayBeTwin, world.sample?.receiver?.status == "streaming",
            let timeline = world.dataTimeline, world.leaderTimeline == timeline,
            world.view?.promotions.records[timeline] == nil
        {
            clearMarker()
        }
        // The leader may have gone on with other standbys, and this member's higher timeline would pass for newer data.
        if world.isOnStrayTimeline, !world.rejoin.isIncomplete, world.term == nil, world.syncInForce.quorum > 0,
            world.isLedByOther || !world.isRunningPrimary
        {
            noteIncomplete(true)
        }
    }

    /// This member has led on the timeline that it got by hand, and has given that promotion a number.
    private mutating func numberPromotion() {
        guard let marker = world.promotion.marker, marker.fence == .none,
            let record = world.view?.promotions.records[marker.timeline], record.leader == world.me, record.isMade,
            record.fence != .none
        else { return }
        mark(PromotionMarker(timeline: marker.timeline, fence: record.fence))
    }

    private mutating func mark(_ marker: PromotionMarker) {
        world.promotion.mark(marker, isUsed: true)
        emit(.persistMarker(newID(), marker))
    }

    /// The server was a standby, and was none when the agent started. Only the store tells whether that
    /// promotion was an agent's, because a marker may be lost with `state_dir`.
    private mutating func explainPromotion() {
        guard world.promotion.isUnexplained, let view = world.view, world.sample != nil || !world.isServerUp else {
            return
        }
        world.promotion.note(isUnexplained: false)
        guard world.isRunningPrimary || world.control?.isPrimary == true, let timeline = world.dataTimeline,
            view.promotions.records[timeline]?.leader != world.me
        else { return }
        notePromotionByHand(to: timeline)
    }
}

extension World {
    /// Whether our timeline was created by hand, and the cluster has not gone on with it.
    fileprivate var isOnStrayTimeline: Bool {
        guard let marker = promotion.marker, marker.fence == .none, let view, !isStandbyCluster else { return false }
        return dataTimeline == marker.timeline && view.promotions.records[marker.timeline]?.fence != marker.fence
    }

    /// Whether our timeline was created by hand, and the leader may be creating one with the same number. The leader
    /// cannot leave that number out, because the store has no record of it.
    var mayBeTwin: Bool {
        guard isOnStrayTimeline, let marker = promotion.marker, view?.promotions.records[marker.timeline] == nil,
            now - memory.leaderSince < FollowRules.historyPatience
        else { return false }
        return leaderTimeline ?? marker.timeline == marker.timeline
    }
}
