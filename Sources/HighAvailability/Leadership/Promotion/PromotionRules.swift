import ClusterModel

/// What makes this member's standby the primary. Nothing else does.
///
/// The steps: `pre_promote` runs; then the marker is written to disk, the intent to the store, and the guard enforces
/// the lease; then the guard gives the promote signal, if enough of the lease is left.
enum PromotionRules {
    static func promote(_ world: World, _ term: Term, _ sample: PostgresSample) -> Verdict? {
        if case .promoting = world.promotion.phase { return waiting(world, term) }
        return steps(world, term, sample.timeline)
    }

    /// The job has reported that writes are possible, and the next sample shows it. Or an earlier agent has given the signal.
    static func waiting(_ world: World, _ term: Term) -> Verdict {
        // The job may have taken long.
        let since = max(
            world.promotion.since, world.server.replayedAt, world.server.samples.silentSince ?? .distantPast)
        let limit = since + max(Standstill.limit(world), .seconds(60))
        if world.now >= limit {
            return Verdict(
                "promote.stuck", .warning, "PostgreSQL was promoted, but is still in recovery",
                [Fact("fence", term.fence)],
                .failPromotion("PostgreSQL is still in recovery"))
        }
        return .wait(
            "promote.waiting", "waiting until PostgreSQL has left recovery", [Fact("fence", term.fence)], until: limit)
    }

    static func repetition(because what: String, _ facts: [Fact]) -> Verdict {
        Verdict(
            "promote.repeat", .warning,
            "\(what), and no other member can take over: restarting PostgreSQL to promote it again", facts,
            .repeatPromotion)
    }

    /// PostgreSQL takes the timeline that it has chosen as the parent of the new one, even if it has missed the switchpoint. Rewinds
    /// and recoveries would then trust a false history. A start keeps such a standby on its own timeline, so one is enough.
    private static func ownTimeline(_ world: World, _ term: Term, _ facts: [Fact]) -> Verdict? {
        guard let sample = world.sample, !sample.hasFixedTimeline, world.server.servesSince ?? world.now <= term.since,
            world.missedRestore == nil, world.revokedRestore == nil
        else { return nil }
        // The miss shows only in a sample that has caught the receiver on the later timeline.
        let isBeyondEnd = world.end(of: sample.timeline).map { sample.replayLSN ?? .zero > $0 } == true
        guard sample.hasMissedSwitchpoint || sample.hasRestoreCommand && isBeyondEnd else { return nil }
        return Verdict(
            "promote.ownTimeline", .action,
            "restarting PostgreSQL before the promotion, because it has replayed beyond the end of timeline \(sample.timeline)",
            facts, .startJob(.restart(.standby(nil))))
    }

    /// The next step of the promotion.
    static func steps(_ world: World, _ term: Term, _ timeline: Timeline) -> Verdict? {
        if world.isStandbyCluster {
            return .wait("promote.standbyCluster", "not promoting: standby_cluster is set", [Fact("fence", term.fence)])
        }
        if let verdict = PartnerRules.beforeWrites(world) { return verdict }
        if let obstacle = world.strictObstacle {
            return Verdict(
                "promote.obstacle", .warning, "releasing the leader key instead of promoting: \(obstacle.text)",
                [Fact("fence", term.fence)], .release)
        }
        let facts = [
            Fact("fence", term.fence), Fact("timeline", timeline), Fact("position", world.position),
            Fact("lease_left_ms", milliseconds: term.deadlines.end - world.now),
            Fact("needed_ms", milliseconds: neededLease(world, term)),
        ]
        if let verdict = JobRules.backoff(world, facts) { return verdict }
        // The archive may have WAL or a history file that this member lacks. The limit leaves time for two more attempts.
        let limit = term.since + .seconds(12)
        if world.bypass.isInFiles == nil, !world.bypass.isOn, world.now < limit {
            return .wait("job.backoff", "waiting until restore_command is set again", facts, until: limit)
        }
        switch world.promotion.phase {
        case .none:
            if let verdict = RestartRules.raised(world) ?? ownTimeline(world, term, facts) { return verdict }
            if let verdict = standbyNames(world, facts) { return verdict }
            if world.settings.hasPrePromote, world.promotion.agreedTerm != term.fence {
                return Verdict("promote.hook", .action, "running pre_promote", facts, .runPrePromote(term.fence))
            }
            return prepare(world, term, timeline, facts)
        case .hook(let fence):
            if fence == term.fence, world.job == nil { return prepare(world, term, timeline, facts) }
            return .wait("promote.hook", "running pre_promote", facts)
        case .preparing(let fence, let next, nil, nil) where fence == term.fence:
            // The marker is gone if PostgreSQL has ended in the meantime.
            let isPrepared =
                world.lineage.marker == PromotionMarker(own: next, fence: world.lineage.name(in: fence))
            return isPrepared ? signal(world, term, facts) : prepare(world, term, timeline, facts)
        case .preparing(let fence, _, _, _) where fence == term.fence:
            return .wait("promote.preparing", "recording the promotion before it starts", facts)
        case .preparing, .promoting:
            return prepare(world, term, timeline, facts)
        }
    }

