import ClusterModel

/// The transactions that create the leader key. Each is refused if a key has changed on which its claim depends.
extension Claim {
    struct Transaction {
        var change: ClusterChange
        var isPrepared = false
        var marker: PromotionMarker?
    }

    func transaction(_ world: World, _ view: ClusterView) -> Transaction {
        switch grounds {
        case .bootstrapped(let control): return Transaction(change: first(control, world, view))
        case .migrating(let mark, let next): return Transaction(change: copy(mark, into: next, world, view))
        case .inherited(let leader, let session): return Transaction(change: move(leader, from: session, world, view))
        case .handedOver(let release):
            // The transaction compares all that the leader's report could be wrong about.
            var view = view
            view.statusVersion = release.statusVersion
            view.sync = release.sync
            view.syncVersion = release.syncVersion
            return prepared(world, view)
        case .elected, .named, .ordered, .primary, .standbyCluster, .retaken:
            let isPrepared = grounds != .retaken && identifier == nil && world.isPreparedCandidate
            return isPrepared ? prepared(world, view) : Transaction(change: succession(world, view))
        }
    }

    /// Takes the leader key of an existing cluster.
    private func succession(_ world: World, _ view: ClusterView) -> ClusterChange {
        // The position in the store must be the one that this member compared itself with. The view may be older than
        // another member's whole term.
        var change = ClusterChange(
            if: [.leaderAbsent, .statusVersion(view.statusVersion), .migrationVersion(view.migrationVersion)],
            [.acquireLeader])
        // A migration of the last leader ends with its lease. Its switch compares this key.
        if view.migration?.state == .leaving { change.add(.putMigration(nil)) }
        settleRequest(in: &change, world, view)
        register(in: &change, world, view)
        updateStatus(in: &change, world, view)
        settleFailsafeList(in: &change, world, view)
        world.addEra(to: &change, view)
        // The records of timelines return with the leader key. This agent may end before it could write them
        // afterwards, and no other member may remember them.
        let lost = world.rollback.loss.flatMap { world.lostPromotions($0, view) }
        if let promotions = world.revokingRestores(in: lost ?? view.promotions) ?? lost {
            change.add(.putPromotions(promotions))
        }
        return change
    }

    /// Takes the leader key as if it were free, but from the session of this server's previous agent, and only in the pause.
    private func move(_ leader: ClusterView.Leader, from session: SessionID, _ world: World, _ view: ClusterView)
        -> ClusterChange
    {
        var change = succession(world, view)
        change.conditions.removeAll { $0 == .leaderAbsent }
        change.conditions += [
            .leaderOwner(session), .leaderVersion(leader.version), .configurationVersion(view.configurationVersion),
        ]
        change.writes.removeAll { $0 == .acquireLeader }
        if world.eraToWrite(view) == nil {
            change.add(.putEra(world.eraForMove(view)), if: .eraVersion(view.eraVersion))
        }
        change.writes += [.moveLeader, .moveMember(world.describedMember, from: session)]
        return change
    }

    /// Removes the switchover or failover that this claim answers.
    private func settleRequest(in change: inout ClusterChange, _ world: World, _ view: ClusterView) {
        guard let request, view.failover == request else { return }
        // During a pause the request is the reason for the promotion, and is removed after it.
        let staysUntilPromoted = world.isPaused && request.candidate == world.me
        change.add(
            .putFailover(staysUntilPromoted ? FailoverRequest(candidate: request.candidate) : nil),
            if: .failoverVersion(view.failoverVersion))
    }

    /// Registers the cluster if the store has lost it, and gives the key `sync` a new version.
    private func register(in change: inout ClusterChange, _ world: World, _ view: ClusterView) {
        let isLost = view.initialize == .absent && world.rollback.loss != nil
        let identifier = identifier ?? (isLost ? world.systemIdentifier : nil)
        if let identifier {
            change.add(.putInitialize(identifier), if: view.initialize == .absent ? .initializeAbsent : nil)
            if view.configuration == nil, let configuration = world.firstConfiguration {
                change.add(.putConfiguration(configuration), if: .configurationVersion(view.configurationVersion))
            }
        }
        if identifier != nil, let sync = world.syncToRegister(view) {
            change.add(.putSync(sync), if: .syncVersion(view.syncVersion))
        } else if view.syncVersion != nil {
            // The version of `/sync` is the ballot: votes of an earlier vacancy name another one.
            var sync = world.isSynchronous ? world.syncInForce : view.sync
            // The deposed leader leads again.
            if sync.leader == world.me { sync.ended = nil }
            change.add(.putSync(sync), if: .syncVersion(view.syncVersion))
        }
    }

    /// Writes what the next election must know if this term ends before its first record.
    private func updateStatus(in change: inout ClusterChange, _ world: World, _ view: ClusterView) {
        var status = view.status ?? ClusterStatus()
        status.acknowledged = AcknowledgedRules.afterElection(world)
        if !world.hasAllWALOfLeader { status.logicalClients = world.logicalClientsAfterElection(view) }
        if !world.isStandbyCluster { status.unfenced = world.unfencedRecordAsLeader }
        if status != view.status ?? ClusterStatus() { change.add(.putStatus(status)) }
    }

