public import ClusterModel

/// The number of an effect. Every effect that has one ends with exactly one event.
public struct EffectID: Hashable, Sendable {
    public var number: UInt64

    public init(_ number: UInt64) {
        self.number = number
    }
}

/// The number of a request that waits for an answer.
public struct RequestID: Hashable, Sendable {
    public var number: UInt64

    public init(_ number: UInt64) {
        self.number = number
    }
}

/// The time of an event, and a random number. The machine itself reads no clock and draws no random numbers.
public struct Moment: Hashable, Sendable {
    public var now: Instant
    public var wall: WallTime
    public var random: UInt64

    public init(now: Instant, wall: WallTime, random: UInt64 = 0) {
        self.now = now
        self.wall = wall
        self.random = random
    }
}

/// How a resumed session was opened, as far as an earlier instance has recorded it.
public struct SessionOrigin: Hashable, Sendable {
    /// The member's name at that time.
    public var name: String?
    /// The lifetime that was asked for.
    public var lifetime: Duration?

    public init(name: String? = nil, lifetime: Duration? = nil) {
        self.name = name
        self.lifetime = lifetime
    }
}

/// The session with a store.
public struct SessionFacts: Hashable, Sendable {
    public var id: SessionID
    public var granted: Duration
    public var renewalInterval: Duration
    public var isResumed: Bool
    /// Whether the session must be renewed although this member does not lead.
    public var needsIdleRenewal: Bool
    /// The deadlines count from the renewal that was sent so many renewals before the newest one.
    public var intervalsBehind: Int
    /// How much earlier than after ``granted`` the lease of a renewal ends, apart from ``intervalsBehind``.
    public var lag = Duration.zero
    /// Renewals that are closer together than this do not extend the lease sooner.
    public var shortestRenewalInterval = Duration.zero
    /// Whether the store ends sessions much later than their leases, unless ``StoreEffect/expireLeader(_:_:)`` frees the
    /// leader key.
    public var endsLate: Bool
    /// The lifetime that the store would grant a new session now; nil: the same.
    public var offered: Duration?
    /// Nil for a session that this instance has opened.
    public var origin: SessionOrigin?

    public init(
        id: SessionID, granted: Duration, renewalInterval: Duration, isResumed: Bool, needsIdleRenewal: Bool = false,
        intervalsBehind: Int = 0, endsLate: Bool = false
    ) {
        self.endsLate = endsLate
        self.needsIdleRenewal = needsIdleRenewal
        self.intervalsBehind = intervalsBehind
        self.id = id
        self.granted = granted
        self.renewalInterval = renewalInterval
        self.isResumed = isResumed
    }
}

/// The outcome of a renewal; see the store protocol.
public enum RenewalOutcome: Hashable, Sendable {
    case proven(sent: Instant, notExpiredBefore: Instant)
    case gone(String)
    case unknown(String)
}

/// What is in the data directory.
public enum DataDirectoryFacts: Hashable, Sendable {
    /// It does not exist, or is empty.
    case empty
    case initialized(ControlData)
    /// It contains something that cannot be used, and why. It is never touched.
    case unusable(String)
}

/// What runs on the data directory.
public enum ServerFacts: Hashable, Sendable {
    case running(pid: Int32, isAdopted: Bool)
    /// A server that the agent has not started. It may have taken the place of another one.
    case found(FoundServer)
    /// Nothing runs.
    case down(DataDirectoryFacts, exit: String?)
}

/// The promotion that created the timeline of the data. It is kept next to the data, to tell timelines with the same
/// number apart.
public struct PromotionMarker: Hashable, Sendable {
    public var timeline: Timeline
    /// What created it; nil if only the number 0.0 is known, as in the markers of earlier releases.
    package private(set) var origin: TimelineOrigin?
    /// Whether this member's agent wrote it before a promotion of its own. Earlier releases did not record that.
    package private(set) var isOwn = false

    /// The number of the promotion; 0.0 if no agent of this cluster made it.
    public var fence: Fence {
        get { origin?.fence ?? .none }
        set { self = Self(timeline: timeline, fence: newValue) }
    }

    public init(timeline: Timeline, fence: Fence) {
        self.timeline = timeline
        self.origin = fence == .none ? nil : .term(fence)
    }

