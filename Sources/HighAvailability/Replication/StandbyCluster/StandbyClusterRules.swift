import ClusterModel

/// This member leads a standby cluster: its PostgreSQL follows the remote cluster, and the other members follow it.
///
/// The section `standby_cluster` of the dynamic configuration makes a cluster one. Without the section the leader is
/// promoted like any other (`PromotionRules`), and a primary that gets the section is stopped and becomes a standby.
enum StandbyClusterRules {
    static func lead(_ world: World, _ term: Term) -> Verdict? {
        guard world.isStandbyCluster, world.isServerUp, let sample = world.sample else { return nil }
        if !sample.isInRecovery { return demote(world, term) }
        // The promote signal was given before the section was there. The primary is demoted afterwards.
        if world.server.isPromoteSignalled { return nil }
        if world.rejoin.stopsForClone, let why = world.rejoin.needsClone {
            return Verdict(
                "reinitialize.stop", .action, "stopping PostgreSQL to reinitialize this member", [Fact("why", why)],
                .startJob(.stop(.fast)))
        }
        if let twin = world.rejoin.twin {
            return Verdict(
                "standbyLeader.diverged", .warning,
                "stopping PostgreSQL to copy the remote cluster's data: \(whyCopied(twin, world))",
                [Fact("fence", term.fence)], .startJob(.stop(.fast)))
        }
        return (world.view?.failover.flatMap { SwitchoverRules.request(world, $0) }).otherwise(
            follow(world, term, sample))
    }

    /// Only the marker proves that the data is on this cluster's timeline with that number.
    private static func whyCopied(_ twin: Timeline, _ world: World) -> String {
        world.lineage.isMadeHere(twin)
            ? "both clusters created a timeline \(twin)"
            : "a promotion in this cluster may have created this member's timeline \(twin)"
    }

    /// The leader key of a standby cluster allows no writes, and the guard cannot know that. Unlike a primary that is to
    /// follow another site, this one has no reason to wait for the remote cluster, or for the store.
    static func promotedByHand(_ world: World) -> Verdict? {
        guard world.isPromotedInStandbyCluster, !world.isPaused, let timeline = world.dataTimeline else { return nil }
        return Verdict(
            "fence.byHand", .warning, "stopping the primary that another program has promoted: standby_cluster is set",
            [Fact("timeline", timeline)], .stopPromoted(timeline)
        ).until(world.earliest(world.upkeep.nextAt))
    }

    // MARK: - The cluster becomes a standby cluster

    /// The checks are those of a ``SiteChange``.
    private static func demote(_ world: World, _ term: Term) -> Verdict? {
        guard let remote = world.remoteTarget?.remote, !world.isMakingCluster else { return nil }
        var facts = [Fact("fence", term.fence), Fact("remote", remote.text)]
        guard let relation = world.approvedDemotion(to: remote) else {
            return .wait(
                "demote.asking", "standby_cluster is set: checking the remote cluster before this primary is stopped",
                facts)
        }
        if relation != .fits { facts.append(Fact("diverged", .string(relation.text))) }
        return JobRules.backoff(world)
            ?? Verdict(
                "demote.begin", .action, "standby_cluster is set: stopping this primary, to follow \(remote.text)",
                facts, .demote(relation))
    }

    // MARK: - The running standby

