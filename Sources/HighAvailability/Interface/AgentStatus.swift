public import ClusterModel

/// What an agent reports about itself. The state machine makes it, the runtime publishes it, and the REST API serves it
/// without I/O.
///
/// It also has the fields of ``PeerStatus``, which are those that other members decide by.
@dynamicMemberLookup
public struct AgentStatus: Sendable {
    public var peer: PeerStatus
    public var scope: String
    /// The role as the agent knows it (`sample` may know better).
    public var role: MemberRole
    /// The last sample of PostgreSQL; nil while it does not answer.
    public var sample: PostgresSample?
    /// PostgreSQL has not answered the agent's queries since, so only the sample's role is still believed.
    public var isSampleOld = false
    public var health = HealthStatus()
    /// The last view of the store.
    public var view: ClusterView?
    /// The last view before the store lost the cluster's keys, until they are back.
    var viewBeforeLoss: ClusterView?
    public var storeLastSeen: WallTime?
    /// Since when the store could not notify the agent of changes; nil if it can. Then the view is up to date.
    public var storeSilentSince: Instant?
    /// A request that the store refuses, with the key and the remedy.
    public var storeRefusal: String?
    /// Until then the leader key is certainly ours.
    public var leaderUntil: Instant?
    /// The term we hold, or held last.
    public var term: Fence?
    /// The leadership goes on without the store: ours because of the others' grants, or another member's because of
    /// our grant.
    public var isFailsafeActive = false
    /// `failsafe_mode` is on.
    public var isFailsafeOn = false
    public var ttl: Duration
    /// How long the leader's lease lasts after a renewal: `ttl`, or less, as in Consul.
    public var leaseLasts: Duration
    public var loopWait: Duration
    public var maximumLagOnFailover: UInt64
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
    public var pendingRestart: JSONObject?
    public var scheduledRestart: JSONObject?
    public var outdatedPrograms: [OutdatedProgram] = []
    /// This leader reaches neither the store nor a synchronous standby, so no commit can complete.
    public var isCutOff = false
    /// This standby cannot get onto the timeline of its running leader.
    package var isStuck = false
    /// How often the other members want to hear from this one; nil: as the lease needs it.
    public var beatsEvery: Duration?
    public var silences = SilenceReport()
    package var logicalReplication = LogicalReplicationStatus()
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
    /// The archive has this leader's commits up to that time.
    package var archivedUntil: WallTime?
    /// The configured backup jobs, and the latest run of each that has had one.
    public var backupJobs: [BackupJob] = []
    public var backupRuns: [BackupRun] = []
    /// The replication slots that will fill the disk within a day.
    public var tightSlots: [TightSlot] = []
    /// `MemberIdentity.instance`.
    public var instance = ""

    public init(name: String, scope: String) {
        self.peer = PeerStatus(name: name, askedAt: .distantPast)
        self.scope = scope
        self.role = .uninitialized
        self.ttl = SettingsTable.duration("ttl")
        self.leaseLasts = self.ttl
        self.loopWait = SettingsTable.duration("loop_wait")
        self.maximumLagOnFailover = UInt64(SettingsTable.number("maximum_lag_on_failover"))
        self.nextRunBy = .distantPast
        self.decisions = []
        self.checkpointAfterPromotePending = false
    }

    public subscript<Value>(dynamicMember path: WritableKeyPath<PeerStatus, Value>) -> Value {
        get { peer[keyPath: path] }
        set { peer[keyPath: path] = newValue }
    }
}

extension AgentStatus {
    /// What to show an operator: a store without the cluster's keys says nothing about the leader in failsafe mode.
    package func shown(_ view: ClusterView) -> ClusterView {
        isFailsafeActive && view.leader == nil ? viewBeforeLoss ?? view : view
    }

    /// When the newest complete backup began, in `wal_archive` or by a job.
    public var lastBackupAt: WallTime? {
        (backupRuns.filter { !$0.isRehearsal }.map(\.succeededAt) + [archive.report.lastBackupAt]).compactMap(\.self)
            .max()
    }
}