    /// Who had to turn away from the last leader follows from this list, and their answers count for this version.
    private func settleFailsafeList(in change: inout ClusterChange, _ world: World, _ view: ClusterView) {
        if view.failsafeVersion != nil || world.isFailsafeOn {
            change.conditions.append(.failsafeVersion(view.failsafeVersion))
        }
        if let list = view.failsafeList, list.majorityLeader != nil {
            // A leader that takes its key again still relies on its majority.
            change.add(.putFailsafe((grounds == .retaken ? list : list.unanimous).stored))
        }
    }

    /// The transaction of a switchover's candidate. It takes the leader key and announces the promotion at once.
    private func prepared(_ world: World, _ view: ClusterView) -> Transaction {
        var change = succession(world, view)
        change.conditions += [
            .failoverVersion(view.failoverVersion), .promotionsVersion(view.promotionsVersion),
            .configurationVersion(view.configurationVersion),
        ]
        let marker = world.markerOfCandidate(view)
        let isAlone = marker != nil && world.leadsAloneFirst(after: view.sync)
        change.writes.removeAll { if case .putSync = $0 { true } else { false } }
        if isAlone || view.syncVersion != nil {
            change.add(.putSync(isAlone ? SyncState(leader: world.me) : view.sync), if: .syncVersion(view.syncVersion))
        } else if world.isSynchronous {
            // The leader's first write of that key may have arrived late.
            change.conditions.append(.syncVersion(nil))
        }
        if let marker {
            let former = isAlone ? view.sync : nil
            change.add(
                .putPromotions(world.promotions(announcing: marker.timeline, as: marker.fence, replacing: former)))
        }
        return Transaction(change: change, isPrepared: true, marker: marker)
    }

    /// Takes the leader key of a new cluster, and registers the cluster unless `post_bootstrap` must still run. Until then
    /// `initialize` says that a bootstrap is in progress.
    private func first(_ control: ControlData, _ world: World, _ view: ClusterView) -> ClusterChange {
        var change = world.bootstrap.needsScript ? ClusterChange(if: [], []) : world.registration(control, view)
        change.conditions.append(world.bootstrap.version.map { .initializeVersion($0) } ?? .initializeAbsent)
        change.add(.acquireLeader, if: .leaderAbsent)
        // An operator has removed `initialize` to begin again, possibly from a backup of the same cluster.
        if view.status?.acknowledged != nil { change.add(.putStatus(ClusterStatus())) }
        world.addEra(to: &change, view)
        return change
    }

    /// Writes the permanent keys and takes the leader key in a store that has no keys of this cluster, or only those of a
    /// cancelled migration.
    private func copy(_ mark: MigrationMark, into next: ClusterView, _ world: World, _ view: ClusterView)
        -> ClusterChange
    {
        var conditions: [ClusterCondition] = [.leaderAbsent, .migrationVersion(next.migrationVersion)]
        if next.migration == nil {
            conditions += [.initializeAbsent, .configurationVersion(nil), .historyVersion(nil)]
        }
        let writes: [ClusterWrite?] = [
            .putEra(mark.era), .putMigration(mark), view.systemIdentifier.map { .putInitialize($0) },
            view.configuration.map { .putConfiguration($0) }, .putStatus(view.status ?? ClusterStatus()),
            .putHistory(view.history ?? TimelineHistory()), .putPromotions(view.promotions),
            .putMember(world.describedMember, exists: false), .acquireLeader,
            view.syncVersion == nil ? .removeSync : .putSync(view.sync),
            view.failsafeList.map { .putFailsafe($0.stored) }, .putRollingRestart(view.rollingRestart),
        ]
        let others = view.otherKeys.sorted { $0.key < $1.key }.map { ClusterWrite.putOther(key: $0.key, $0.value) }
        return ClusterChange(if: conditions, writes.compactMap(\.self) + others)
    }
}

extension ClusterChange {
    mutating func add(_ write: ClusterWrite, if condition: ClusterCondition? = nil) {
        writes.append(write)
        if let condition { conditions.append(condition) }
    }
}

extension World {
    /// The dynamic configuration with which a cluster begins: the last one that was seen, or `bootstrap.dcs`.
    var firstConfiguration: JSONObject? { memory.configuration ?? settings.bootstrapConfiguration }

    /// The `/sync` that returns together with the leader key, if the store has lost it; nil: none is needed.
    /// Without it, members that have started since could lead without what a former primary has acknowledged.
    func syncToRegister(_ view: ClusterView) -> SyncState? {
        guard isSynchronous, view.sync.isEmpty else { return nil }
        if !syncInForce.isEmpty { return syncInForce }
        // No member knows any more which standbys have everything. The last leader has it.
        return SyncState(leader: me)
    }
}
