import ClusterModel

/// `/history`: when which member began to lead, and on which timeline. It comes from the primary's own file.
extension LeaderRecord {
    static func history(_ world: World, _ now: Leading) -> Plan {
        // The history of a standby cluster is the remote cluster's.
        if world.unverifiedTimeline != nil, !now.sample.isInRecovery || !world.followsRemote { return .upToDate }
        let timeline = now.sample.timeline
        var promotions = now.view.promotions
        // After the store was emptied, the cluster may go on from before timelines that an earlier leader created.
        // Their numbers stay taken, but they are not the cluster's.
        for (number, record) in promotions.records
        where number > timeline && record.isMade && record.fence < now.term.fence {
            promotions.records[number]?.isMade = false
        }
        let areFalse = world.memory.falseNumbers.areInStore
        if timeline.number <= 1 {
            if now.view.history != nil, promotions == now.view.promotions, !areFalse { return .upToDate }
            return write(TimelineHistory(), promotions, world, now)
        }
        guard let own = world.server.timelineFile.history, own.currentTimeline == timeline else { return .upToDate }
        if now.sample.isInRecovery {
            // The remote cluster has made it. The other members compare themselves with it as with our own.
            let limit = world.settings.maxTimelinesHistory
            let rows = limit > 0 ? Array(own.rows.suffix(limit)) : own.rows
            let known = now.view.history?.rows ?? []
            let isSame = known.elementsEqual(rows) { $0.timeline == $1.timeline && $0.switchLSN == $1.switchLSN }
            return isSame ? .upToDate : write(TimelineHistory(rows: rows), promotions, world, now)
        }
        let rows = rows(of: own, world, now)
        // What the promotion was expected to be called may not be what it is called. If the store has lost the record,
        // it gets the number of that very promotion: with another one, all members that streamed the timeline would
        // look like twins.
        let origin = world.lineage.origin(of: timeline)
        promotions = world.lineage.takingBack(promotions, leader: world.me, in: now.term.fence)
        var maker = promotions.records[timeline] ?? .init(leader: world.me, fence: origin?.fence ?? now.term.fence)
        // A promotion by hand has no number, and another member may have one like it. It gets the number of a term.
        // In a pause, it may even follow another member's completed promotion. That member's data is then the twin.
        if origin == .byHand, !maker.isMade || maker.leader != world.me {
            maker = .init(leader: world.me, fence: world.lineage.numberByHand(in: now.term.fence))
        }
        promotions.records[timeline] = .init(leader: maker.leader, fence: maker.fence, isMade: true)
        if let restore = promotions.restoreInForce { promotions.restores[restore.timeline]?.state = .done }
        if rows == now.view.history?.rows ?? [], promotions == now.view.promotions, !areFalse { return .upToDate }
        return write(TimelineHistory(rows: rows), promotions, world, now)
    }

    /// The rows of our own history file, with what the store knows about them.
    private static func rows(of own: TimelineHistory, _ world: World, _ now: Leading) -> [TimelineHistory.Row] {
        let stored = now.view.history?.rows ?? []
        func isSame(_ one: TimelineHistory.Row, _ other: TimelineHistory.Row) -> Bool {
            one.timeline == other.timeline && one.switchLSN == other.switchLSN
        }
        // This runs for every event, and an old cluster has thousands of rows.
        let isStored = stored.elementsEqual(own.rows, by: isSame)
        var rows = isStored ? stored : own.rows.map { row in stored.first { isSame($0, row) } ?? row }
        if let last = rows.indices.last {
            // The same number at the same position may stand for another promotion.
            let isOurs =
                world.lineage.marker.map { marker in
                    let record = now.view.promotions.records[marker.timeline]
                    return marker.timeline == now.sample.timeline && record?.leader == world.me
                        && record?.origin == marker.origin
                } ?? false
            if rows[last].newLeader == nil || isOurs && rows[last].newLeader != world.me {
                rows[last].timestamp = world.wall.iso8601()
                rows[last].newLeader = world.me
            }
        }
        let limit = world.settings.maxTimelinesHistory
        return limit > 0 ? Array(rows.suffix(limit)) : rows
    }

    private static func write(
        _ history: TimelineHistory, _ promotions: PromotionRecords, _ world: World, _ now: Leading
    ) -> Plan {
        var writes: [ClusterWrite] = [.putHistory(history)]
        if promotions != now.view.promotions || world.memory.falseNumbers.areInStore {
            writes.append(.putPromotions(promotions))
        }
        var leader = world.leaderIsOurs(now.term.fence)
        // Other members write the record of an open restore.
        if promotions.restore?.isOpen == true { leader.append(.promotionsVersion(now.view.promotionsVersion)) }
        return .write(
            ClusterChange(if: leader + [.historyVersion(now.view.historyVersion)], writes), because: nil)
    }
}
