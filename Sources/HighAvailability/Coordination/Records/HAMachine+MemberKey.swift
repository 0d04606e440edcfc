import ClusterModel

/// What this member says about itself in its own key.
extension HAMachine {
    /// Positions are not worth a write until they have moved by so many bytes. An idle primary logs a few dozen bytes
    /// now and then, and a lag is judged by megabytes.
    static let positionStep: UInt64 = 1024
    /// How long a change of the role or the state waits for the next one. A switchover changes both several times, and
    /// each write would delay it, because the members read the store at that time.
    static let memberChangesTake: Duration = .milliseconds(500)

    /// Writes our key when it has changed enough: soon for the role and the state, once in each `loop_wait` for
    /// positions.
    mutating func keepMemberKey() -> Instant? {
        world.noteServerAddress()
        guard let facts = world.store.facts, let view = world.view, !world.stopping.isLeaving,
            !world.store.isCommitting(.member)
        else { return nil }
        if case .releasing = world.lease.phase { return nil }
        let existing = view.member(world.me)
        if let existing, existing.session != facts.id { return replace(existing, view) }
        world.publication.nameCheck.skip()
        let member = world.describedMember
        if let published = world.publication.member {
            let isChanged = !published.hasSameRole(as: member)
            let since = world.publication.note(isChanged: isChanged, at: world.now)
            var next = since + Self.memberChangesTake
            if !isChanged {
                let moved = member.position?.bytes(aheadOf: published.position ?? .zero) ?? 0
                if moved < Self.positionStep, published.copyProgress == member.copyProgress { return nil }
                next = world.publication.nextPositionAt
            } else if published.connURL != member.connURL || published.knowsLogins != member.knowsLogins
                || published.checkpointAfterPromote != member.checkpointAfterPromote
                || published.archive != member.archive && member.archive?.isActive != true
            {
                // Others wait for these, to copy a new cluster, to be told apart from a namesake, to rewind and to archive.
                next = since
            }
            if world.now < next { return next }
        }
        guard world.now >= world.publication.nextAt else { return world.publication.nextAt }
        world.publication.write(member, nextPositionAt: world.now + world.settings.loopWait)
        commit(ClusterChange(if: [], [.putMember(member, exists: existing != nil)]), .member)
        return nil
    }

    /// Our name is in the store with another session. The key is removed unless an agent with that name answers at its address.
    private mutating func replace(_ existing: Member, _ view: ClusterView) -> Instant? {
        // Even if it is our own address: a copied configuration may name it.
        if !world.publication.nameCheck.isDone, let url = existing.apiURL {
            if world.publication.nameCheck.isRunning { return nil }
            world.publication.nameCheck.begin()
            emit(.probeDuplicate(apiURL: url))
            return nil
        }
        if world.publication.nameCheck.isTaken || world.mayInheritKeys { return nil }
        guard world.now >= world.publication.nextAt else { return world.publication.nextAt }
        guard !world.store.isCommitting(.removeMember), let version = view.memberVersions[world.me] else { return nil }
        world.publication.due(at: world.now + .milliseconds(500))
        commit(ClusterChange(if: [.memberVersion(world.me, version)], [.removeMember(world.me)]), .removeMember)
        return nil
    }

    mutating func memberWritten(_ outcome: ChangeOutcome) {
        world.publication.written(outcome.isCommitted, world.moment)
        // A leader key that is ours, although we do not lead, is taken up with the view that also shows our member key.
        let mayResume = world.lease.phase == .none && (world.store.facts?.isResumed == true || world.isLeaderKeyOurs)
        if !outcome.isCommitted || mayResume || world.view?.member(world.me) == nil { world.store.reads.want() }
    }
}

extension Member {
    /// Whether only positions and the progress of a copy differ. Two different values may still be the same in the store, which takes longer to
    /// find out.
    fileprivate func hasSameRole(as other: Member) -> Bool {
        var other = other
        other.xlogLocation = xlogLocation
        other.receiveLSN = receiveLSN
        other.replayLSN = replayLSN
        other.copyProgress = copyProgress
        return other == self || other.storedValue() == storedValue()
    }
}

