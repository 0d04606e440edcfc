import ClusterModel

/// Carries out the steps of a ``SiteChange``.
extension HAMachine {
    /// Stores a configuration that an operator has requested, after the checks if it demotes or promotes the site.
    mutating func store(_ document: JSONObject, for request: OperatorRequest, _ id: RequestID) -> OperatorAnswer? {
        if let base = world.view?.configuration, world.term != nil, !world.isPaused,
            ClusterMode.isStandbyCluster(document)
                ? world.isRunningPrimary && !Partnership.isReplaced(document) && !ClusterMode.isStandbyCluster(base)
                : world.isStandbyCluster && !world.server.mayAcknowledge || world.job?.job == .demote
        {
            if let change = world.sites.change {
                return OperatorAnswer(.conflict, "a \(change.name) of this site is in progress: try again")
            }
            if !ClusterMode.isStandbyCluster(base), ClusterMode.isStandbyCluster(document),
                let why = ClusterOperation.demotion.obstacle(among: world.operations)
            {
                return OperatorAnswer(.conditionsNotMet, "the demotion of this site is refused: \(why)")
            }
            begin(SiteChange(to: document, from: base, request: pendingRequest(id, request), at: world.now))
            return nil
        }
        let unchanged: [ClusterCondition] = world.view.map { [.configurationVersion($0.configurationVersion)] } ?? []
        write(.putConfiguration(document), if: unchanged, for: request, id)
        return nil
    }

    private mutating func begin(_ change: SiteChange) {
        world.sites.change = change
        world.server.samples.hurry(at: world.now)
        if let remote = change.remote {
            world.sites.look(at: remote.servers)
            world.server.receiving.check.end()
        }
    }

    /// Takes up a change that is in the store.
    private mutating func take(_ stored: JSONObject) {
        var document = stored
        if ClusterMode.isStandbyCluster(stored) {
            record("site.checking", .action, "standby_cluster is set: moving it to partner.pending until it is checked")
            var partner = stored["partner"]?.object ?? [:]
            partner["pending"] = stored["standby_cluster"]
            document["standby_cluster"] = nil
            document["partner"] = .object(partner)
            commit(ClusterChange(if: conditionsOfSiteChange, [.putConfiguration(document)]), .request)
            return
        }
        if world.isRunningPrimary { document["standby_cluster"] = world.partner.pending.map(JSONValue.object) }
        begin(SiteChange(to: document, from: stored, request: nil, at: world.now))
    }

    private var conditionsOfSiteChange: [ClusterCondition] {
        world.leaderIsOurs(world.term?.fence) + [.configurationVersion(world.view?.configurationVersion)]
    }

    mutating func keepSiteChange() -> Instant? {
        if let approval = world.sites.approval,
            !world.server.mayAcknowledge || !world.isStandbyCluster && world.now - approval.at > .seconds(30)
        {
            world.sites.approval = nil
        }
        if world.sites.change == nil, let stored = world.uncheckedChange {
            guard world.now >= world.upkeep.nextAt else { return world.upkeep.nextAt }
            take(stored)
        }
        guard let change = world.sites.change else { return nil }
        if let why = world.interruption(of: change) {
            world.sites.change = nil
            let text = "the \(change.name) of this site is interrupted: \(why)"
            record("site.interrupted", .action, text)
            if let request = change.request { answer(request.id, OperatorAnswer(.conflict, text)) }
            return nil
        }
        while let change = world.sites.change, advance(noting(change)) {}
        return world.now + .milliseconds(100)
    }

    /// Notes the positions that a step depends on.
    private mutating func noting(_ known: SiteChange) -> SiteChange {
        var change = known
        if change.remote == nil {
            let other = world.otherSite(of: change)
            // A shutdown checkpoint can take long.
            let isStopping = other.site?.isStandby == true && other.mayAcceptWrites
            if change.position != world.position || isStopping { change.advancedAt = world.now }
            change.position = world.position
        } else if change.position == nil, let sample = world.sample, sample.takenAt >= change.since {
            change.position = sample.position
        }
        world.sites.change = change
        return change
    }

    /// Returns whether the change has entered another step.
    private mutating func advance(_ change: SiteChange) -> Bool {
        switch SiteChangeRules.judge(world, change) {
        case .wait(let what):
            if what != change.waitsFor { record("site.checking", .routine, "\(change.name): waiting for \(what)") }
            world.sites.change?.waitsFor = what
            return false
        case .refuse(let why, let rule):
            refuse(change, why, rule)
            return false
        case .handOver(let site): world.sites.change?.successor = site
        case .pass(let warning): if let warning { record("site.unverified", .warning, "\(change.name): \(warning)") }
        }
        nextStep()
        return true
    }

    private mutating func nextStep() {
        guard let change = world.sites.change, let term = world.term else { return }
        guard let remote = change.remote else { return approvePromotion(change) }
        let id = newID()
        var next = SiteChange.Step.passed
        switch change.step {
        case .asking:
            next = .checkpointing(id)
            emit(.checkpoint(id))
        case .checkpointing:
            next = .catchingUp
            world.server.samples.hurry(at: world.now)
        case .catchingUp where world.settings.hookTimeout != nil:
            next = .hooks(id)
            emit(.askHooks(id, term.fence, candidate: change.successor?.leader, isLeaving: false))
        case .catchingUp, .hooks:
            next = .lastCheckpoint(id)
            emit(.checkpoint(id))
        case .lastCheckpoint: break
        case .passed: return approveDemotion(change, remote)
        }
        let now = world.now
        world.sites.change?.enter(next, at: now)
    }

