package import ClusterModel

/// What the cluster requires of its next leader: the one answer to "may this member lead?".
///
/// Elections, takeovers, switchovers, zones, `plan` and `doctor` all ask it. They differ in what they know of a member, and in
/// which objections they can overcome.
package struct Eligibility {
    private var sync: SyncState
    /// The members that logical replication clients wait for, if that restricts elections in asynchronous mode.
    private var awaited: AwaitedStandbys?
    /// The cluster's timeline. A primary must be on it, and a standby if `checksTimeline`.
    private var timeline: Timeline?
    private var checksTimeline: Bool
    /// The timeline of the last in-place restore. All lower ones have another history, or too little of it.
    private var restored: Timeline?
    /// The position from which the lag of a member is measured; nil: no lag is too large.
    private var position: LSN?
    private var maximumLag: UInt64
    private var acknowledged: AcknowledgedPosition?
    /// The members that the key `failsafe` lists, while that mode is on.
    private var listed: [String: String]?
    /// The logical slots of the leader that hands over; nil in an election.
    private var slots: [String]?

    /// For an election.
    fileprivate init(_ world: World) {
        sync = world.syncBeforePromotion ?? world.syncInForce
        awaited = world.isStandbyCluster ? nil : world.view?.awaitedStandbys
        timeline = world.view?.currentTimeline
        checksTimeline = world.settings.checkTimeline
        restored = world.restoreInForce?.timeline
        acknowledged = world.acknowledged
        // A member that `sync` names, and that has what was acknowledged, may lead however much was written besides.
        position = acknowledged != nil && world.doCommitsWait ? nil : world.view?.status?.optime
        maximumLag = world.settings.maximumLagOnFailover
        listed = world.isFailsafeOn ? world.view?.failsafe : nil
    }

    /// For a switchover from this member. The candidate receives all WAL before it leads, so it only has to be near enough.
    init(toSucceed world: World) {
        sync = world.syncInForce
        awaited = world.isStandbyCluster ? nil : world.view?.awaitedStandbys
        timeline = world.sample?.timeline
        checksTimeline = true
        position = world.position
        maximumLag = world.settings.maximumLagOnFailover
        slots = world.readySlots
    }

    /// For an election, as far as the keys in the store predict it. The positions in the members' keys are too old for a
    /// comparison with the acknowledged one.
    package init(view: ClusterView) {
        let mode = ClusterMode(view: view)
        sync = mode.isSynchronous && !mode.isStandbyCluster ? view.sync : SyncState()
        awaited = mode.isStandbyCluster ? nil : view.awaitedStandbys
        timeline = view.currentTimeline
        checksTimeline = view.configuration?["check_timeline"]?.flag == true
        restored = mode.isStandbyCluster ? nil : view.promotions.restoreInForce?.timeline
        position = sync.isEmpty || view.status?.hasLocalCommits == true ? view.status?.optime : nil
        let key = "maximum_lag_on_failover"
        maximumLag = UInt64(
            clamping: view.configuration?[key].map { $0.lenientInteger ?? .max } ?? Int64(SettingsTable.number(key)))
        listed = mode.isFailsafe ? view.failsafe : nil
    }

    /// The objections to a member, according to its own report.
    func objections(to member: PeerStatus) -> [Objection] {
        var found: [Objection] = []
        let trouble = member.keptFromLeadingBy.isEmpty ? nil : member.keptFromLeadingBy.joined(separator: ", ")
        // A member reports an obstacle with which it does not lead as this tag.
        if member.tags.isNoFailover { found.append(trouble.map(Objection.obstacle) ?? .noFailover) }
        if member.watchdogFailed { found.append(.noWatchdog) }
        if let trouble { found.append(.poorHost(trouble)) }
        if let objection = slotObjection(to: member) { found.append(objection) }
        if member.state != .running || member.isInRecovery != true { found.append(.notStandby) }
        if let timeline, let own = member.timeline, own < timeline,
            checksTimeline || member.keepsTimeline || member.isInRecovery == false
        {
            found.append(.olderTimeline(own, than: timeline))
        }
        if let restored, let own = member.timeline, own < restored { found.append(.beforeRestore(restored)) }
        if member.position == nil { found.append(.noPosition) }
        if let own = member.position, let lag = position?.bytes(aheadOf: own), lag > maximumLag {
            found.append(.lag(lag))
        }
        if let listed, !listed.isEmpty, listed[member.name] == nil { found.append(.notListed) }
        if !sync.admits(member.name) { found.append(.notSynchronous) }
        if awaited?.admits(member.name) == false { found.append(.notAwaited) }
        if let acknowledged, !member.reaches(acknowledged.toLead(member.name), on: acknowledged.timeline) {
            found.append(.lacksCommits)
        }
        return found
    }

    /// The leader knows better than a standby which slots exist: one may be new, or lost already.
    func slotObjection(to member: PeerStatus) -> Objection? {
        guard let slots, let ready = member.readySlots else {
            return member.hasUnprovenSlots ? .unprovenSlots("") : nil
        }
        let missing = slots.filter { !ready.contains($0) }
        return missing.isEmpty ? nil : .unprovenSlots(missing.joined(separator: ", "))
    }

    /// Whether a member could win an election, according to its key in the store.
    package func admits(_ member: Member) -> Bool { objections(to: PeerStatus(member)).allSatisfy(\.isPreference) }

    /// The same objections to this member, and those that only the member itself knows.
    fileprivate func ownObjections(_ world: World) -> [Objection] {
        var own = PeerStatus(name: world.me, askedAt: world.now, state: .running)
        own.tags = world.settings.tags
        own.isInRecovery = world.sample?.isInRecovery
        own.timeline = world.sample?.timeline
        own.keepsTimeline = world.keepsTimeline
        // WAL beyond the end of our timeline is not the cluster's, and makes up for nothing.
        own.position = world.sample.map { min($0.position, world.end(of: world.reachedTimeline($0)) ?? $0.position) }
        let requirements = ownRequirements(world)
        // A primary may take a free key too.
        var found = requirements.objections(to: own).filter { $0 != .notStandby }
        if let obstacle = world.strictObstacle { found.append(.obstacle(obstacle.text)) }
        if world.now < world.lease.sitOutUntil { found.append(.sittingOut(until: world.lease.sitOutUntil)) }
        if let objection = world.prePromoteObjection { found.append(objection) }
        if world.settings.requiresGuard, !world.guardian.isReady { found.append(.noGuard) }
        if let timeline = own.timeline, world.isTwin(on: timeline) { found.append(.twin) }
        if let restore = world.missedRestore, !world.isOrderedToLead { found.append(.beforeRestore(restore.timeline)) }
        if world.rejoin.needsClone != nil { found.append(.needsClone) }
        let isTrustedWithCommits = !requirements.sync.standbys.isEmpty && requirements.sync.admits(world.me)
        let isTrustedByClients = requirements.awaited?.standbys.isEmpty == false
        if world.rejoin.isIncomplete, isTrustedWithCommits || isTrustedByClients { found.append(.incomplete) }
        if let view = world.view, FailsafeRules.unlisted(world, view) != nil { found.append(.notListed) }
        if AcknowledgedRules.refusal(world) != nil { found.append(.lacksCommits) }
        if let holder = world.awaitedUnfencedHolder, world.view?.failover?.candidate != world.me {
            found.append(.unfencedHolder(holder))
        }
        return found.sorted()
    }

    /// This member judges the key `failsafe`, its WAL and a restore more exactly than others can. An operator's order overrides
    /// `sync`.
    private func ownRequirements(_ world: World) -> Eligibility {
        var requirements = self
        requirements.listed = nil
        requirements.acknowledged = nil
        requirements.restored = nil
        requirements.sync = world.isOrderedToLead ? SyncState() : world.syncInForce
        if world.isOrderedToLead { requirements.awaited = nil }
        return requirements
    }
}

