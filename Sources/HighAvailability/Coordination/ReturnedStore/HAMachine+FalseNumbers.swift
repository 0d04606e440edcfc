import ClusterModel

/// Terms and timelines that cannot exist, although the store or another member names them. The machine warns once and
/// ignores them.
extension HAMachine {
    private mutating func disbelieve(_ source: String, _ text: String, _ facts: [Fact]) {
        guard world.memory.falseNumbers.isNews(source, at: world.now) else { return }
        record("number.notBelieved", .warning, text, [Fact("source", source)] + facts)
    }

    /// Removes the timelines that cannot exist from the view, whenever the view or our own timeline is new.
    ///
    /// A member without data has nothing to compare them with, and decides nothing by them.
    mutating func dropFalseTimelines() {
        let known = world.memory.falseNumbers
        guard let own = world.dataTimeline, own.number > 0, own != known.judgedBy, let view = world.view else { return }
        // What looked impossible from our old timeline may be possible from the new one.
        if known.judgedBy != nil, known.areInStore { world.store.reads.want() }
        let rows = view.history?.rows.filter { !$0.timeline.isPossible(after: own) } ?? []
        let records = view.promotions.records.keys.filter { !$0.isPossible(after: own) }
        let areThere = !rows.isEmpty || !records.isEmpty
        world.memory.falseNumbers.judged(by: own, areInStore: areThere)
        guard areThere else { return }
        world.store.dropTimelines(impossibleAfter: own)
        for (key, highest) in [("history", rows.map(\.timeline).max()), ("promotions", records.max())] {
            guard let highest else { continue }
            disbelieve(
                "key \(key)",
                "ignoring timeline \(highest) in the key '\(key)', because this member's data is on timeline \(own); the leader "
                    + "removes it. If that timeline does exist, reinitialize this member",
                [Fact("timeline", own), Fact("named", highest)])
        }
    }

    /// Judges the timeline and the newest term that a member reports.
    mutating func judgeNumbers(of peer: PeerStatus) {
        if let theirs = peer.timeline, let own = world.dataTimeline, world.timeline(of: peer) == nil {
            disbelieve(
                "timeline of \(peer.name)",
                "ignoring timeline \(theirs), which \(peer.name) reports, because this member's data is on timeline \(own)",
                [Fact("timeline", own), Fact("named", theirs)])
        }
        guard let fence = peer.newestFence else { return }
        // The store's era, not the newest one that we have heard of: otherwise each false term would admit a higher
        // one.
        let era = world.view?.revision.era ?? world.memory.newestFence.era
        guard fence.isPossible(inStoreOfEra: era) else {
            return disbelieve(
                "newest term of \(peer.name)",
                "ignoring term \(fence), which \(peer.name) reports, because the store is in era \(era)",
                [Fact("named", fence), Fact("era", number: era)])
        }
        world.memory.heard(of: fence)
    }
}
