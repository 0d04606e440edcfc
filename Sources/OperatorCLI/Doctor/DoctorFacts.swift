import AgentConfiguration
import ClusterModel
import ClusterReports
import ConfigurationTree
import HighAvailability
import PluginInterfaces
import PostgresControl

/// The facts that `matriarch doctor` checks, collected first.
struct DoctorFacts: Sendable {
    /// All errors and warnings about the configuration.
    var complaints: [ConfigurationComplaint]
    /// Nil if the configuration is not usable.
    var settings: Settings?
    var host: HostFacts?
    var store: StoreFacts?
    var trials: TrialFacts?
}

/// The facts about the host.
struct HostFacts: Hashable, Sendable {
    /// Owner and permissions of a file or directory.
    struct Place: Hashable, Sendable {
        enum Kind: Hashable, Sendable { case missing, file, directory, other }

        var kind = Kind.missing
        var owner: UInt32 = 0
        /// The permission bits only.
        var mode: UInt32 = 0
        /// The device number of its file system.
        var device: UInt64 = 0
        /// Whether this process may write to it.
        var isWritable = false
        var isMountedReadOnly = false
    }

    /// The result of running the guard in an empty directory.
    enum GuardTrial: Hashable, Sendable {
        /// The guard ran. The strings describe the protections that it could not get.
        case ran(lacking: [String])
        /// The trial succeeded, and this is what the agent's own guard lacks.
        case running(lacking: [String])
        case failed(String)
    }

    /// Whether the running server has the replication role, and whether that role may replicate.
    enum ReplicationRole: Hashable, Sendable { case able, missing, unable }

    /// The user that runs this command.
    var account: UInt32 = 0
    /// Problems that `validate --host` also reports, except for ports.
    var deployment: [ConfigurationComplaint] = []
    /// The `postgres` program and its major version.
    var server = "postgres"
    var serverVersion: Int?
    /// `max_locks_per_transaction`, if the dynamic configuration sets it.
    var ownLocks: Int32?
    var places: [String: Place] = [:]
    /// The configuration files that contain passwords or tokens.
    var configurationFiles: [String] = []
    /// Lines of pg_hba.conf that allow clients in without a password, although the configuration does not have them.
    var trustingLines: [ClientAuthentication.TrustingLine] = []
    var hbaFile = ""
    /// Nil if it is not known, as are the next two.
    var replicationRole: ReplicationRole?
    /// As PostgreSQL counts it: 150018.
    var runningVersion: Int?
    var crashRecovery: CrashRecovery?
    /// Where the running server listens.
    var listening: [String]?
    /// The `pg_hba.conf` rules in effect, and the file or setting that they come from.
    var accessRules: AccessSource?
    /// Private keys and password files that the configuration names.
    var secretFiles: [String] = []
    var fencing: GuardTrial = .failed("not tried")
    /// Whether an agent uses the state directory.
    var isAgentRunning = false
    /// Whether a postmaster uses the data directory.
    var isServerRunning = false
    /// Whether the data is a standby's, and the address of the server from which it is streaming.
    var isStandby = false
    var streamsFrom: String?
    /// Whether the dynamic configuration in the data directory is a standby cluster's; nil if there is none.
    var wasInStandbyCluster: Bool?
    /// Whether that server has accepted this command's login, and why it has refused it.
    var admitsLogin = false
    var loginRefusal: PostgresError?
    /// What could not be checked, each with the reason.
    var omissions: [String] = []
    /// The roles and databases whose commits do not wait for synchronous standbys, each with its setting.
    var weakerCommits: [String] = []
    /// Certificates that expire soon or have expired.
    var endingCertificates: [String] = []
    /// Lines of its configuration files that the server refuses, with the reasons.
    var refusedSettings: [String] = []
    /// What the replication slots keep, and the free space on the disk with the WAL.
    var keptWAL: [PostgresOperations.KeptWAL] = []
    var freeForWAL: UInt64?
    /// Whether a second copy of this member's data fits beside it.
    var copyRoom = CopyRoom.besideOldData
    /// `remove_data_directory_if_copy_does_not_fit`
    var removesOldDataForRoom = false
    /// What the archive of `wal_archive` has, or why it cannot be read; nil if there is no such section.
    var archive: Result<ArchiveFacts, PluginFailure>?
    /// How many WAL files wait for `archive_command`, and how long the first has waited.
    var waitingWAL = 0
    var waitingFor = Duration.zero
    /// Why the port cannot be opened; nil if it can.
    var apiPortFailure: String?
    var serverPortFailures: [String: String] = [:]
    /// Why the watchdog device cannot be used, and whether it is there at all; nil if it can.
    var watchdogFailure: String?
    var hasWatchdog = false
    var storeDisks: [StoreDisk] = []
    /// Nil if systemd-logind is not running.
    var loginManager: LoginManager?
    var clockSource: String?
    /// Nil if the kernel does not report it.
    var isClockSynchronized: Bool?
}

