import ClusterModel

/// Asks the members of the other site, and acts on their responses.
extension HAMachine {
    mutating func keepSites() -> Instant? {
        guard world.partner.exists || world.settings.standbyCluster != nil || world.sites.change != nil,
            world.view != nil, world.systemIdentifier != nil, !world.stopping.isLeaving
        else { return nil }
        if world.sites.change?.remote == nil, let remote = world.settings.standbyCluster {
            world.sites.look(at: remote.servers)
        }
        let isStandby = world.isStandbyCluster
        let role = world.partner.role
        world.sites.watch.forget(unless: isStandby, role)
        if !world.sites.hasResumed, world.hasPrimary || world.bootstrap.version != nil { world.sites.hasResumed = true }
        return world.earliest(recordReplacement(), askOtherSite())
    }

    private mutating func askOtherSite() -> Instant? {
        var urls = world.partner.urls
        if world.sites.change != nil || !world.partner.exists && world.isStandbyLeader {
            urls += world.sites.remoteURLs
        }
        urls = world.sites.members(at: urls)
        world.sites.keep(only: urls)
        let isUrgent = [.asking, .catchingUp].contains(world.sites.change?.step) || world.isClaiming
        var next: [Instant?] = []
        for url in urls {
            let line = world.sites.lines[url] ?? Sites.Line()
            let due = line.settledAt + (isUrgent ? PartnerRules.urgentInterval : PartnerRules.askInterval)
            guard line.askedAt < world.siteAnswersCountFrom || !line.isInFlight && world.now >= due else {
                if !line.isInFlight { next.append(due) }
                continue
            }
            world.sites.ask(url, at: world.now)
            emit(.askSite(url, askedAt: world.now, within: PartnerRules.answerLimit))
            // The leader compares its own position with the response.
            if world.term != nil, world.sample != nil { world.server.samples.hurry(at: world.now) }
        }
        return world.earliest(next)
    }

    mutating func siteAnswered(_ url: String, askedAt: Instant, _ received: SiteAnswer) {
        var answer = received
        if case .member(_, let site) = received {
            if site.systemIdentifier != world.view?.systemIdentifier ?? world.systemIdentifier {
                answer = .none("\(url) belongs to a cluster with another system identifier")
            } else if site.urls.contains(where: (world.view?.memberURLs ?? []).contains) {
                answer = .none("\(url) is a member of this cluster")
            }
        }
        world.sites.answered(url, askedAt: askedAt, answer, at: world.now)
        let other = world.sites.change.map(world.otherSite(of:)) ?? world.partnerSite
        if let site = other.site {
            let hasRestarted = site.finalPosition != nil || other.lastPrimary?.member.isInRecovery == true
            let lacksRest = hasRestarted && other.words.contains(where: world.lacksWAL(of:))
            world.sites.fetchesRest =
                world.isStandbyLeader && site.lastPrimary != nil && (world.sites.fetchesRest || lacksRest)
        }
        watchPartner()
    }

    /// A server of the remote cluster has responded, or has not.
    mutating func remoteExamined(_ target: UpstreamTarget, _ answer: UpstreamAnswer) {
        if case .facts(let theirs) = answer { world.sites.examined(apiURL: theirs.apiURL, at: world.now) }
        guard let change = world.sites.change, change.remote == target.remote, change.upstream == nil else { return }
        let relation = StandbyClusterRules.relation(world, target) ?? .fits
        world.sites.change?.upstream = answer
        world.sites.change?.relation = relation
    }

    /// Any member records it, so that the leader stops even if it cannot reach the partner itself, and no member forgets it.
    private mutating func recordReplacement() -> Instant? {
        guard let site = PartnerRules.replacement(world), let view = world.view, let configuration = view.configuration,
            world.sites.change == nil, world.store.facts != nil, world.isViewFresh, !world.store.isCommitting(.request)
        else { return nil }
        guard world.now >= world.upkeep.nextAt else { return world.upkeep.nextAt }
        record(
            "site.replaced", .warning, PartnerRules.replacedText,
            [Fact("partner", site.scope), Fact("promoted_at", site.promotedAt?.iso8601())])
        var state = world.partner
        state.learn(site)
        let change = ClusterChange(
            if: [.configurationVersion(view.configurationVersion)],
            [.putConfiguration(state.replaced(in: configuration))]
        )
        commit(change, .request)
        return nil
    }
}

extension World {
    /// Whether this site has a running primary.
    var hasPrimary: Bool {
        isRunningPrimary && term != nil || view?.leader.flatMap { peers[$0.name] }?.isInRecovery == false
    }
}
