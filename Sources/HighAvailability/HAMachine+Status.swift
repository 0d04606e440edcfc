package import ClusterModel

extension HAMachine {
    /// The last answer of the rules, for as long as it holds.
    public struct Standing: Hashable, Sendable {
        public var text: String
        public var isWarning: Bool
        /// Whether all is well and there is nothing to do.
        public var isQuiet: Bool

        public init(text: String, isWarning: Bool, isQuiet: Bool) {
            self.text = text
            self.isWarning = isWarning
            self.isQuiet = isQuiet
        }
    }

    /// The answers of a member that has nothing to do.
    private static let quietRules: Set<RuleCode> = [
        "primary.leading", "standbyLeader.leading", "pause.leading", "follow.streaming",
    ]

    /// What this member does now, or why it does nothing.
    public var standing: Standing? {
        lastVerdict.map {
            Standing(text: $0.text, isWarning: $0.weight == .warning, isQuiet: Self.quietRules.contains($0.rule))
        }
    }

    /// The members that could take over from this leader now, the best first, and why the others could not.
    package var successors: (fit: [String], refused: [(name: String, why: String)]) {
        let (fit, reasons) = CandidateChoice.candidatesNow(world)
        return (fit, reasons.map { (name: $0.name, why: $0.objection.text) })
    }

    /// What this agent reports about itself.
    public var status: AgentStatus {
        var status = AgentStatus(name: world.me, scope: world.identity.scope)
        let member = world.describedMember
        status.instance = world.identity.instance
        status.state = member.state
        status.role = member.role ?? .uninitialized
        status.sample = world.isServerUp ? world.sample : nil
        status.isSampleOld = world.isSampleOld
        status.walClients = world.walClients
        status.logicalReplication = world.logicalReplicationStatus
        status.health = world.health.status
        status.hasPassedLogin = world.loginProof.hasPassed
        status.claimsRewind = world.rewindTurn.isClaimed
        status.lostCluster = world.lostCluster
        status.stopsIsolatedAfter = world.stopsIsolatedAfter
        status.view = world.view
        status.storeLastSeen = world.store.lastSeen
        status.storeSilentSince = world.store.unwatchedSince
        status.storeRefusal = world.store.refusals.text(at: world.now)
        status.leaderUntil = world.isMakingCluster ? nil : world.term?.deadlines.quit
        status.term = world.term?.fence ?? world.guardian.armedTerm
        status.isPaused = world.isPaused
        status.isFailsafeActive = world.failsafe.isActive || world.namedGrant != nil
        status.grant = world.namedGrant
        status.failsafeList = world.failsafeList
        status.removals = world.memory.members.removals
        status.isFailsafeOn = world.isFailsafeOn
        status.newestFence = world.memory.newestFence
        status.timeline = world.reportedTimeline
        status.ttl = world.settings.ttl
        status.leaseLasts = min(world.settings.ttl, world.store.facts?.granted ?? world.settings.ttl)
        status.loopWait = world.settings.loopWait
        status.maximumLagOnFailover = world.settings.maximumLagOnFailover
        status.tags = world.publishedTags
        status.keptFromLeadingBy = world.obstacles.map(\.reason)
        status.databases = world.databases
        status.resumes = ResumeRules.asksForHeadStart(world)
        status.watchdogFailed = world.reportsWatchdogFailure
        status.systemIdentifier = world.systemIdentifier
        status.pendingRestart = world.sample?.pendingRestart
        status.scheduledRestart = member.scheduledRestart
        status.outdatedPrograms = world.outdatedPrograms
        status.guardCoverage = member.guardCoverage ?? .unfenced
        status.acceptsNoWrites = world.acceptsNoWrites
        status.isAccepting = world.isAccepting
        status.isCutOff = world.isCutOff
        status.isStuck = member.isStuck
        status.hasLetGo = world.hasLetGo
        status.ballot = status.hasLetGo ? world.view?.syncVersion : nil
        status.silentTerm = world.leaderHealth.unreachableTerm
        status.beatsEvery = world.beatsEvery
        status.silences = world.leaderHealth.report.current(at: world.wall)
        status.keepsTimeline = world.keepsTimeline
        status.remoteTimeline = world.remoteTimeline
        status.hasUnprovenSlots = !world.unprovenSlots.isEmpty
        status.readySlots = world.readySlots
        status.refusedSwitchover = world.requests.refusal
        status.handover = world.succession.notice
        status.candidacy = world.candidateReport
        status.job = world.job?.job.name
        status.progress = world.job?.progress
        status.nextRunBy = reaction.wakeAt
        status.decisions = recent
        status.activity = activity
        if world.restore.cutOver != nil || world.restoreInForce?.state == .committed {
            status.restoreStep = world.jobs.lastFailure.map { "retrying after a failure: \($0)" } ?? lastVerdict?.text
        }
        status.partner = world.term != nil && world.partner.exists ? world.sites.watch.status : nil
        status.endOfWAL = world.endOfWAL
        status.upstreamTrouble = world.upstreamTrouble
        status.budget = world.budget
        status.disks = world.disks
        status.archive = world.archive
        status.backupJobs = world.backupJobs
        status.backupRuns = status.backupJobs.compactMap(world.lastRun)
        status.lackOfRoom = world.rejoin.lackOfRoom?.text
        status.recoveryWarning = world.recoveryWarning
        status.unfencedWarning = world.unfencedWarning
        status.tightSlots = world.tightSlots
        status.checkpointAfterPromotePending = world.promotion.needsCheckpoint
        status.storeMigration = StoreMigrationStatus(
            prepared: world.migrations.prepared, movedTo: world.migrations.movedTo, running: world.migration?.id,
            step: world.migration?.step, movedAway: world.migrations.movedAway?.id)
        return status
    }