    package init(own timeline: Timeline, fence: Fence) {
        self.init(timeline: timeline, fence: fence)
        isOwn = true
    }

    package init(timeline: Timeline, origin: TimelineOrigin) {
        self.timeline = timeline
        self.origin = origin
    }
}

/// The logical slots of a member that are complete.
public struct CompleteSlots: Hashable, Sendable {
    public var names: [String]
    /// The term of the leader from which the copies came; nil for a primary's own slots.
    public var leader: Fence?

    public init(_ names: [String] = [], leader: Fence? = nil) {
        self.names = names
        self.leader = leader
    }
}

/// What the agent found when it started.
public struct InstanceStart: Hashable, Sendable {
    public var server: ServerFacts
    public var marker: PromotionMarker?
    /// The last dynamic configuration, from the cache in the data directory.
    public var cachedConfiguration: JSONObject?
    /// Whether an earlier instance saved its session since the host was booted.
    public var hasSavedSession: Bool
    /// Whether replaced data lies next to the data directory, to be removed once the new copy streams.
    public var hasOldData = false
    /// The key `initialize` of a bootstrap that an earlier instance did not finish.
    public var bootstrapVersion: EntryVersion?
    package var failedBootstraps: FailedBootstraps?
    /// The grants of an earlier instance; nil only in tests.
    public var grants: GrantFile?
    /// The record of a migration to another store.
    public var migration: MigrationRecord?
    /// The slot names of members that an earlier instance knew.
    public var slotNames: [String]
    /// The logical slots of this member that an earlier instance knew to be complete.
    public var completeSlots = CompleteSlots()
    /// Whether an earlier instance stopped this primary to follow a remote cluster, and has not started it since.
    public var isDemoted = false
    /// The timeline of our data that is not the remote cluster's with the same number.
    public var twin: Timeline?
    /// Whether an agent has last seen this data as this member's standby, and it is running or has no `standby.signal`.
    public var wasStandby = false
    /// The server from which a stopped standby would stream if it were started with its present files.
    public var lastUpstream: UpstreamTarget?
    /// Whether `postmaster.pid` says that the running server has begun to accept connections.
    public var isServerReady = false
    /// Whether pg_rewind was interrupted: the data is a mixture of two servers'.
    public var isHalfRewound = false
    /// Whether the data was replaced, and had not had everything yet that its leader had.
    public var isIncomplete = false
    /// Whether the data was found to have other WAL than the cluster on the same timeline.
    public var isForked = false
    /// What an earlier instance told the callback scripts last.
    public var lastCall: CallbackCall?

    public init(
        server: ServerFacts, marker: PromotionMarker? = nil, cachedConfiguration: JSONObject? = nil,
        hasSavedSession: Bool = false, bootstrapVersion: EntryVersion? = nil, grants: GrantFile? = nil,
        migration: MigrationRecord? = nil, slotNames: [String] = []
    ) {
        self.bootstrapVersion = bootstrapVersion
        self.slotNames = slotNames
        self.grants = grants
        self.migration = migration
        self.server = server
        self.marker = marker
        self.cachedConfiguration = cachedConfiguration
        self.hasSavedSession = hasSavedSession
    }
}

/// How a job ended.
public enum JobEnd: Hashable, Sendable {
    case done
    /// There is a new data directory (bootstrap, clone, rewind, restore).
    case made(ControlData)
    case failed(String)
    /// Only for a start or a restart: PostgreSQL ended while it started.
    case notStarted(StartFailure)
    case cancelled
    /// Another program has started PostgreSQL on the data directory. ``ServerFacts/found(_:)`` was reported before.
    case overtaken
    /// Only for a clone.
    case noCopy(CopyFailure)
    /// Only for a rewind: it cannot connect to its source, and has changed nothing. That says nothing about the data.
    case noSource(String)
    /// Only for a rewind or a standby's start: it cannot succeed with this data, and has changed nothing.
    case needsClone(String)
    /// Only for a rewind: it has changed a part of the data, which is of no use any more.
    case damaged(String)
    /// Only for a bootstrap: a backup was restored that is of no use, and would be none the next time either.
    case useless(String)
    /// Only for the check of recovered data.
    case sealed(RestoreSeal)
}

