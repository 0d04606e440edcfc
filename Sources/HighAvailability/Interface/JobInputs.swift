package import ClusterModel

/// What a job needs to know of the machine's state, as it is when the job begins. The runtime and the simulator both use only this.
package struct JobInputs: Sendable {
    /// The leader, from which a standby gets copies of logical slots; nil if there is none.
    package let leader: UpstreamTarget?
    /// The connection URLs of the other members' servers.
    package let otherServers: [String]
    /// The cluster's, as the store has it; nil before the cluster is registered.
    package let systemIdentifier: String?
    /// The value of `synchronized_standby_slots` to write; nil: the administrator's own.
    package let standbySlots: String?
    package let copiesLogicalSlots: Bool
    /// The permanent slots that a starting standby copies from the leader's files.
    package let slotsToCopy: [String]
    /// Copies of logical slots that a promotion has to drop.
    package let doomedSlots: [String]
    /// Whether a standby without an upstream may read the remote cluster's archive.
    package let trustsRemoteArchive: Bool
    /// Whether a standby does without `restore_command` for a switchover.
    package let bypassesArchive: Bool
    /// Whether a standby grants queries no delay while it catches up.
    package let suspendsArchiveDelay: Bool
    /// Settings of a standby's recovery that have no effect, because their commands do not end.
    package let leftOut: Set<RecoveryCommand>
    /// What the leader has published.
    package let archiveProgress: ArchiveProgress?
    /// The timeline of a running standby.
    package let standbyTimeline: Timeline?
    /// Whether that standby has no stream.
    package let streamsNothing: Bool
    /// How far a running standby has replayed, without its present stream.
    package let replayed: LSN?
    /// Whether the data has left the leader's history at a position that is not known.
    package let isForked: Bool
    /// Whether the data was found to have WAL that the leader lacks.
    package let hasDiverged: Bool
    /// The primary with which a standby is compared before it starts.
    package let referenceForStart: UpstreamTarget?
    /// Files that the archive should have.
    package let archivedSamples: [String]
    /// The timeline that the archive must not have, and the same if it does.
    package let foreignTimeline: Timeline?
    package var strayTimeline: Timeline?
    /// The primary whose history a standby must be given, because of an in-place restore.
    package let restoredPrimary: UpstreamTarget?
    /// The timelines that a standby may follow instead of the newest, which is that of a revoked restore; the best first.
    package let formerTimelines: [Timeline]?
    package let unwantedTimeline: Timeline?
    package let timelineChoice: TimelineChoice
    /// The data by which the start of a synchronous primary was judged. It must not have been replaced since.
    package let judgedData: ControlData?
    /// Whether the leader stops without a successor, which would archive its last WAL.
    package let lacksSuccessor: Bool

    fileprivate init(_ world: World) {
        leader = world.leaderTarget
        otherServers = world.otherMembers.compactMap(\.connURL)
        systemIdentifier = world.view?.systemIdentifier
        standbySlots = world.standbySlots.text
        copiesLogicalSlots = world.logicalSlots.isSynchronizing
        slotsToCopy = world.slotsCopiedByAgent
        doomedSlots = world.doomedByPromotion
        trustsRemoteArchive = world.trustsRemoteArchive
        bypassesArchive = world.bypass.isOn
        suspendsArchiveDelay = world.suspendsArchiveDelay
        leftOut = world.server.recovery.leftOut
        archiveProgress = world.view?.status?.archive
        standbyTimeline = world.isRunningStandby ? world.sample?.timeline : nil
        streamsNothing = world.server.receiving.notStreamingSince != nil
        replayed = world.streamStart ?? world.sample?.replayLSN
        isForked = world.rejoin.isForked
        hasDiverged = world.rejoin.divergedFrom != nil
        referenceForStart = world.referenceForStart
        archivedSamples = world.archivedSamples
        foreignTimeline = world.foreignTimeline
        strayTimeline = world.strayTimeline
        restoredPrimary = world.restoredPrimary
        formerTimelines = world.formerTimelines
        unwantedTimeline = world.unwantedTimeline
        timelineChoice = world.timelineChoice
        judgedData = world.settings.synchronous.isOn ? world.control : nil
        lacksSuccessor = world.handover?.candidates.isEmpty == true
    }
}