    private static func follow(_ world: World, _ term: Term, _ sample: PostgresSample) -> Verdict? {
        guard let wanted = world.remoteTarget, let remote = wanted.remote else { return notInEffect(world, term) }
        let facts = [
            Fact("fence", term.fence), Fact("remote", remote.text), Fact("timeline", sample.timeline),
            Fact("position", sample.position),
        ]
        let isFollowing = FollowRules.isSame(world.server.receiving.upstream, wanted)
        let isStreaming = isFollowing && sample.receiver?.status == "streaming"
        let relation = isStreaming ? nil : relation(world, wanted)
        switch relation {
        case .diverged(let why)?:
            return ForkRules.stop(world, facts)
                ?? Verdict(
                    "standbyLeader.diverged", .warning, "stopping PostgreSQL to rejoin the remote cluster: \(why)",
                    facts,
                    .stopDiverged(term.fence))
        case .twin(let why)?:
            return Verdict(
                "standbyLeader.diverged", .warning, "stopping PostgreSQL to copy the remote cluster's data: \(why)",
                facts,
                .stopTwin(sample.timeline))
        case .fits?, nil: if let verdict = ForkRules.stop(world, facts) { return verdict }
        }
        if !isFollowing,
            relation == nil && world.lineage.isMadeHere(sample.timeline) && !remote.servers.isEmpty
                || !world.mayFollow(wanted)
        {
            var why = ""
            if let trouble = world.server.receiving.check.answer(of: wanted)?.trouble { why = ": \(trouble)" }
            return Verdict(
                "standbyLeader.asking", why.isEmpty ? .routine : .warning,
                "the standby leader, checking the remote cluster before following it\(why)", facts)
        }
        if !isFollowing || FollowRules.foreignChange(world, sample, wanted) != nil {
            if let verdict = JobRules.backoff(world) { return verdict }
            return Verdict(
                "standbyLeader.follow", .action, "following the remote cluster (\(remote.text))", facts,
                .startJob(.follow(wanted)))
        }
        return RestartRules.raised(world)
            .otherwise(FollowRules.stranded(world, sample, wanted, facts))
            .otherwise(leading(world, term, sample, wanted, remote))
    }

    /// The standby has been told to follow the remote cluster.
    private static func leading(
        _ world: World, _ term: Term, _ sample: PostgresSample, _ wanted: UpstreamTarget, _ remote: RemoteCluster
    ) -> Verdict {
        if world.isReplaced { return Verdict("site.replaced", .warning, PartnerRules.replacedText) }
        if sample.receiver?.status == "streaming" || remote.servers.isEmpty {
            return .wait(
                "standbyLeader.leading", "no action. I am (\(world.me)), the standby leader with the lock",
                [Fact("fence", term.fence), Fact("remote", remote.text)])
        }
        var why = ""
        switch world.server.receiving.check.answer(of: wanted) {
        case .silent(let trouble, _)?, .refuses(let trouble)?: why = ": \(trouble)"
        case .facts(let theirs)? where theirs.systemIdentifier != sample.systemIdentifier:
            why = ": it belongs to another cluster (system identifier \(theirs.systemIdentifier))"
        case .facts(let theirs)? where theirs.isInRecovery == true && remote.servers.count > 1:
            why = ": none of them is a primary"
        case .facts?, nil: break
        }
        return Verdict(
            "standbyLeader.notStreaming", why.isEmpty ? .routine : .warning,
            "the standby leader, not yet streaming from \(remote.text)\(why)", [Fact("fence", term.fence)])
    }

    /// The configuration and the settings of this member differ. After each change they do so for a moment.
    private static func notInEffect(_ world: World, _ term: Term) -> Verdict {
        let limit = world.earliest(world.memory.configuredAt + .seconds(5))
        if world.settings.standbyCluster != nil || limit != nil {
            return .wait(
                "standbyLeader.applying", "applying the change of standby_cluster", [Fact("fence", term.fence)],
                until: limit)
        }
        return Verdict(
            "standbyLeader.noSettings", .warning,
            "standby_cluster is set, but not in effect on this member: check its log for errors. Until then nothing is "
                + "promoted", [Fact("fence", term.fence)])
    }

    /// Whether to ask the remote cluster before following it. One of our members created this timeline, or may have, so the
    /// remote cluster may have created a different one with the same number.
    private static func isAskedFirst(_ world: World, _ target: UpstreamTarget, _ timeline: Timeline) -> Bool {
        (world.lineage.isMadeHere(timeline) || !world.lineage.isVerified(timeline))
            && target.remote?.servers.isEmpty == false
    }

    /// The remote cluster, for a standby that is started while no member leads; nil if it has to be asked first.
    static func upstreamAtStart(_ world: World, _ control: ControlData) -> UpstreamTarget? {
        world.remoteTarget.flatMap { isAskedFirst(world, $0, world.timeline(of: control)) ? nil : $0 }
    }