/// Why PostgreSQL did not start.
public struct StartFailure: Hashable, Sendable {
    public var text: String
    /// Whether the settings are known with which it ran before, and this start did not use them.
    public var hasLastSettings: Bool

    public init(_ text: String, hasLastSettings: Bool) {
        self.text = text
        self.hasLastSettings = hasLastSettings
    }
}

/// Why there is no new copy of the data.
public struct CopyFailure: Error, Hashable, Sendable {
    public var text: String
    /// Whether there is no data any more that could start. Otherwise the old data is as it was.
    public var isDataGone = false
    /// Whether all methods restored another cluster's backup, as they would the next time.
    public var isUseless = false
    /// Whether a copy did not fit the disks.
    public var lacksRoom = false

    public init(_ text: String) {
        self.text = text
    }
}

/// Everything that can happen to a member.
public enum Event: Hashable, Sendable {
    /// The time has come for which the last reaction asked.
    case wake
    case started(InstanceStart)
    case settings(MachineSettings)
    /// This member has other addresses after a reload.
    case identity(MemberIdentity)
    /// PostgreSQL's settings have changed, or an operator wants them to be applied again.
    case reloadWanted
    /// An operator has reloaded the agent, and may have repaired a script.
    case reloadAsked
    /// A Patroni member reports that it is being promoted.
    case newLeaderAnnounced

    /// From this connection to a store; see ``StoreEvent``.
    case store(StoreLinkID, StoreEvent)

    /// A guard is connected, and ready to start or watch a server. `isPaused`: an earlier instance left it suspended.
    /// `armed`: the term whose deadline it enforces. `isPromoting`: it has given the running server the promote signal.
    /// Comes after `guardEnded` and `guardKnows`, if there are such terms.
    case guardReady(isAdopting: Bool, isPaused: Bool = false, armed: Fence? = nil, isPromoting: Bool = false)
    /// The last term that the guard was given. It refuses older ones, also if `state_dir` and the store have lost that one.
    case guardKnows(Fence)
    /// The same for a term whose deadline can still be changed, with the times of the guard's signals.
    case guardEnforces(Fence, quit: Instant, kill: Instant)
    /// The guard refused to change what it enforces, and why.
    case postureRefused(GuardPosture, String)
    /// The guard enforces what it was told.
    case postureTaken(GuardPosture)
    case guardArmed(Fence)
    /// The guard refused a deadline, and why. `armed`: the term whose deadline it still enforces.
    case guardRefused(String, armed: Fence?)
    /// The guard has ended this term, and never enforces it or an earlier one again.
    case guardEnded(Fence)
    /// The guard stops PostgreSQL on its own.
    case guardStopping(String)
    /// No process of our PostgreSQL is left.
    case guardServerGone
    /// The server whose end is reported next has left `standby.signal`, so a primary's `pg_control` proves no promotion.
    case endedAsStandby
    /// The guard has ended this term while no PostgreSQL was running, so none can start in it.
    case guardIdle(Fence)
    /// Every process of our PostgreSQL has a pending SIGKILL, so none answers a client again. Some have not exited.
    case guardKilled
    case guardLost(String)
    /// Why the configured watchdog cannot be used; nil if it can.
    case watchdogChecked(String?)