    /// What a peer learns from this agent: the part of ``status`` that an election needs, without the cost of the rest. It
    /// is mutating only to be called in place, because the machine is large.
    package mutating func peerStatus(askedAt: Instant) -> PeerStatus {
        var status = PeerStatus(name: world.me, askedAt: askedAt, state: world.reportedState)
        let sample = world.isServerUp ? world.sample : nil
        status.role = world.memberRole.reported(with: sample, inStandbyCluster: world.isStandbyCluster)
        status.isInRecovery = sample?.isInRecovery
        status.isStreaming = sample?.replicationState == .streaming && !world.isSampleOld
        status.receivedPosition = sample?.receiveLSN
        status.replayBacklog = sample?.replayBacklog ?? 0
        status.isReplayPaused = sample?.isReplayPaused ?? false
        status.replayWait = sample?.replayWait
        status.isStalled = world.health.status.confirmedStall != nil
        status.failsLogins = world.health.status.stall?.isOfLogins == true
        status.hasPassedLogin = world.loginProof.hasPassed
        status.claimsRewind = world.rewindTurn.isClaimed
        status.lostCluster = world.lostCluster
        status.stopsIsolatedAfter = world.stopsIsolatedAfter
        status.timeline = world.reportedTimeline
        status.position = world.isSampleOld ? nil : sample?.position
        status.tags = world.publishedTags
        status.keptFromLeadingBy = world.obstacles.map(\.reason)
        status.databases = world.databases
        status.resumes = ResumeRules.asksForHeadStart(world)
        status.watchdogFailed = world.reportsWatchdogFailure
        status.isPaused = world.isPaused
        status.guardCoverage = world.guardCoverage
        status.acceptsNoWrites = world.acceptsNoWrites
        status.isAccepting = world.isAccepting
        status.hasLetGo = world.hasLetGo
        status.ballot = status.hasLetGo ? world.view?.syncVersion : nil
        status.silentTerm = world.leaderHealth.unreachableTerm
        status.keepsTimeline = world.keepsTimeline
        status.remoteTimeline = world.remoteTimeline
        status.hasUnprovenSlots = !world.unprovenSlots.isEmpty
        status.readySlots = world.readySlots
        status.refusedSwitchover = world.requests.refusal
        status.handover = world.succession.notice
        status.candidacy = world.candidateReport
        status.newestFence = world.memory.newestFence > .none ? world.memory.newestFence : nil
        status.failsafeList = world.failsafeList?.description
        status.removals = world.memory.members.removals
        if let grant = world.namedGrant {
            status.grantedTo = grant.holder
            status.grantLasts = grant.lasts
        }
        status.systemIdentifier = world.systemIdentifier
        return status
    }
}
