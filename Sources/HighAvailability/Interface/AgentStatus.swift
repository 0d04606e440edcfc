public import ClusterModel

/// What an agent reports about itself. The state machine makes it, the runtime publishes it, and the REST API serves it
/// without I/O.
public struct AgentStatus: Sendable {
    public var name: String
    public var scope: String
    public var state: MemberState
    /// The role as the agent knows it (`sample` may know better).
    public var role: MemberRole
    /// The last sample of PostgreSQL; nil while it does not answer.
    public var sample: PostgresSample?
    /// PostgreSQL has not answered the agent's queries since, so only the sample's role is still believed.
    public var isSampleOld = false
    /// The clients of this primary's WAL that are not members.
    public var walClients: [WALClient] = []
    public var health = HealthStatus()
    /// See ``PeerStatus``.
    public var hasPassedLogin = false
    public var claimsRewind = false
    package var lostCluster: RememberedCluster?
    package var stopsIsolatedAfter: Duration?
    /// The last view of the store.
    public var view: ClusterView?
    public var storeLastSeen: WallTime?
    /// Since when the store could not notify the agent of changes; nil if it can. Then the view is up to date.
    public var storeSilentSince: Instant?
    /// A request that the store refuses, with the key and the remedy.
    public var storeRefusal: String?
    /// Until then the leader key is certainly ours.
    public var leaderUntil: Instant?
    /// The term we hold, or held last.
    public var term: Fence?
    public var isPaused: Bool
    /// The leadership goes on without the store: ours because of the others' grants, or another member's because of
    /// our grant.
    public var isFailsafeActive = false
    /// The version of the failsafe list by which we lead; nil if we do not lead.
    public var failsafeList: EntryVersion?
    /// How many members this agent has removed from the roster since it started.
    public var removals: Int64 = 0
    /// The grant that keeps this member from competing in failsafe mode.
    public var grant: GrantRecord?
    /// `failsafe_mode` is on.
    public var isFailsafeOn = false
    /// The timeline of the data, running or not.
    public var timeline: Timeline?
    /// The newest term heard of.
    public var newestFence = Fence.none
    public var ttl: Duration
    /// How long the leader's lease lasts after a renewal: `ttl`, or less, as in Consul.
    public var leaseLasts: Duration
    public var loopWait: Duration
    public var maximumLagOnFailover: UInt64
    /// As reported to the other members: with `nofailover` if a setting keeps this member from leading.
    public var tags: Tags
    /// Why this member should not lead, each in a few words.
    public var keptFromLeadingBy: [String] = []
    /// See ``PeerStatus``.
    public var databases = DatabaseFacts()
    public var resumes = false
    /// The parameters of the running server.
    public var parameters: [ServerParameter] = []
    /// Settings that are not in effect here, each with the reason.
    public var configurationRemarks: [String] = []
    /// What a failover would need, and has not worked when the agent tried it.
    package var failedTrials: [FailedTrial] = []
    /// See ``MemberDetails/admission`` and ``MemberDetails/reloads``.
    package var admission: String?
    package var reloads = 0
    package var hasRulesByRole = false
    /// The remark that the last reload of the configuration file has failed; nil if it has not.
    public var reloadFailure: String?
    /// When the agent's certificates expire, by file.
    public var certificateEnds: [String: WallTime] = [:]
    public var systemIdentifier: String?
    public var pendingRestart: JSONObject?
    public var scheduledRestart: JSONObject?
    public var outdatedPrograms: [OutdatedProgram] = []
    public var guardCoverage: GuardCoverage
    /// PostgreSQL on this member can accept no write.
    public var acceptsNoWrites: Bool
    /// PostgreSQL accepts connections. Directly after its start that is known before there is a sample.
    public var isAccepting = false
    /// This leader reaches neither the store nor a synchronous standby, so no commit can complete.
    public var isCutOff = false
    /// This standby cannot get onto the timeline of its running leader.
    package var isStuck = false
    /// This member has left the last leader's stream, so that its vote counts.
    public var hasLetGo = false
    /// The version of `/sync` for which it votes.
    public var ballot: EntryVersion?
    /// The term whose leader does not answer this member; nil if it does.
    public var silentTerm: Fence?
    /// How often the other members want to hear from this one; nil: as the lease needs it.
    public var beatsEvery: Duration?
    public var silences = SilenceReport()
    /// A copy of a logical slot is missing here, or is not known to be complete. Its client would lose its position if
    /// this member led.
    public var hasUnprovenSlots = false
    /// See `PeerStatus.keepsTimeline`.
    package var keepsTimeline = false
    /// See `PeerStatus.remoteTimeline`.
    package var remoteTimeline: Timeline?
    package var logicalReplication = LogicalReplicationStatus()
    /// The permanent and failover slots from which logical clients could continue on this member.
    public var readySlots: [String] = []
    /// Why this leader refused the last switchover or failover. The member that received the request reads it here.
    public var refusedSwitchover: String?
    /// This leader hands over, or has just done so.
    public var handover: HandoverNotice?
    /// This member prepares to take over from the leader.
    public var candidacy: CandidateReport?
    /// The long job that runs, in words (`cloning from pg1`), with its progress.
    public var job: String?
    public var progress: JSONObject?
    /// Why no new copy of the data can be made: what is missing on the disk.
    public var lackOfRoom: String?
    /// A warning about the recovery command that PostgreSQL is waiting for, or is running without.
    public var recoveryWarning: String?
    /// A former leader may still accept writes.
    public var unfencedWarning: String?
    /// The next time the state machine wants to be woken. `GET /liveness` judges by it.
    public var nextRunBy: Instant
    /// The newest decisions, oldest first.
    public var decisions: [Decision]
    /// Whether the leader's checkpoint after its promotion is still to be done.
    public var checkpointAfterPromotePending: Bool
    public var storeMigration = StoreMigrationStatus()
    /// What this member is doing for the cut-over of an in-place restore, in words.
    public var restoreStep: String?
    /// The partner site, if this member is the leader.
    package var partner: PartnerStatus?
    var activity = MemberActivity.Source()
    /// See ``SiteReport``.
    var endOfWAL: LSN?
    var upstreamTrouble: String?
    public var budget = WALBudget()
    public var disks = DiskWatch()
    public var archive = ArchiveWatch()
    /// The configured backup jobs, and the latest run of each that has had one.
    public var backupJobs: [BackupJob] = []
    public var backupRuns: [BackupRun] = []
    /// `watchdog.mode` is `required`, and the device cannot be used.
    public var watchdogFailed = false
    /// The replication slots that will fill the disk within a day.
    public var tightSlots: [TightSlot] = []
    /// `MemberIdentity.instance`.
    public var instance = ""

    public init(name: String, scope: String) {
        self.name = name
        self.scope = scope
        self.state = .unknown
        self.role = .uninitialized
        self.isPaused = false
        self.ttl = SettingsTable.duration("ttl")
        self.leaseLasts = self.ttl
        self.loopWait = SettingsTable.duration("loop_wait")
        self.maximumLagOnFailover = UInt64(SettingsTable.number("maximum_lag_on_failover"))
        self.tags = Tags()
        self.guardCoverage = .unfenced
        self.acceptsNoWrites = false
        self.nextRunBy = .distantPast
        self.decisions = []
        self.checkpointAfterPromotePending = false
    }
}

extension AgentStatus {
    /// When the newest complete backup began, in `wal_archive` or by a job.
    public var lastBackupAt: WallTime? {
        (backupRuns.filter { !$0.isRehearsal }.map(\.succeededAt) + [archive.report.lastBackupAt]).compactMap(\.self)
            .max()
    }
}
