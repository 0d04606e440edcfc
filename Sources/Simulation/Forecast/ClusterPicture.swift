import CLeaseGuard
package import ClusterModel
package import HighAvailability

/// A snapshot of a real cluster, as its members and its store report it.
package struct ClusterPicture: Sendable {
    package struct Member: Sendable {
        package var status: PeerStatus
        /// `Member.keptFromLeadingBy`.
        package var keptFromLeadingBy: [String] = []
        package var serverVersion: Int?
        /// Whether it answers. Otherwise its host counts as lost.
        package var answers = true
        /// It is stalled now. Whatever the cause, its disk counts as hanging from now on.
        package var isStalled = false
        /// It is stalled because the operator's own check fails.
        package var failsOwnCheck = false
        /// False for Patroni, which keeps the leader key during a stall.
        package var detectsStalls = true

        /// Its agent responds, but PostgreSQL is not running. The simulation keeps it down.
        package var isStopped: Bool { answers && (status.state != .running || status.isInRecovery == nil) }

        package init(_ status: PeerStatus) {
            self.status = status
        }
    }

    /// Each name occurs once.
    package var members: [Member] = []
    /// The member that holds the leader key.
    package var leader: String?
    package var systemIdentifier = ""
    package var configuration = JSONObject()
    /// What the configuration says, without any member's own settings.
    package var settings = MachineSettings()
    package var history = TimelineHistory()
    package var sync = SyncState()
    /// Whether the leader's server or one of its subscriptions completes commits without waiting for a standby.
    package var commitsLocally = false
    /// The last known position of the primary.
    package var position = LSN.zero

    package init() {}

    /// The simulated cluster must not get another mode than the real one has now.
    fileprivate var lastingConfiguration: JSONObject {
        DefaultMode.keepingMode(of: [DefaultMode.key: false], in: configuration)
    }

    /// How long the leader may be stalled; zero: it only warns.
    package var stallLimit: Duration { Self.stallLimit(settings.stallTimeout) }

    /// The limit that a value of `primary_stall_timeout` stands for.
    package static func stallLimit(_ setting: Duration?) -> Duration {
        guard let setting else { return MachineSettings.defaultStallTimeout }
        return setting > .zero ? max(setting, .seconds(2)) : .zero
    }

    /// The replication lag, in bytes, up to which a standby counts as caught up. A busy primary writes much WAL
    /// between two status requests.
    static let closeness: UInt64 = 16 << 20
}

extension SimulatedCluster {
    /// Members that go on from the state of real ones. Each agent has just started again, found its PostgreSQL running,
    /// and resumes its session.
    package convenience init(_ picture: ClusterPicture, seed: UInt64) {
        self.init(ttl: picture.settings.ttl, seed: seed)
        jitter = .milliseconds(3)
        // Real agents give up a silent connection after 2.5 s at the earliest.
        silenceTakes = .milliseconds(2500)
        let version = EntryVersion(created: store.revision, number: store.revision)
        store.initialize = .init(value: picture.systemIdentifier, version: version)
        store.configuration = .init(value: picture.lastingConfiguration, version: version)
        store.history = .init(value: picture.history, version: version)
        var status = ClusterStatus(optime: picture.position)
        status.leaderZone = picture.members.first { $0.status.name == picture.leader }?.status.tags.zone
        store.status = .init(value: status, version: version)
        if picture.sync != SyncState() { store.sync = .init(value: picture.sync, version: version) }
        for member in picture.members {
            let node = add(member, picture)
            // A lost leader may have just renewed its lease, which must not run out while the cluster settles.
            let isLostLeader = node.name == picture.leader && !member.answers
            let session = store.open(lifetime: ttl, at: isLostLeader ? now + ClusterPicture.settling : now)
            node.session = session
            store.members[node.name] = .init(value: entry(of: member, node, session), version: version)
            if node.name == picture.leader { store.leader = .init(value: (node.name, session), version: version) }
        }
        if let leader = picture.leader.flatMap(member) {
            let fence = Fence(era: 0, number: version.created)
            store.terms.append((leader.name, fence))
            if leader.postgres.isWritable, !picture.isPaused {
                arm(leader, fence, LeaseDeadlines(notExpiredBefore: now + ttl, granted: ttl))
                ask(leader, MG_EVENT_MODE, MG_MODE_PRIMARY, fence)
            }
            if picture.settings.standbyCluster != nil { addRemote(copying: leader.name) }
        }
        // WAL up to this position counts as lost if a later leader does not have it.
        let branch = ModelPostgres.Branch(picture.timeline)
        if picture.settings.standbyCluster == nil { clients.highest[branch.number] = (picture.position, now, false) }
        for member in picture.members where member.answers {
            start(self[member.status.name], resume: true)
            if member.status.name != picture.leader { repeatObstacles(of: member) }
            if member.status.databases != DatabaseFacts() {
                deliver(self[member.status.name], .databasesExamined(member.status.databases), after: .milliseconds(5))
            }
        }
    }

