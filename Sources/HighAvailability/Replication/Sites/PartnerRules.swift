import ClusterModel

/// A site that its partner has replaced accepts no writes.
///
/// Every member asks the partner's members regularly, so a failover within the site does not wait for them.
enum PartnerRules {
    static let askInterval: Duration = .seconds(2)
    /// The interval while a change of sites waits for a response.
    static let urgentInterval: Duration = .milliseconds(20)
    static let answerLimit: Duration = .seconds(2)
    /// Longer than two questions that time out and the pause between them.
    static let longestAge: Duration = .seconds(7)
    /// How long a promoted site waits for a partner that responds to stop its primary.
    static let handOverLimit: Duration = .seconds(10)

    static let replacedText =
        "this site was replaced by its partner and accepts no writes. `matriarch diverged` shows what only this site "
        + "has, and `matriarch demote-cluster` makes it the standby site"

    /// The partner's report, if it was promoted to replace this site after this site's last promotion.
    static func replacement(_ world: World) -> SiteReport? {
        guard world.partner.exists, world.partner.role == .primary,
            !ClusterMode.isStandbyCluster(world.configurationInForce)
        else { return nil }
        // A member without its store may remember a promotion that has been reversed since.
        let other = world.partnerSite
        let trustsOutdated = other.isSettled && other.site?.isOutdated != false
        return other.earlier.map(\.site).first { (trustsOutdated || !$0.isOutdated) && replaces($0, world) }
    }

    /// Timelines prove nothing here: a copy for a drill has a higher one too.
    static func replaces(_ site: SiteReport, _ world: World) -> Bool {
        guard !site.isStandby, site.role == .primary, let theirs = site.promotedAt,
            site.partnerURLs?.isEmpty == true || world.isPartner(of: site)
        else { return false }
        return world.partner.promotedAt.map { $0 < theirs } ?? true
    }

    /// It does not wait for the store, which may be the reason why this site was replaced.
    static func stop(_ world: World) -> Verdict? {
        guard world.partner.exists, world.isServerUp, world.server.mayAcknowledge, !world.isPaused,
            world.handover?.isStoppingWrites != true, world.isReplaced
        else { return nil }
        return JobRules.backoff(world)
            ?? Verdict("site.stop", .warning, "stopping the primary: \(replacedText)", [], .startJob(.stop(.fast)))
    }

    /// Why PostgreSQL must not become the primary yet; nil if it may.
    static func beforeWrites(_ world: World) -> Verdict? {
        guard world.partner.isBinding else { return nil }
        if world.isReplaced { return Verdict("site.replaced", .warning, replacedText) }
        let other = world.partnerSite
        guard world.partner.role == .primary, other.isSettled else {
            return .wait("site.asking", "asking the partner site before this member accepts writes")
        }
        if world.partner.waitsAtStart, !world.sites.hasResumed {
            return Verdict(
                "site.waitAtStart", .warning,
                "accepting no writes, because partner.wait_at_start is on and the partner site's leader is unreachable",
                [Fact("trouble", other.trouble)])
        }
        guard world.isClaiming, other.mayAcceptWrites, other.site?.role != .independent else { return nil }
        return .wait(
            "site.awaitingStop", "waiting until the partner site has stopped its primary",
            until: world.sites.claimedAt + handOverLimit)
    }

    /// What `partner.state` should be, outside a change of sites.
    static func state(_ world: World, _ configuration: JSONObject) -> Partnership {
        var state = world.partner
        let isStandby = ClusterMode.isStandbyCluster(configuration)
        let urls = state.exists ? state.urls : world.sites.remoteURLs
        let other = world.sites.other(at: urls, since: world.siteAnswersCountFrom)
        // Before it has read its own WAL, the server may report less.
        if state.lastPrimary == world.me, state.finalPosition == nil, world.sample?.hasReadOwnWAL == true {
            state.finalPosition = world.endOfWAL
        }
        // WAL beyond that position comes from a new primary, even if its agent is unreachable.
        if let final = state.finalPosition, let own = world.position, own > final, world.followsRemote {
            state.lastPrimary = nil
            state.finalPosition = nil
        }
        if let site = other.site, !site.isOutdated, state.exists || isStandby && world.isPartner(of: site) {
            state.learn(site)
        }
        if let leader = other.leader {
            // Only a response from after the demotion shows that the partner has taken over.
            if leader.member.isInRecovery == false, leader.member.askedAt >= world.memory.configuredAt {
                state.lastPrimary = nil
                state.finalPosition = nil
            }
            if state.role == .independent, leader.site.isStandby, leader.member.isStreaming,
                leader.member.timeline == world.dataTimeline
            {
                state.role = .primary
            }
        }
        if Partnership.isReplaced(configuration) {
            state.role = .replaced
        } else if isStandby {
            state.role = .standby
            state.section = configuration["standby_cluster"]?.object
        } else if state.role == .standby || state.role == .replaced {
            // The server was promoted without the agent, during a pause.
            state.role = .independent
        }
        return state
    }
}

extension World {
    var isReplaced: Bool { Partnership.isReplaced(configurationInForce) || PartnerRules.replacement(self) != nil }

    /// The slot of the partner while that is the primary site. No client uses it until the sites are swapped again.
    var restingSlot: String? {
        partner.role == .standby && isRunningStandby && partnerSite.leader?.member.isInRecovery == false
            ? partner.partnerSlot : nil
    }
}
