import ClusterModel

extension ElectionRules {
    /// `primary_race_backoff`: while WAL arrives, the last leader's PostgreSQL is alive, and its agent may be back soon.
    static func stillReceiving(_ world: World, _ vacancy: Vacancy, _ sample: PostgresSample) -> Verdict? {
        let limit = world.settings.primaryRaceBackoff
        let waited = world.now - vacancy.since
        // Members look at an idle server once each `loop_wait`.
        guard waited < limit, world.view?.failover == nil,
            world.server.receiving.isAdvancing(within: world.settings.loopWait, at: world.now)
        else { return nil }
        return .wait(
            "race.backoff",
            "My (\(world.me)) wal position moved since last heart beat loop: not taking part in the election yet (primary_race_backoff)",
            [
                Fact("position", sample.position), Fact("waited_ms", milliseconds: waited),
                Fact("limit_ms", milliseconds: limit),
            ], until: vacancy.since + limit
        ).askingAgain(world)
    }
}