    private func add(_ member: ClusterPicture.Member, _ picture: ClusterPicture) -> SimulatedMember {
        let name = member.status.name
        var settings = picture.settings
        settings.tags = member.status.tags
        settings.bootstrapConfiguration = picture.lastingConfiguration
        settings.requiresWatchdog = member.lacksWatchdog
        if !member.detectsStalls { settings.stallTimeout = Duration.zero }
        if member.failsOwnCheck { settings.ownCheckFailures = 1 }
        // Not simulated. Members say themselves whether their logical slots are ready.
        settings.slots.permanent = settings.slots.permanent.filter { $0.kind == .physical }
        settings.backups = nil
        add(name, settings)
        let node = self[name]
        node.cachedConfiguration = picture.configuration
        node.grants = GrantRecord()
        node.hasUnprovenSlots = member.status.hasUnprovenSlots
        node.postgres = ModelPostgres(member, picture, started: newBranch())
        // Replay has come no further when the question is asked.
        node.postgres.run?.replay?.since = now + ClusterPicture.settling
        if node.postgres.run != nil {
            ask(node, MG_EVENT_STARTED, picture.isPaused ? MG_MODE_PAUSED : MG_MODE_REPLICA)
        }
        node.isHostDown = !member.answers
        // Otherwise a stalled leader would replace a lost synchronous standby while the cluster settles.
        node.keepsStandbyNames = member.isStalled && name == picture.leader
        return node
    }

    private func entry(of member: ClusterPicture.Member, _ node: SimulatedMember, _ session: SessionID) -> Member {
        var entry = Member(name: node.name, state: member.status.state)
        entry.connURL = ModelPostgres.connURL(of: node.name)
        entry.apiURL = node.apiURL
        entry.role = member.status.role
        entry.tags = member.status.tags
        entry.knowsSite = member.status.tags.zone != nil
        entry.timeline = member.status.timeline
        entry.xlogLocation = member.status.position
        entry.guardCoverage = member.status.guardCoverage ?? .guarded
        entry.keptFromLeadingBy = member.keptFromLeadingBy
        entry.session = session
        return entry
    }

    func repeatObstacles(of member: ClusterPicture.Member) {
        let node = self[member.status.name]
        if member.lacksWatchdog {
            deliver(node, .watchdogChecked("the member reports that it has none"), after: .milliseconds(5))
        }
        if member.lacksSpace {
            let space = FreeSpace(path: "its data", bytes: node.settings.minimumFreeSpace / 2, holdsWAL: true)
            deliver(node, .diskMeasured([space]), after: .milliseconds(5))
        }
    }
}

extension ClusterPicture {
    package var isPaused: Bool { ClusterMode(configuration: configuration).isPaused }

    /// Whether a member holds the leader key, and responds.
    package var hasLeader: Bool { members.contains { $0.status.name == leader && $0.answers } }