/// Lines of `pg_hba.conf`, and where an operator changes them.
struct AccessSource: Hashable, Sendable {
    var place: String
    var lines: [String]
}

/// Where the members are.
struct ZoneFacts: Hashable, Sendable {
    var losses: [ZoneLoss] = []
    /// The members without `tags.zone`.
    var unplaced: [String] = []
    var preferred: String?
    var isStrict = false
    /// The numeric addresses of each store server in the configuration, and of the members in each zone.
    var storeAddresses: [[String]] = []
    var addresses: [String: [String]] = [:]
}

/// The facts about the store, as this host sees it.
struct StoreFacts: Sendable {
    struct Lease: Hashable, Sendable {
        var asked: Duration
        var granted: Duration
        var wishedInterval: Duration
        var intervalsBehind: Int
        var shortestInterval = Duration.zero
        var lag = Duration.zero
        /// The `retry_timeout` for which it was requested.
        var outage = Duration.zero

        /// How a leader would renew it; nil if it is too short for that.
        var plan: RenewalPlan? {
            var facts = SessionFacts(
                id: SessionID(""), granted: granted, renewalInterval: wishedInterval, isResumed: false,
                intervalsBehind: intervalsBehind)
            facts.shortestRenewalInterval = shortestInterval
            facts.lag = lag
            return RenewalPlan(facts, outage: outage)
        }
    }

    var section: String
    /// Why the store could not be read; nil if it could.
    var error: String?
    /// How long the read took.
    var took: Duration = .zero
    var keys = 0
    var leader: String?
    var view: ClusterView?
    var dynamic: DynamicSettings?
    /// The members whose REST API has responded.
    var responding: Set<String> = []
    var findings: [StoreFinding] = []
    /// What the keys and the members report.
    var cluster: [DoctorFinding] = []
    /// Errors in the cluster's dynamic configuration.
    var configurationComplaints: [ConfigurationComplaint] = []
    /// `synchronous_mode` is on.
    var isSynchronous = false
    var isPaused = false
    /// A member's server confirms commits without its standbys.
    var commitsLocally = false
    var primaryStartTimeout = DynamicSettings().primaryStartTimeout
    var takeover = TakeoverFacts()
    var zones = ZoneFacts()
    var partner: PartnerFacts?
    var risks: [FailoverRisk] = []
    /// Nil if the store could not be read.
    var stalls: StallFacts?
    /// `failsafe_majority` is on, and why it has no effect.
    var wantsMajority = false
    var majorityObstacle: String?
    /// Settings in the dynamic configuration that this release does not support; nil if the store has no
    /// configuration.
    var unsupported: [ConfigurationComplaint]?
    /// The source of `ttl` and the other times.
    var timingSource = "the defaults"
    var timingComplaints: [String] = []
    var lease: Lease?
    /// The lease that the store grants when a very short one is requested. Nil while a member runs Patroni, which
    /// does not allow a short `ttl`.
    var shortest: Lease?
    var sessionError: String?
}
