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
        status.peer = world.peerStatus(askedAt: world.now)
        status.instance = world.identity.instance
        status.role = member.role ?? .uninitialized
        status.sample = world.isServerUp ? world.sample : nil
        status.isSampleOld = world.isSampleOld
        status.logicalReplication = world.logicalReplicationStatus
        status.health = world.health.status
        status.view = world.view
        status.viewBeforeLoss = world.rollback.loss?.before
        status.storeLastSeen = world.store.lastSeen
        status.storeSilentSince = world.store.unwatchedSince
        status.storeRefusal = world.store.refusals.text(at: world.now)
        status.leaderUntil = world.isMakingCluster ? nil : world.term?.deadlines.quit
        status.term = world.term?.fence ?? world.guardian.armedTerm
        status.isFailsafeActive = world.failsafe.isActive || world.namedGrant != nil
        status.isFailsafeOn = world.isFailsafeOn
        status.ttl = world.settings.ttl
        status.leaseLasts = min(world.settings.ttl, world.store.facts?.granted ?? world.settings.ttl)
        status.loopWait = world.settings.loopWait
        status.maximumLagOnFailover = world.settings.maximumLagOnFailover
        status.pendingRestart = world.sample?.pendingRestart
        status.scheduledRestart = member.scheduledRestart
        status.outdatedPrograms = world.outdatedPrograms
        status.isCutOff = world.isCutOff
        status.isStuck = member.isStuck
        status.beatsEvery = world.beatsEvery
        status.silences = world.leaderHealth.report.current(at: world.wall)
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

    /// The part of ``status`` that other members decide by, without the cost of the rest. It is mutating only to be called in place,
    /// because the machine is large.
    package mutating func peerStatus(askedAt: Instant) -> PeerStatus { world.peerStatus(askedAt: askedAt) }
}

extension World {
    /// What this member tells the others.
    fileprivate func peerStatus(askedAt: Instant) -> PeerStatus {
        var status = PeerStatus(name: me, askedAt: askedAt, state: reportedState)
        let sample = isServerUp ? self.sample : nil
        status.role = memberRole.reported(with: sample, inStandbyCluster: isStandbyCluster)
        status.isInRecovery = sample?.isInRecovery
        status.isStreaming = sample?.replicationState == .streaming && !isSampleOld
        status.receivedPosition = sample?.receiveLSN
        status.replayBacklog = sample?.replayBacklog ?? 0
        status.isReplayPaused = sample?.isReplayPaused ?? false
        status.replayWait = sample?.replayWait
        status.walClients = walClients
        status.isStalled = health.status.confirmedStall != nil
        status.failsLogins = health.status.stall?.isOfLogins == true
        status.hasPassedLogin = loginProof.hasPassed
        status.claimsRewind = rewindTurn.isClaimed
        status.lostCluster = lostCluster
        status.stopsIsolatedAfter = stopsIsolatedAfter
        status.timeline = reportedTimeline
        status.position = isSampleOld ? nil : sample?.position
        status.tags = publishedTags
        status.keptFromLeadingBy = obstacles.map(\.reason)
        status.databases = databases
        status.resumes = ResumeRules.asksForHeadStart(self)
        status.watchdogFailed = reportsWatchdogFailure
        status.isPaused = isPaused
        status.guardCoverage = guardCoverage
        status.acceptsNoWrites = acceptsNoWrites
        status.isAccepting = isAccepting
        status.hasLetGo = hasLetGo
        status.ballot = status.hasLetGo ? view?.syncVersion : nil
        status.silentTerm = leaderHealth.unreachableTerm
        status.keepsTimeline = keepsTimeline
        status.remoteTimeline = remoteTimeline
        status.hasUnprovenSlots = !unprovenSlots.isEmpty
        status.readySlots = readySlots
        status.refusedSwitchover = requests.refusal
        status.handover = succession.notice
        status.candidacy = candidateReport
        status.newestFence = memory.newestFence > .none ? memory.newestFence : nil
        status.failsafeList = failsafeList?.description
        status.removals = memory.members.removals
        if let grant = namedGrant {
            status.grantedTo = grant.holder
            status.grantLasts = grant.lasts
        }
        status.systemIdentifier = systemIdentifier
        return status
    }
}