    case server(ServerFacts)
    /// Where the running server listens; comes before a sample.
    case listening(ListeningPlace)
    case sample(PostgresSample)
    case sampleFailed(String)
    /// PostgreSQL runs, and does not let the agent log in.
    case sampleRefused(String)
    /// What the files of a running server show, after a sample has failed. `isReady`: it has begun to accept connections.
    case unanswered(ControlData, isReady: Bool)
    case health(HealthReport)
    case loginChecked(EffectID, hasPassed: Bool)
    /// A run of the operator's own check has ended; `failure` is nil if it passed.
    case ownCheckEnded(failure: String?, beganAt: Instant)
    /// The command that the recovery of PostgreSQL waits for now; nil: none.
    case recoveryCalls(RecoveryCall?)
    /// The recovery of PostgreSQL has gone on to another WAL file.
    case replayAdvanced
    /// Why a standby has exited by itself. If a job was waiting for that server, this comes before the job's end.
    case exitExplained(ExitCause)
    /// The free space on each disk that PostgreSQL writes to.
    case diskMeasured([FreeSpace])
    /// The disk of `state_dir` has no free space.
    case stateDirectoryIsFull
    case archiveSeen(ArchiveReport)
    case walSurveyed(WALSurvey)
    case archiveWorkEnded(EffectID, ArchiveWork.Outcome)
    /// Whether the archive has the history file of a timeline that the cluster has not reached.
    case strayTimelineSought(Timeline, isFound: Bool)
    /// Ignored, because ``Effect/makeBackup(_:)`` is no longer emitted.
    case backupEnded(failure: String?)
    /// The same for ``Effect/runBackupJob(_:)``.
    case backupJobEnded(failure: String?)
    /// The diverged data that is kept on this host.
    case keptDataListed([KeptData])
    /// The running programs that differ from the installed ones.
    case programsCompared(outdated: [OutdatedProgram])
    case databasesExamined(DatabaseFacts)
    /// What is in the data directory now; the answer to ``Effect/readData``.
    case dataRead(DataDirectoryFacts)
    case peer(PeerStatus)
    /// A heartbeat of this member is late. It has sent nothing for at least the time `silence`.
    case peerLate(String, silence: Duration = .zero)
    /// After a late one, another has arrived.
    case peerPunctual(String)
    /// A member answers, but reports nothing by itself: a Patroni.
    case peerAnswers(String)
    case peerSilent(String, String)
    /// The connection to this member has ended: the member has closed it, or was silent for long.
    case peerEnded(String, String)
    case jobProgress(EffectID, JSONObject)
    /// The primary that this job stops has written its shutdown checkpoint. It may still wait for its standbys and its archiver.
    case shutDown(EffectID, ControlData)
    /// The WAL senders of the server that this job stops. Repeated for as long as the shutdown waits for them.
    case shutdownWaits(EffectID, ShutdownWait)
    /// `hasTimeline` is false if the archive did not answer in time.
    case archiveAsked(EffectID, hasTimeline: Bool)
    case directStartChecked(EffectID, DirectStartFacts)
    case jobEnded(EffectID, JobEnd)
    /// The running copy does not fit beside the old data; the text says what is missing. `isReady`: if the old data may go,
    /// it goes at once. Answered with `answerCopy`.
    case copyLacksRoom(RequestID, String, isReady: Bool)
    case persisted(EffectID, succeeded: Bool)
    case checkpointed(EffectID, succeeded: Bool)
    /// The hooks before a planned change of leader have ended. `refusal`: the reason if `pre_switchover` refused it.
    case hooksAnswered(EffectID, refusal: String?)
    case upstreamExamined(EffectID, UpstreamAnswer)
    case siteAnswered(String, askedAt: Instant, SiteAnswer)
    /// Whether a server is there: it has taken a connection, or refused it with a reason.
    case serverAsked(EffectID, isThere: Bool)
    /// The replication slots were changed. `failure`: why not all of them.
    case slotsChanged(EffectID, failure: String?)
    case logicalSlotsChanged(EffectID, failure: String?)
    /// Those of the slots that the leader has; nil: it does not tell.
    case leaderSlots(EffectID, [LeaderSlot]?)
    /// `synchronous_standby_names` is in effect, and how much had been written by then; nil: that is not certain.
    case synchronousProved(EffectID, LSN?)
    case duplicateProbed(isAlive: Bool)
    /// The history of the running server's timeline, from its own files.
    case localHistory(EffectID, TimelineHistory?)

    /// A leader that has lost the store asks for a grant. Answered with `answerGrant`.
    case grantAsked(RequestID, GrantRequest)
    /// A candidate asks this member to turn away from the last leader. Answered with `answerGrant`.
    case turnAwayAsked(RequestID, TurnAwayRequest)
    /// A member's answer to our request for a grant.
    case grantAnswered(EffectID, String, GrantAnswer)

    /// The next store was prepared for this migration; nil: there is none any more. `store` is the store's name.
    case prepared(String?, store: String?)
    /// The next store was admitted, but could not be recorded on disk.
    case notPrepared

    case asked(RequestID, OperatorRequest)
    /// SIGTERM or SIGINT: hand the leadership over, stop PostgreSQL, exit.
    case stopAsked
    /// An essential part has failed. The agent exits and leaves PostgreSQL to the guard.
    case failed(String)
}
