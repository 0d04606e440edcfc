package import ClusterModel

/// Everything that the machine knows. Rules are functions of it.
///
/// Each part owns its fields: only the part's own functions change them, and every rule may read them.
package struct World: Sendable {
    @Shared package internal(set) var identity: MemberIdentity
    @Shared package internal(set) var settings: MachineSettings
    /// When the event came that is being handled, and its random number.
    package private(set) var moment: Moment
    var degraded = DegradedPeriod()

    // The store and the cluster in it.
    @Shared package internal(set) var store: StoreLink
    @Shared package internal(set) var memory = ClusterMemory()
    @Shared package internal(set) var rollback = StoreRollback()
    @Shared package internal(set) var migrations = Migrations()

    // Who leads.
    @Shared package internal(set) var lease = Lease()
    @Shared package internal(set) var succession = Succession()
    @Shared package internal(set) var election = Election()
    @Shared package internal(set) var failsafe = FailsafeState()
    @Shared package internal(set) var grants = Grants()
    @Shared package internal(set) var leaderHealth = LeaderHealth()
    @Shared package internal(set) var restore = RestoreState()
    @Shared var sites = Sites()
    var zoneReturn = ZoneReturn()
    var isolation = Isolation()
    var missingPrimary = MissingPrimary()
    var stays = Stays()

    // This member's PostgreSQL.
    @Shared package internal(set) var guardian = GuardState()
    @Shared package internal(set) var server = LocalServer()
    @Shared package internal(set) var health = ServerHealth()
    var loginProof = LoginProof()
    @Shared package internal(set) var blockers = Blockers()
    @Shared package internal(set) var bypass = ArchiveBypass()
    @Shared package internal(set) var promotion = Promotion()
    @Shared package internal(set) var lineage = Lineage()
    @Shared package internal(set) var jobs = ServerJobs()
    @Shared var scripts = ScriptBackoff()
    @Shared package internal(set) var rejoin = Rejoin()
    @Shared var leaderHistory = LeaderHistory()
    var rewindTurn = RewindTurn()
    @Shared package internal(set) var bootstrap = BootstrapState()
    @Shared package internal(set) var memberSlots = MemberSlots()
    @Shared package internal(set) var logicalSlots = LogicalSlots()
    @Shared package internal(set) var standbySlots = StandbySlots()
    @Shared package internal(set) var standbyPace = StandbyPace()
    @Shared var resumingClients = ResumingClients()
    @Shared package internal(set) var budget = WALBudget()
    @Shared package internal(set) var disks = DiskWatch()
    @Shared package internal(set) var archive = ArchiveWatch()
    @Shared package internal(set) var archiveLedger = ArchiveLedger()
    @Shared var skips = SkippedTimelines()
    /// What was last hidden from `restore_command`; nil if an earlier instance of the agent may have left a list.
    @Shared var hiddenWAL: HiddenWAL? = nil
    var segmentRemedy = SegmentRemedy()
    @Shared package internal(set) var backupDuty = BackupDuty()
    @Shared package internal(set) var synchrony = Synchrony()
    @Shared package internal(set) var confirmations = Confirmations()
    var defaultModeWait = DefaultModeWait()
    @Shared package internal(set) var stateDisk = StateDisk()
    @Shared package internal(set) var callbacks = CallbackRecord()
    package internal(set) var outdatedPrograms: [OutdatedProgram] = []
    /// As the server last showed them.
    package internal(set) var databases = DatabaseFacts()

    // What this member tells others, and hears from them.
    @Shared package internal(set) var peers = PeerTable()
    @Shared package internal(set) var publication = Publication()
    @Shared package internal(set) var serverAddress = ServerAddress()
    @Shared package internal(set) var upkeep = Upkeep()
    @Shared package internal(set) var requests = OperatorRequests()
    @Shared package internal(set) var stopping = Stopping()

    package init(identity: MemberIdentity, settings: MachineSettings, at moment: Moment) {
        self.identity = identity
        self.settings = settings
        self.moment = moment
        self.store = StoreLink(unwatchedSince: moment.now)
    }

    /// Takes the time of the next event. Time never goes back for the rules, in whatever order events are delivered.
    mutating func advance(to next: Moment) {
        moment = Moment(now: max(now, next.now), wall: next.wall, random: next.random)
    }
}

// MARK: - Short names for what rules ask all the time

extension World {
    package var now: Instant { moment.now }
    package var wall: WallTime { moment.wall }
    package var random: UInt64 { moment.random }
    package var me: String { identity.name }
    /// The last view of the store that counts.
    package var view: ClusterView? { store.view }
    /// The last sample of PostgreSQL.
    package var sample: PostgresSample? { server.samples.latest }
    package var job: RunningJob? { jobs.running }
    /// The term in which this member leads and may act.
    package var term: Term? { lease.term }
    package var handover: Handover? { succession.handover }
    /// Whether a planned change of leader is under way. While the candidate prepares or the hooks run, which may take
    /// minutes, the leader goes on as usual.
    var isGivingWay: Bool {
        switch handover?.phase {
        case nil, .preparing?, .asking?: false
        case .choosing?, .checkpointing?, .stopping?, .confirming?, .releasing?: true
        }
    }
    package var migration: StoreMigration? { migrations.running }
    package var isServerUp: Bool { server.isUp }
    /// What pg_control says while nothing runs.
    package var control: ControlData? { server.control }
}
