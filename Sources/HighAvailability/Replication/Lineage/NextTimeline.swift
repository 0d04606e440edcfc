import ClusterModel

/// The number of the next timeline. No two promotions may choose the same one.
extension PromotionRules {
    /// How many timelines to skip after a store has lost its records: they may exist.
    private static let lostTimelines: UInt32 = 8

    /// The timeline that a promotion in this era creates.
    static func nextTimeline(_ world: World, _ view: ClusterView, after timeline: Timeline, era: UInt32) -> Timeline {
        // If the store has lost its records, members may be on timelines that it does not know.
        let heard = world.peers.all.compactMap(world.timeline(of:)).max() ?? timeline
        let next = view.promotions.next(
            after: max(timeline, view.currentTimeline ?? timeline, heard, world.strayTimeline ?? timeline))
        let isKnown = view.promotions.records.values.contains { $0.isMade && $0.fence.era == era }
        guard world.rollback.triedEra > 0, era == world.rollback.triedEra, !isKnown else { return next }
        // The records are new with this term. Timelines that no member remembers may exist, so their numbers are skipped.
        return next.advanced(by: lostTimelines)
    }
}