extension World {
    /// The objections to this member in an election.
    var ownObjections: [Objection] { Eligibility(self).ownObjections(self) }

    /// The objections to another member, by default in an election.
    func objections(to peer: PeerStatus, _ eligibility: Eligibility? = nil) -> [Objection] {
        let found = (eligibility ?? Eligibility(self)).objections(to: peer)
        return peers.isUnreachable(peer.name) ? [.unreachable] + found : found
    }

    /// Whether another member would compete in an election.
    func isEligible(_ peer: PeerStatus) -> Bool { objections(to: peer).allSatisfy(\.isPreference) }

    /// The other members that would compete in an election. Whether one of them would win is a question for ``StepDown``.
    var eligibleStandbys: [PeerStatus] { peers.all.filter(isEligible) }

    /// Whether this standby cannot follow a later timeline, so that its promotion would discard all commits there. With an order,
    /// or after a revoked restore, an operator has accepted that.
    var keepsTimeline: Bool { sample?.hasFixedTimeline == true && !isOrderedToLead && revokedRestore == nil }

    /// Whether an operator has ordered a failover to this member, whatever is lost by it.
    var isOrderedToLead: Bool { view?.failover?.orders(me) == true }
}

extension FailoverRequest {
    /// Whether this is a failover to that member, now.
    func orders(_ name: String) -> Bool { !isSwitchover && candidate == name && scheduledAt == nil }
}

extension PeerStatus {
    /// What a member has last written into the store.
    init(_ member: Member) {
        self.init(name: member.name, askedAt: .distantPast, state: member.state)
        tags = member.tags
        keptFromLeadingBy = member.keptFromLeadingBy
        keepsTimeline = member.keepsTimeline
        isInRecovery = member.role != .primary
        timeline = member.timeline
        position = member.position ?? .zero
    }
}