extension World {
    var describedMember: Member {
        var member = Member(name: me)
        // Patroni members copy from any leader with a `conn_url`.
        member.connURL = isMakingCluster ? nil : connURL
        member.apiURL = identity.apiURL
        member.proxyURL = identity.proxyURL
        member.unit = identity.unit
        member.version = advertisedVersion
        member.tags = publishedTags
        member.knowsSite = settings.tags.zone != nil
        member.keepsTimeline = keepsTimeline
        if let remoteTimeline, isDisowned(remoteTimeline) { member.remoteTimeline = remoteTimeline }
        member.keptFromLeadingBy = obstacles.map(\.reason)
        // `patronictl pause --wait` returns when the keys report the pause, and operators then stop the agents.
        member.isPaused = isPaused && !awaitsSuspension
        member.guardCoverage = guardCoverage
        member.knowsLogins = marksLogins
        // Without such a PostgreSQL, no term may be ended early.
        let isSafe = sample.map { TakeoverReadiness.isSafe(serverVersion: $0.serverVersion) } ?? true
        member.lease = isSafe ? store.facts?.granted : nil
        if isSynchronous, let sample, !sample.isInRecovery { member.localCommits = sample.localCommits }
        member.state = reportedState
        member.role = memberRole
        if let sample, isServerUp, !isSampleOld {
            member.timeline = sample.timeline
            if missedRestore?.timeline == restore.startedFor { member.replaysToRestore = restore.startedFor }
            if sample.isInRecovery {
                member.receiveLSN = sample.receiveLSN
                member.replayLSN = sample.replayLSN
                member.replicationState = sample.replicationState
                member.isDelayed = sample.replicationState != .streaming && sample.replayWait?.cause == .delay
                member.isStuck = unreachedSwitchpoint != nil
            }
            member.xlogLocation = sample.position
            if let reasons = sample.pendingRestart {
                member.pendingRestart = true
                member.pendingRestartReason = reasons
            }
        }
        if case .clone? = job?.job { member.copyProgress = CopyProgress(job?.progress.map(JSONValue.object)) }
        if promotion.needsCheckpoint, isRunningPrimary { member.checkpointAfterPromote = false }
        member.scheduledRestart = describedRestart
        member.knowsDefaultMode = true
        member.defaultModeObstacle = ownDefaultModeObstacle
        member.serverStart = isServerUp ? sample?.postmasterStartTime : nil
        member.usesLastSettings = server.startSettings.usesLast
        member.outdatedPrograms = outdatedPrograms
        member.archive = describedArchive
        member.runsBackupJobs = !backupJobs.isEmpty
        member.makesArchiveBackups = makesArchiveBackups
        member.backup = backupDuty.own
        // The short stalls of an overloaded host must not add writes to the store.
        if let stall = health.status.stall, stall.isExceeded || stall.lasted >= .seconds(5) {
            member.stall = stall.isDisabling ? .disabling : .lasting
        }
        return member
    }

    private var describedRestart: JSONObject? {
        guard let restart = requests.restart, let at = restart.scheduledAt else { return nil }
        var object: JSONObject = ["schedule": .string(at.iso8601())]
        if let start = requests.restartOf { object["postmaster_start_time"] = .string(start) }
        if let role = restart.role { object["role"] = .string(role.rawValue) }
        if let version = restart.postgresVersion { object["postgres_version"] = .string(version) }
        if restart.onlyPending { object["restart_pending"] = true }
        if let timeout = restart.timeout { object["timeout"] = .integer(timeout.milliseconds / 1000) }
        return object
    }

    /// What the guard does now for the server that runs. Without a server there is nothing that it could stop.
    var guardCoverage: GuardCoverage {
        guard isServerUp, guardian.isReady, guardian.posture != .paused else { return .unfenced }
        guard guardian.isAdopting else { return .guarded }
        // Until a primary that was found has a lease, the guard only waits for one.
        return server.mayAcknowledge && guardian.armedTerm == nil ? .unfenced : .adopted
    }

    /// The state as other members and operators see it.
    var reportedState: MemberState {
        let state = memberState
        guard state == .running else { return state }
        return isShuttingDownByHand ? .stopping : isSampleOld ? .unknown : .running
    }

    var memberState: MemberState {
        if server.isKilled { return .stopping }
        if isMakingCluster, isServerUp { return .initializing }
        switch job?.job {
        case .bootstrap?, .postBootstrap?, .discardBootstrap?: return .initializing
        case .clone?, .rewind?: return .creatingReplica
        case .start?: return isServerUp && sample != nil ? .running : .starting
        case .stop?, .demote?: return .stopping
        case .restart?, .installRestore?: return .restarting
        case .prePromote?, .promote?, .follow?, .reload?, .nameStandbys?, .switchArchive?, .checkRestore?, nil: break
        }
        switch server.phase {
        case .unknown: return .unknown
        case .up: return sample == nil ? .starting : .running
        case .down: return jobs.failedState ?? (server.crashedSince == nil ? .stopped : .crashed)
        }
    }

    /// Whether PostgreSQL accepts connections.
    var isAccepting: Bool { memberState == .running || server.isJustStarted }

    var memberRole: MemberRole {
        if case .promoting = promotion.phase { return .promoted }
        if isServerUp, let sample {
            if !sample.isInRecovery { return term != nil || isPaused ? .primary : .demoted }
            return isStandbyLeader ? .standbyLeader : .replica
        }
        switch server.phase {
        case .down(.empty), .unknown: return .uninitialized
        default: break
        }
        if case .ending = lease.phase { return .demoted }
        if term != nil, isStandbyCluster { return .standbyLeader }
        if term != nil { return publication.role == .primary ? .primary : .replica }
        return publication.role == .primary || publication.role == .demoted ? .demoted : .replica
    }
}