    /// Whether the leader responds and is not stalled. Otherwise its last WAL position is unknown.
    package var hasWorkingLeader: Bool { members.contains { $0.status.name == leader && $0.answers && !$0.isStalled } }

    /// Whether the key `sync` ensures that a member has all acknowledged commits once it is elected.
    package func protectsCommits(on name: String) -> Bool {
        settings.synchronous.isOn && !commitsLocally && !sync.isEmpty && sync.admits(name)
    }

    /// The cluster's timeline.
    var timeline: Timeline {
        let known = members.first { $0.status.name == leader }?.status.timeline
        return known ?? members.compactMap(\.status.timeline).max() ?? history.currentTimeline
    }
}

extension ClusterPicture.Member {
    var lacksWatchdog: Bool { keptFromLeadingBy.contains(Obstacle.watchdog("").reason) }
    var lacksSpace: Bool { keptFromLeadingBy.contains(Obstacle.disk(FreeSpace(path: "", bytes: 0)).reason) }
}

extension ModelPostgres.Branch {
    /// The one with this number in a real cluster. The simulator's own branches have positive numbers.
    fileprivate init(_ timeline: Timeline) {
        self.init(timeline: timeline, number: -Int(timeline.number))
    }
}

extension ModelPostgres {
    fileprivate init(_ member: ClusterPicture.Member, _ picture: ClusterPicture, started: Int) {
        self.init()
        let status = member.status
        identifier = picture.systemIdentifier
        isPrepared = true
        branch = Branch(status.timeline ?? picture.timeline)
        controlTimeline = branch.timeline
        past = picture.history.rows.filter { $0.timeline < branch.timeline }.map { (Branch($0.timeline), $0.switchLSN) }
        lsn = min(status.position ?? picture.position, picture.position)
        checkpoint = lsn
        version = member.serverVersion ?? version
        if picture.commitsLocally { synchronousCommit = .local }
        if picture.sync.awaited != nil { standbySlots = ModelStandbySlots() }
        guard member.answers, !member.isStopped, let isInRecovery = status.isInRecovery else {
            // The simulation assumes that the server's problem persists.
            state = status.role == .primary ? .inProduction : .inArchiveRecovery
            startFailures = .max
            cloneEnd = .failed("it was not running before")
            rewindEnd = cloneEnd
            return
        }
        state = isInRecovery ? .inArchiveRecovery : .inProduction
        run = Run(
            isPrimary: !isInRecovery, isAdopted: status.guardCoverage == .adopted,
            upstream: isInRecovery ? upstream(of: status, picture) : nil, started: started)
        // Under load, even a healthy WAL client always lags a little.
        run?.walClients = status.walClients.filter { $0.lag > 1 << 20 }
        guard isInRecovery else {
            let number = picture.sync.standbys.count - picture.sync.quorum
            if number > 0 {
                standbyNames = SynchronousNames(
                    number, of: picture.sync.standbys, isQuorum: picture.sync.quorum > 0)
                isWaiting = true
            }
            return
        }
        if status.isReplayBehind {
            let from = LSN(lsn.bytes - min(status.replayBacklog, lsn.bytes))
            run?.replay = ModelReplay(
                from: from, since: .distantPast,
                wait: status.replayWait,
                isPaused: status.isReplayPaused)
        }
        let lag = picture.position.bytes(aheadOf: lsn)
        // Patroni does not always say whether it streams.
        isCutOff = !status.isStreaming && (status.guardCoverage != nil || lag > 0)
        isStreaming = !isCutOff
        // The leader does not list a standby that lags, and the simulation must not let it catch up and join the list.
        let isUnlisted = picture.sync.awaited?.admits(status.name) == false && !status.tags.isNoFailover
        isReplicationHeld = lag > (isUnlisted ? 0 : ClusterPicture.closeness)
    }

    private func upstream(of status: PeerStatus, _ picture: ClusterPicture) -> String? {
        if status.name != picture.leader { return picture.leader }
        return picture.settings.standbyCluster == nil ? nil : RemoteCluster.name
    }
}