    mutating func checkpointedForSiteChange(_ id: EffectID) {
        if [.checkpointing(id), .lastCheckpoint(id)].contains(world.sites.change?.step) { nextStep() }
    }

    mutating func hooksAnsweredForSiteChange(_ id: EffectID, _ refusal: String?) {
        guard let change = world.sites.change, change.step == .hooks(id) else { return }
        guard let refusal else { return nextStep() }
        // Everybody may read the decisions, and the reason may have the script's output.
        refuse(change, refusal, "site.refused", logging: "pre_switchover or hold_clients has refused it")
    }

    // MARK: - The end

    private mutating func approveDemotion(_ change: SiteChange, _ remote: RemoteCluster) {
        var state = world.partner(in: change)
        var document = change.document
        if let site = change.successor {
            if state.exists, !state.includes(site), !state.learned.isEmpty {
                // The former partner's addresses go with it.
                document = document.merging(["partner": ["urls": .null]])
                state = Partnership(nil)
            }
            state.learn(site)
        }
        if state.role == .primary {
            state.lastPrimary = world.me
            state.finalPosition = nil
        }
        state.role = .standby
        state.section = document["standby_cluster"]?.object
        world.sites.approval = Sites.Approval(servers: remote.servers, relation: change.relation, at: world.now)
        finish(change, state.stored(in: document))
    }

    private mutating func approvePromotion(_ change: SiteChange) {
        var state = world.partner(in: change)
        let other = world.otherSite(of: change)
        if let site = other.site, state.exists || world.isPartner(of: site) { state.learn(site) }
        state.section = Partnership.isReplaced(change.base) ? state.section : change.standbySection ?? state.section
        state.lastPrimary = nil
        state.finalPosition = nil
        state.role = change.accepted == .independence ? .independent : .primary
        if state.role == .primary {
            // It is later than every known promotion, even if the sites' clocks differ.
            let known = [state.promotedAt, state.partnerPromotedAt] + other.earlier.map(\.site.promotedAt)
            state.promotedAt = (known.compactMap { $0.map { $0 + .milliseconds(1) } } + [world.wall]).max()
            if other.site != nil { world.sites.claimedAt = world.now }
        }
        world.sites.hasResumed = true
        finish(change, state.stored(in: change.document))
    }

    private mutating func refuse(_ change: SiteChange, _ why: String, _ rule: RuleCode, logging logged: String? = nil) {
        let text = "the \(change.name) of this site is refused: "
        if let request = change.request {
            world.sites.change = nil
            record(rule, .warning, text + (logged ?? why))
            return answer(request.id, OperatorAnswer(.conditionsNotMet, text + why))
        }
        record(rule, .warning, text + (logged ?? why) + ". Undoing the change of standby_cluster")
        var document = change.base
        var state = world.partner
        if change.remote == nil, state.role == .standby, let section = state.section {
            document["standby_cluster"] = .object(section)
        } else if change.remote == nil {
            document = state.replaced(in: document)
            state.role = .replaced
        }
        finish(change, state.stored(in: document))
    }

    private mutating func finish(_ change: SiteChange, _ document: JSONObject) {
        world.sites.change = nil
        if let request = change.request {
            write(.putConfiguration(document), if: conditionsOfSiteChange, for: request.request, request.id)
        } else {
            commit(ClusterChange(if: conditionsOfSiteChange, [.putConfiguration(document)]), .request)
        }
    }
}

extension SiteChange {
    fileprivate var standbySection: JSONObject? {
        ClusterMode.isStandbyCluster(base) ? base["standby_cluster"]?.object : nil
    }
}

extension World {
    /// The configuration in the store, if it demotes or promotes this site and this leader has not checked that.
    fileprivate var uncheckedChange: JSONObject? {
        guard settings.standbyCluster != nil || partner.exists || partner.pending != nil, term != nil, !isPaused,
            handover == nil, !isMakingCluster, !stopping.isAsked, isViewFresh, !store.isCommitting(.request),
            let configuration = view?.configuration
        else { return nil }
        guard let remote = RemoteCluster(configuration: configuration) else {
            let wasStandby = partner.exists && (partner.role == .standby || partner.role == .replaced)
            let isPending = ClusterMode.isStandbyCluster(partner.pending.map { ["standby_cluster": .object($0)] })
            return wasStandby && !server.mayAcknowledge || isPending && isRunningPrimary && job == nil
                ? configuration : nil
        }
        return isRunningPrimary && job?.job.stopsServer != true && remoteTarget != nil && !isPromotedInStandbyCluster
            && !isReplaced && approvedDemotion(to: remote) == nil ? configuration : nil
    }

    /// How this primary's data relates to the remote cluster's, if its demotion has passed the checks. An earlier instance of the
    /// agent may have made them.
    func approvedDemotion(to remote: RemoteCluster) -> DataRelation? {
        if let approval = sites.approval, approval.servers == remote.servers { return approval.relation }
        return partner.role == .standby && partner.lastPrimary == me ? .fits : nil
    }

    fileprivate func interruption(of change: SiteChange) -> String? {
        if term == nil { return "\(me) is no longer the leader" }
        if handover != nil || stopping.isAsked { return "the leader is about to change" }
        if change.remote != nil, !isRunningPrimary { return "the primary is not running" }
        // The leader changes the rest of `partner` by itself.
        func chosen(_ configuration: JSONObject) -> JSONObject {
            var result = configuration
            result["partner"] = .array(
                ["urls", "wait_at_start", "pending"].map { configuration["partner"]?[$0] ?? .null })
            return result
        }
        return chosen(view?.configuration ?? [:]) == chosen(change.base)
            ? nil : "the configuration was changed at the same time"
    }
}