    /// How our data relates to the remote cluster's, by its last answer; nil if that is not known.
    static func relation(_ world: World, _ target: UpstreamTarget) -> DataRelation? {
        let check = world.server.receiving.check
        guard case .facts(let theirs)? = check.answer(of: target), let asked = check.asked,
            theirs.systemIdentifier == world.systemIdentifier
        else { return nil }
        // The histories do not differ if both timelines began at the same position.
        let isDisowned = world.isDisowned(asked.timeline) && world.sample?.receiver == nil
        if world.unverifiedTimeline == asked.timeline, isDisowned || world.lineage.origin(of: asked.timeline) == .byHand
        {
            let verb = world.lineage.origin(of: asked.timeline) == .byHand ? "created" : "may have created"
            let why = "a promotion in this cluster \(verb) this member's timeline \(asked.timeline)"
            return theirs.timeline < asked.timeline ? .diverged(why) : .twin(why)
        }
        if let sample = world.sample, sample.isInRecovery, let end = check.end(of: asked.timeline),
            asked.position > end,
            sample.timeline != asked.timeline || !world.server.receiving.proof.shows(sample, beyond: end)
        {
            // That WAL may be of a newer timeline.
            return nil
        }
        let own = world.server.timelineFile.history.flatMap { $0.currentTimeline == asked.timeline ? $0 : nil }
        let isMadeHere = world.isRunningPrimary || world.lineage.isMadeHere(asked.timeline)
        return DataRelation(
            timeline: asked.timeline, isMadeHere: isMadeHere, position: asked.position, history: own, to: theirs)
    }

    // MARK: - No member leads

    /// When a member whose data has to be replaced may take the leader key, to copy the remote cluster's data. Members with
    /// usable data go first, but one that seems able to lead may have a reason of its own not to.
    static func turnToCopy(_ world: World) -> Instant? {
        guard world.remoteTarget != nil, !world.settings.tags.isNoFailover, world.guardian.isReady,
            let free = world.election.vacancy?.since
        else { return nil }
        return max(free, world.lease.sitOutUntil) + .seconds(world.eligibleStandbys.isEmpty ? 10 : 30)
    }

    /// Only a member whose PostgreSQL is down takes the leader key for a copy.
    static func stopToCopy(_ world: World, _ sample: PostgresSample) -> Verdict? {
        guard let turn = turnToCopy(world), world.now >= turn,
            world.rejoin.needsClone != nil || world.isTwin(on: sample.timeline),
            world.now >= world.jobs.nextAt
        else { return nil }
        return Verdict(
            "race.copier", .action,
            "stopping PostgreSQL to copy the remote cluster's data, because the cluster has no leader",
            [Fact("timeline", sample.timeline)], .startJob(.stop(.fast)))
    }

    // MARK: - PostgreSQL is down