/// The periodic work that the machine wants of its caller now, and the limits of work that is under way.
package struct Duties: Sendable {
    package let isServerUp: Bool
    /// Whether the server may be queried. One that was killed may still answer.
    package let maySample: Bool
    /// Whether the primary runs under this member's lease, the cluster's configuration is known, and no write of its files is due.
    package let isPrimarySettled: Bool
    package let checksServer: Bool
    package let checksDisks: Bool
    package let checkInterval: Duration
    /// The role in which the operator's own check runs; nil while it does not.
    package let ownCheckRole: MemberRole?
    package let watchesRecovery: Bool
    /// The timeline that a promotion under way creates.
    package let timelineToCome: Timeline?
    /// Whether there is WAL to survey, and whether the data may be read for that now.
    package let hasWALToSurvey: Bool
    package let maySurvey: Bool
    package let countsArchiveQueue: Bool
    /// Whether base backups have to be noticed that leave no file in `pg_wal`.
    package let watchesBackups: Bool
    /// A timeline to look for in the archive, because the cluster has not reached it.
    package let timelineToSeek: Timeline?
    /// Whether the member that is to lead still receives the last WAL of this primary.
    package let isSuccessorReceiving: Bool
    /// How long a change of the store may take.
    package let commitLimit: Duration
    /// The term in which this member leads, and its lease, for the guard.
    package let term: Fence?
    package let lease: Duration
    /// Whether the job that stops PostgreSQL runs `hold_clients` first, and whether it has no time for any hook.
    package let isStopPlanned: Bool
    package let isStopUrgent: Bool
    /// The primary to which held clients can return.
    package let primaryForClients: String?
    /// Until when an agent that was asked to stop may wait for scripts.
    package let scriptsEnd: Instant?

    fileprivate init(_ world: World) {
        isStopPlanned = world.isStopPlanned
        isStopUrgent = world.isolation.isStopped
        primaryForClients = world.primaryForClients
        scriptsEnd = world.stopping.scriptsEnd
        isServerUp = world.isServerUp
        maySample = isServerUp && !world.server.isKilled && world.job?.job != .bootstrap
        isPrimarySettled =
            world.isRunningPrimary && world.term != nil && world.view?.configuration != nil && world.job == nil
            && !world.server.needsReload
        checksServer = world.checksServer
        checksDisks = world.checksDisks
        checkInterval = world.checkInterval
        let leadsStandbys = world.term != nil && world.settings.standbyCluster != nil
        let isInRecovery = world.sample?.isInRecovery ?? (world.term == nil || leadsStandbys)
        ownCheckRole = !world.runsOwnCheck ? nil : !isInRecovery ? .primary : leadsStandbys ? .standbyLeader : .replica
        watchesRecovery = world.mayRunRecoveryCommands
        timelineToCome = world.timelineToCome
        hasWALToSurvey =
            world.sample?.archiveMode != .off || world.archiveLedger.survey?.kept.isEmpty != true
            || world.skips.needsSurvey(world)
        watchesBackups = world.sample?.archiveMode == .off && world.skips.needsSurvey(world)
        // During a pause, an operator may be rewinding stopped data.
        maySurvey = isServerUp || world.job == nil && !world.isPaused
        countsArchiveQueue = world.isRunningPrimary
        timelineToSeek = isServerUp && world.server.recovery.leftOut.isEmpty ? world.foreignTimeline : nil
        isSuccessorReceiving = world.isSuccessorReceiving
        commitLimit = world.commitLimit
        term = world.term?.fence
        lease = world.term?.deadlines.granted ?? .seconds(30)
    }
}

extension HAMachine {
    package var jobInputs: JobInputs { JobInputs(world) }
    package var duties: Duties { Duties(world) }
    package var identity: MemberIdentity { world.identity }

    /// Whether this member holds the lease, or may need it without delay.
    package var expectsLease: Bool {
        if !world.lease.isNone { return true }
        let isElectionNear = world.view?.leader == nil || world.election.isUnderWay || world.isCandidate
        return isElectionNear || world.mayTakeOver && world.isSynchronous
    }
}