    /// The first commits of the new primary must wait for the right standbys. Nil once they would.
    private static func standbyNames(_ world: World, _ facts: [Fact]) -> Verdict? {
        guard let sample = world.sample else { return nil }
        if sample.takenAt < world.synchrony.appliedAt {
            return .wait("promote.names", "checking synchronous_standby_names before the promotion", facts)
        }
        // Without strict mode the old value loses no commit, because `sync` will name this member alone.
        let isWorthTrying = world.settings.synchronous.isStrict || world.synchrony.failures == 0
        guard world.needsStandbyNames(sample), isWorthTrying else { return nil }
        if world.synchrony.failures > 5 {
            return Verdict(
                "promote.namesRefused", .warning,
                "PostgreSQL has not applied synchronous_standby_names: releasing the leader key", facts,
                .failPromotion("PostgreSQL has not applied its settings: check its log for errors"))
        }
        if world.now < world.synchrony.nextAt {
            return .wait(
                "job.backoff", "waiting before synchronous_standby_names is changed again", facts,
                until: world.synchrony.nextAt)
        }
        return Verdict(
            "promote.names", .action, "changing synchronous_standby_names before the promotion", facts,
            .startJob(.nameStandbys(.standby(nil))))
    }

    /// The promotion is recorded on disk and in the store. It begins once the guard enforces a lease that is long enough.
    private static func signal(_ world: World, _ term: Term, _ facts: [Fact]) -> Verdict {
        guard world.guardian.armedTerm == term.fence else {
            let limit = world.promotion.since + max(term.deadlines.granted, .seconds(5))
            if world.now >= limit {
                return Verdict(
                    "promote.notArmed", .warning, "the guard does not accept the lease", facts,
                    .failPromotion("the guard does not enforce the lease"))
            }
            return .wait("promote.arming", "waiting until the guard enforces the lease", facts, until: limit)
        }
        return shortLease(world, term, facts)
            ?? Verdict("promote.begin", .action, "promoting PostgreSQL", facts, .promote(term.fence))
    }

    private static func neededLease(_ world: World, _ term: Term) -> Duration {
        term.deadlines.neededForPromotion(renewalInterval: world.store.facts?.renewalInterval ?? .zero)
    }

    private static func shortLease(_ world: World, _ term: Term, _ facts: [Fact]) -> Verdict? {
        guard term.deadlines.end - world.now <= neededLease(world, term) else { return nil }
        return .wait("promote.leaseTooShort", "waiting for a lease renewal before promoting", facts)
    }

    /// Chooses the new timeline, which is then recorded.
    private static func prepare(_ world: World, _ term: Term, _ timeline: Timeline, _ facts: [Fact]) -> Verdict {
        if let grant = world.liveGrant {
            return .wait(
                "failsafe.granted",
                "delaying the promotion: this member has agreed that \(grant.holder) stays the leader in failsafe mode for now",
                facts, until: grant.until)
        }
        if let verdict = shortLease(world, term, facts) { return verdict }
        // The records tell which numbers are taken. They must come from a view of our own term.
        guard world.isViewFresh, let view = world.view, world.isLeaderKeyOurs else {
            return .wait("store.stale", "waiting for a fresh view of the store", facts)
        }
        let next = nextTimeline(world, view, after: timeline, era: term.fence.era)
        let facts = facts + [Fact("new_timeline", next)]
        return Verdict(
            "promote.prepare", .action, "preparing the promotion", facts,
            .beginPromotion(term.fence, next))
    }
}
