import ClusterModel

/// The keys that the leader keeps up to date.
///
/// To add a key, add a case, say in ``plan(_:)`` what the key should contain now, and call `keep` for it in
/// `HAMachine.keepRecords`.
package enum LeaderRecord: Hashable, Sendable {
    /// `initialize`: the system identifier.
    case identifier
    case configuration
    /// `failsafe`: the members that must agree to failsafe mode.
    case failsafe
    /// What a store that went back has lost.
    case lostKeys
    case sync
    /// `history`, and the records of promotions.
    case history
    case status
    /// `restart`: the steps of a rolling restart.
    case rollingRestart

    /// What to do with a key now.
    enum Plan {
        case upToDate
        case write(ClusterChange, because: Verdict?)
        /// It is out of date, but not written again before this.
        case later(Instant)
    }

    /// A leader whose PostgreSQL is the primary, or the standby leader of a standby cluster, with the view and the sample
    /// that show it.
    struct Leading {
        var term: Term
        var view: ClusterView
        var sample: PostgresSample
    }

    func plan(_ world: World, _ now: Leading) -> Plan {
        switch self {
        case .identifier: Self.identifier(world, now)
        case .configuration: Self.configuration(world, now)
        case .failsafe: Self.failsafe(world, now)
        case .lostKeys: Self.lostKeys(world, now)
        case .sync: Self.sync(world, now)
        case .history: Self.history(world, now)
        case .status: Self.status(world, now)
        case .rollingRestart: RollingRestartRules.next(world, now)
        }
    }

    // MARK: - Each key

    private static func identifier(_ world: World, _ now: Leading) -> Plan {
        guard let identifier = now.sample.systemIdentifier else { return .upToDate }
        if case .identifier = now.view.initialize { return .upToDate }
        return .write(ClusterChange(if: [.leaderIsOurs], [.putInitialize(identifier)]), because: nil)
    }

    private static func configuration(_ world: World, _ now: Leading) -> Plan {
        let unchanged: [ClusterCondition] = [.leaderIsOurs, .configurationVersion(now.view.configurationVersion)]
        // Patroni heeds the key `failsafe` only with that setting.
        if var configuration = now.view.configuration, ClusterMode.wantsMajority(configuration), !world.isFailsafeOn,
            world.rollback.loss == nil
        {
            configuration["failsafe_mode"] = true
            return .write(
                ClusterChange(if: unchanged, [.putConfiguration(configuration)]),
                because: Verdict(
                    "majority.needsMode", .action, "turning failsafe_mode on, because failsafe_majority is on"))
        }
        if let (configuration, why) = DefaultModeRules.change(world, now.view) {
            return .write(ClusterChange(if: unchanged, [.putConfiguration(configuration)]), because: why)
        }
        if let stored = now.view.configuration, world.sites.change == nil, !world.store.isCommitting(.request),
            world.partner.pending == nil || now.sample.isInRecovery,
            now.sample.isInRecovery == ClusterMode.isStandbyCluster(stored),
            stored["partner"] != nil || now.sample.isInRecovery
        {
            let configuration = PartnerRules.state(world, stored).stored(in: stored)
            if configuration == stored { return .upToDate }
            return .write(ClusterChange(if: unchanged, [.putConfiguration(configuration)]), because: nil)
        }
        guard now.view.configuration == nil, let configuration = world.firstConfiguration else { return .upToDate }
        return .write(ClusterChange(if: unchanged, [.putConfiguration(configuration)]), because: nil)
    }

    /// All members with an API, and always the leader itself.
    private static func failsafeList(_ world: World, _ view: ClusterView) -> FailsafeList {
        var members = [world.me: world.identity.apiURL]
        for member in view.members where member.name != world.me { members[member.name] = member.apiURL }
        // The leader of a standby cluster takes no writes, and never asks for grants.
        let isByMajority =
            view.configuration.map(ClusterMode.wantsMajority) == true && world.isFailsafeOn && !world.isStandbyCluster
            && view.majorityObstacle == nil && Set(members.values).count == members.count
        return FailsafeList(members, majorityLeader: isByMajority ? world.me : nil)
    }

    private static func failsafe(_ world: World, _ now: Leading) -> Plan {
        guard world.isFailsafeOn || now.view.majorityLeader != nil, !world.failsafe.isActive, world.migration == nil,
            !world.memory.returning.isChangingStores
        else { return .upToDate }
        let list = failsafeList(world, now.view)
        // Only another write makes sure that an earlier one does not arrive.
        if list == now.view.failsafeList, world.failsafe.writing.isEmpty { return .upToDate }
        var why: Verdict?
        if list.majorityLeader != now.view.majorityLeader {
            why =
                list.majorityLeader == nil
                ? Verdict(
                    "majority.off", .action, "failsafe mode now requires all members, no longer a majority",
                    [Fact("why", now.view.majorityObstacle ?? "the configuration has changed")])
                : Verdict("majority.on", .action, "failsafe mode now requires only a majority of the members")
        }
        return .write(
            ClusterChange(
                if: world.leaderIsOurs(now.term.fence) + [.failsafeVersion(now.view.failsafeVersion)],
                [.putFailsafe(list.stored)]), because: why)
    }

    /// The newest values that are known, of keys that were not changed since.
    private static func lostKeys(_ world: World, _ now: Leading) -> Plan {
        // An instance that started with the emptied store has seen nothing that it could write.
        guard let loss = world.rollback.loss, loss.before.systemIdentifier != nil else { return .upToDate }
        var change = world.lostKeys(loss, now.view)
        change.conditions.append(.leaderIsOurs)
        if now.view.failover != nil, loss.before.failover == nil,
            now.view.failoverVersion == loss.found.failoverVersion
        {
            // An old request, which was carried out or given up long ago.
            change.add(.putFailover(nil), if: .failoverVersion(now.view.failoverVersion))
        }
        if change.writes.isEmpty { return .upToDate }
        func has(_ isIt: (ClusterWrite) -> Bool) -> JSONValue { .bool(change.writes.contains(where: isIt)) }
        return .write(
            change,
            because: Verdict(
                "store.rebuilt", .action, "restoring the keys that the store has lost",
                [
                    Fact("configuration", has { if case .putConfiguration = $0 { true } else { false } }),
                    Fact("sync", has { if case .putSync = $0 { true } else { false } }),
                    Fact("promotions", has { if case .putPromotions = $0 { true } else { false } }),
                ]))
    }

    /// Who may lead next. Without the mode the key is emptied: what an earlier leader has left there would go on to
    /// decide, and would name standbys that are not synchronous.
    private static func sync(_ world: World, _ now: Leading) -> Plan {
        let sync = now.view.sync
        if world.rollback.loss != nil { return .upToDate }
        var next = SyncState()
        if world.settings.synchronous.isOn {
            guard world.synchrony.isKnown, case .elect(let state) = world.synchronousStep(now) else { return .upToDate }
            next = state
        } else {
            next.awaited = world.awaitedStandbys(now)
            if sync.isEmpty && sync.awaited == next.awaited || world.isSynchronous { return .upToDate }
        }
        let standbys = next.awaited?.standbys.sorted() ?? next.standbys
        let isCleared = next == SyncState()
        let why =
            switch standbys.count {
            case 0 where isCleared:
                sync.isEmpty
                    ? "emptying /sync: logical replication clients do not wait for standbys"
                    : "emptying /sync: synchronous_mode is off"
            case 0: "no standby is eligible for a failover"
            case 1: "\(standbys[0]) is eligible for a failover"
            default: "\(standbys.joined(separator: ", ")) are eligible for a failover"
            }
        return .write(
            ClusterChange(
                if: world.leaderIsOurs(now.term.fence) + [.syncVersion(now.view.syncVersion)], [.putSync(next)]),
            because: Verdict(
                isCleared ? "sync.cleared" : "sync.elect", .action, why,
                [
                    Fact("quorum", number: next.quorum), Fact("sync_standby", standbys),
                    Fact("before", sync.awaited?.standbys.sorted() ?? sync.standbys),
                ]))
    }

    private static func status(_ world: World, _ now: Leading) -> Plan {
        let position = now.sample.position
        guard position > .zero, !world.store.isCommitting(.unfenced), !world.store.isCommitting(.finalStatus) else {
            return .upToDate
        }
        var status = world.describedStatus(now.view, now.sample, position)
        status.leaderZone = world.settings.tags.zone
        status.acknowledged = world.acknowledgedNow
        status.hasLocalCommits = world.isSynchronous && now.sample.hasLocalCommits
        status.hasNamedMode = now.view.status?.hasNamedMode == true || DefaultMode.isNamed(in: now.view.configuration)
        status.unfenced = now.view.status?.unfenced
        status.stallFailovers = world.recentStallFailovers > 0 ? now.view.status?.stallFailovers : nil
        status.crashFailover = world.crashFailover
        // As precise as the store has it, or it would be news for ever.
        status.lease = world.isFailsafeOn ? .milliseconds(now.term.deadlines.granted.milliseconds) : nil
        (status.logicalClients, status.slotWarnings) = world.logicalStatus(now.view, now.sample)
        status.failoverSlots = world.readySlots.filter(now.sample.failoverSlots.map(\.name).contains)
        status.archive = world.publishedArchive
        status.backupTimeline = world.skips.backupTimeline ?? now.view.status?.backupTimeline
        let backups = BackupRules.next(world, now.view)
        status.backups = backups.runs
        status.roster = world.describedRoster(now.view)
        status.retainSlots.removeAll(where: status.releasedSlots(besides: now.view.members).contains)
        // The standbys' copies, the next election and its winner's warnings depend on these, so they are written without delay.
        // So is the removal of a member, for which an operator waits.
        let isUrgent =
            status.logicalClients != now.view.status?.logicalClients
            || status.leaderZone != now.view.status?.leaderZone
            || status.lease != now.view.status?.lease
            || status.hasLocalCommits != now.view.status?.hasLocalCommits
            || status.hasNamedMode != now.view.status?.hasNamedMode
            || status.slotWarnings != now.view.status?.slotWarnings ?? []
            || status.failoverSlots != now.view.status?.failoverSlots ?? []
            || status.archive?.json != now.view.status?.archive?.json
            || status.backupTimeline != now.view.status?.backupTimeline
            || status.backups != now.view.status?.backups ?? []
            || !world.pendingRemovals.isEmpty
        let logical = world.settings.slots.permanentLogical.map(\.name)
        if let known = now.view.status, !status.isNews(after: known, logical: logical), !isUrgent { return .upToDate }
        let next = world.upkeep.nextStatusAt
        if world.now < next, !isUrgent { return .later(next) }
        return .write(
            ClusterChange(if: world.leaderIsOurs(now.term.fence) + backups.conditions, [.putStatus(status)]),
            because: backups.why)
    }
}