    static func start(_ world: World, _ term: Term, _ control: ControlData) -> Verdict {
        guard let target = world.remoteTarget, let remote = target.remote else { return notInEffect(world, term) }
        let facts = [
            Fact("fence", term.fence), Fact("remote", remote.text), Fact("state", control.state.rawValue),
            Fact("timeline", control.timeline), Fact("failure", world.jobs.lastFailure),
        ]
        // A rewind that fails is followed by a copy. Only a PostgreSQL that does not start is a reason to give way at once.
        let isHealing =
            world.rejoin.needsClone != nil || world.rejoin.twin != nil || world.rejoin.divergedFrom == term.fence
        if let verdict = giveWay(world, isHealing: isHealing, facts) { return verdict }
        if world.jobs.failures >= 3, !isHealing, world.wasPrimary,
            isAskedFirst(world, target, world.timeline(of: control)), world.rejoin.rewoundTo != term.fence
        {
            return Verdict(
                "standbyLeader.diverged", .warning,
                "this former primary does not start as a standby of the remote cluster: treating its data as diverged",
                facts,
                .stopDiverged(term.fence))
        }
        if let verdict = JobRules.backoff(world, [Fact("fence", term.fence), Fact("remote", remote.text)]) {
            return verdict
        }
        if let twin = world.rejoin.twin {
            // First, because the others would stream the new data over theirs without noticing.
            if world.view?.promotions.records[twin] != .remote {
                return Verdict(
                    "standbyLeader.disown", .action,
                    "recording for the other members that their timeline \(twin) is not the remote cluster's", facts,
                    .disown(twin)
                ).until(world.earliest(world.upkeep.nextAt))
            }
            return clone(world, target, whyCopied(twin, world), facts)
        }
        if let why = world.rejoin.needsClone { return clone(world, target, why, facts) }
        if world.isTwin(on: world.timeline(of: control)) {
            return clone(world, target, "both clusters created a timeline with this number", facts)
        }
        if world.rejoin.divergedFrom == term.fence {
            if world.rejoin.rewoundTo == term.fence { return clone(world, target, "rewinding did not help", facts) }
            guard world.settings.usesRewind, !remote.servers.isEmpty else {
                return clone(world, target, "this member's data has diverged", facts)
            }
            return Verdict(
                "standbyLeader.rewind", .action, "rewinding to the remote cluster", facts, .startJob(.rewind(target)))
        }
        if isAskedFirst(world, target, world.timeline(of: control)) {
            return Verdict(
                "standbyLeader.start", .action, "starting as a standby, to follow the remote cluster afterwards", facts,
                .startJob(.start(.standby(nil))))
        }
        return Verdict(
            "standbyLeader.start", .action, "starting as a standby of the remote cluster", facts,
            .startJob(.start(.standby(target))))
    }

    /// This leader cannot get a running standby. Each change of leader resets what is counted here, so it has tried.
    private static func giveWay(_ world: World, isHealing: Bool, _ facts: [Fact]) -> Verdict? {
        let why: String
        if let lack = world.rejoin.lackOfRoom,
            world.now < lack.nextAt || !world.eligibleStandbys.isEmpty
        {
            why = lack.text
        } else if let useless = world.jobs.uselessBackup {
            why = useless
        } else if world.jobs.failures >= (isHealing ? 8 : 3) {
            why = "PostgreSQL failed \(world.jobs.failures) times"
        } else {
            return nil
        }
        return StepDown(.noStandbyLeader).decide("standbyLeader.giveWay", why, facts, world)
    }

    private static func clone(_ world: World, _ target: UpstreamTarget, _ why: String, _ facts: [Fact]) -> Verdict {
        BootstrapRules.copyHindrance(world, target)
            ?? Verdict(
                "standbyLeader.clone", .warning,
                "reinitializing this member from the remote cluster, next to the old data directory: \(why)",
                facts,
                .startJob(.clone(target, removesOld: world.settings.removesOldData)))
    }
}

extension World {
    /// Whether a standby that does not stream may read the remote cluster's archive. Both must mean the same timeline.
    package var trustsRemoteArchive: Bool {
        settings.tags.isNoStream || !(dataTimeline.map(lineage.isMadeHere) ?? false)
    }

    /// Whether the whole cluster follows another one: by the newest configuration that is known, or by the settings in
    /// effect. As long as one of them says so, no member is promoted.
    var isStandbyCluster: Bool {
        settings.standbyCluster != nil || ClusterMode.isStandbyCluster(configurationInForce)
    }

    /// Whether this member of a standby cluster runs as a primary because another program has promoted it.
    var isPromotedInStandbyCluster: Bool {
        isRunningPrimary && remoteTarget != nil && dataTimeline.flatMap(lineage.origin(of:)) == .byHand
    }

    /// Whether this member leads a standby cluster with a running standby.
    var isStandbyLeader: Bool { term != nil && isRunningStandby && isStandbyCluster }

    /// The remote cluster as an upstream; nil unless both the configuration and the settings in effect name one.
    var remoteTarget: UpstreamTarget? {
        guard var remote = settings.standbyCluster, ClusterMode.isStandbyCluster(configurationInForce) else {
            return nil
        }
        remote.acceptsStandby = sites.fetchesRest
        return UpstreamTarget(remote)
    }
}
