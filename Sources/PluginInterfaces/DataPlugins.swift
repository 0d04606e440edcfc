public import ClusterModel
public import Logging

/// A command for ``JobContext/run`` or a callback. Its environment is the agent's, without settings and secrets.
public struct PluginCommand: Hashable, Sendable {
    /// A path, or a name looked up in PATH.
    public var executable: String
    public var arguments: [String]
    /// Added to the environment (`PGPASSFILE`).
    public var environment: [String: String]
    /// What the command can read from its standard input, which then ends. At most 4096 bytes.
    public var input: String
    /// After this time the command and all its child processes are terminated; nil means no timeout of its own.
    public var deadline: Duration?

    public init(
        _ executable: String, _ arguments: [String], environment: [String: String] = [:], input: String = "",
        deadline: Duration? = nil
    ) {
        self.executable = executable
        self.arguments = arguments
        self.environment = environment
        self.input = input
        self.deadline = deadline
    }
}

/// How a command ended.
public enum CommandEnd: Hashable, Sendable {
    case exited(Int32)
    case signalled(Int32)
    case timedOut
    case cancelled
    case notStarted(String)

    public var isSuccess: Bool { self == .exited(0) }

    /// The end in words, to follow the command's name in a message.
    public var explanation: String {
        switch self {
        case .exited(let code): "exited with status \(code)"
        case .signalled(let number): "ended by signal \(number)"
        case .timedOut: "timed out and was stopped"
        case .cancelled: "was cancelled"
        case .notStarted(let why): "could not be started: \(why)"
        }
    }
}

/// The progress of a long job.
public struct JobProgress: Hashable, Sendable {
    /// What the job is doing, in a few words.
    public var step: String
    public var doneBytes: UInt64?
    public var totalBytes: UInt64?

    public init(step: String, doneBytes: UInt64? = nil, totalBytes: UInt64? = nil) {
        self.step = step
        self.doneBytes = doneBytes
        self.totalBytes = totalBytes
    }
}

/// The directories of a replica's data that lie outside of its data directory.
public struct OutsideDirectories: Hashable, Sendable {
    /// The directory of each tablespace, by the one that it has on the server that is copied.
    public var tablespaces: [String: String]
    /// The directory to which `pg_wal` links; nil if it is in the data directory.
    public var wal: String?

    public init(tablespaces: [String: String] = [:], wal: String? = nil) {
        self.tablespaces = tablespaces
        self.wal = wal
    }
}

/// What a bootstrap or replica plugin works with.
public struct JobContext: Sendable {
    public var scope: String
    public var memberName: String
    /// The cluster's system identifier; nil if it has none yet.
    public var systemIdentifier: String?
    /// The timeline after the cluster's latest, which an archive must not be followed to; nil if it is not known.
    public var foreignTimeline: Timeline?
    /// Waits until the upstream has no room to keep more WAL for a backup, and returns why. Nil if the task is cancelled first.
    ///
    /// If the backup cannot be taken in another way, only a disk that is known to be almost full counts.
    package var watchUpstreamRoom: @Sendable (_ hasOtherWay: Bool) async -> String? = { _ in nil }
    /// Where to put the data. Nothing is there, or an empty directory that cannot be removed, unless the plugin keeps data.
    public var dataDirectory: String
    /// Where to put what does not lie in the data directory, if the method has named such places
    /// (``ReplicaCreationMethod/outsideDirectories(for:)``). The agent moves it there when the copy is complete.
    public var outside = OutsideDirectories()
    /// The path of a PostgreSQL program: `binary("initdb")`.
    public var binary: @Sendable (String) -> String
    /// The member to copy from; nil if there is none.
    public var upstream: Upstream?
    /// The name of PostgreSQL's superuser.
    public var superuser: String
    /// A file with the superuser's password and nothing else, mode 0600; nil if it has no password.
    public var superuserPasswordFile: String?
    /// Runs a command and waits for its end. Passes each line of output to the closure, or to the log if there is none.
    public var run: @Sendable (PluginCommand, (@Sendable (String) -> Void)?) async -> CommandEnd
    /// Reports progress to operators. The agent works out the percentage and the rate, and shows them in the log, in
    /// `GET /patroni` and in `matriarch list`. Call it as often as you like.
    public var progress: @Sendable (JobProgress) -> Void
    public var logger: Logger

    public init(
        scope: String, memberName: String, dataDirectory: String, binary: @escaping @Sendable (String) -> String,
        upstream: Upstream?, superuser: String, superuserPasswordFile: String?,
        run: @escaping @Sendable (PluginCommand, (@Sendable (String) -> Void)?) async -> CommandEnd,
        progress: @escaping @Sendable (JobProgress) -> Void, logger: Logger
    ) {
        self.scope = scope
        self.memberName = memberName
        self.dataDirectory = dataDirectory
        self.binary = binary
        self.upstream = upstream
        self.superuser = superuser
        self.superuserPasswordFile = superuserPasswordFile
        self.run = run
        self.progress = progress
        self.logger = logger
    }
}

/// A member to copy from.
public struct Upstream: Hashable, Sendable {
    public var name: String
    public var host: String
    public var port: Int
    /// A libpq connection string for replication, without a password.
    public var connectionString: String
    /// libpq's password file, to be passed as PGPASSFILE; nil if no password is needed.
    public var passfile: String?
    public var isLeader: Bool
    /// A value for PGOPTIONS that overrides the site's defaults for sessions, such as timeouts.
    public var sessionOptions: String?

    /// The environment for one of PostgreSQL's programs that connects to this member: PGPASSFILE and PGOPTIONS.
    public var programEnvironment: [String: String] {
        ["PGPASSFILE": passfile, "PGOPTIONS": sessionOptions].compactMapValues(\.self)
    }

    public init(
        name: String, host: String, port: Int, connectionString: String, passfile: String?, isLeader: Bool
    ) {
        self.name = name
        self.host = host
        self.port = port
        self.connectionString = connectionString
        self.passfile = passfile
        self.isLeader = isLeader
    }
}

/// Why a plugin failed: what it tried, what happened, and what to do.
public struct PluginFailure: Error, Hashable, Sendable, CustomStringConvertible {
    public var description: String

    public init(_ description: String) {
        self.description = description
    }
}

/// Makes the first data directory of a cluster, chosen by `bootstrap.method`.
///
/// 1. The plugin returns when the data directory is complete, and leaves no PostgreSQL server or other process working in it.
///    Until then the directory is its own, and it may run a server there. The data has the role ``JobContext/superuser``.
/// 2. It starts processes only through ``JobContext/run``. When its task is cancelled, it ends soon.
/// 3. If it cannot complete the data directory, it throws. The agent then moves the incomplete data aside.
/// 4. It keeps passwords out of errors, logs and command lines.
///
/// Afterwards the agent creates the roles, runs `post_bootstrap` and writes `pg_hba.conf`. `BootstrapCases` in the product
/// `MethodConformance` tests these rules.
public protocol BootstrapMethod: Sendable {
    /// Whether the data comes from an earlier cluster, whose `pg_hba.conf` is kept. True by default.
    var isRestored: Bool { get }
    /// What PostgreSQL has to do with the data first. Nothing by default.
    var recovery: RestoredRecovery { get }
    func createDataDirectory(_ context: JobContext) async throws(PluginFailure)
}

extension BootstrapMethod {
    public var isRestored: Bool { true }
    public var recovery: RestoredRecovery { .none }
}

/// How restored data recovers before it becomes the new cluster's. The agent waits for the end, then promotes it.
public enum RestoredRecovery: Hashable, Sendable {
    /// The data is complete.
    case none
    /// With the settings and the signal file that the restore has written (`keep_existing_recovery_conf`).
    case asWritten
    /// With these settings, by their names (`recovery_conf`).
    case settings([String: String])
}

/// Makes a replica's data directory from another member or from a backup.
///
/// The agent tries the methods of `postgresql.create_replica_methods` in order until one succeeds.
/// 1. The plugin returns when the data directory is complete, and leaves no process working in it. Until then the directory is
///    its own, and it may run a server there. The agent then writes the recovery settings and starts PostgreSQL.
/// 2. It starts processes only through ``JobContext/run``. When its task is cancelled, it ends soon.
/// 3. If it cannot complete the data directory, it throws. The agent then tries the next method.
/// 4. It keeps passwords out of errors, logs and command lines.
///
/// `ReplicaCases` in the product `MethodConformance` tests these rules.
public protocol ReplicaCreationMethod: Sendable {
    /// Whether the method works without a member to copy from, as restoring a backup does.
    var worksWithoutUpstream: Bool { get }
    /// Whether the method needs the old data, as a delta restore does.
    var keepsData: Bool { get }
    /// Whether the method writes to the configured data directory whatever the context says. False by default: a copy is
    /// built beside the old data.
    var choosesPlace: Bool { get }
    /// Where the tablespaces of the server that is copied, and the WAL, lie here. Name them only if the method writes them to
    /// the places in ``JobContext/outside`` instead. Nil by default: it writes tablespaces to the directories that they have
    /// on the other server, and old data that uses these is moved aside first.
    func outsideDirectories(for tablespaces: [String]) -> OutsideDirectories?
    func createReplica(_ context: JobContext) async throws(PluginFailure)
}

extension ReplicaCreationMethod {
    public var choosesPlace: Bool { false }
    public func outsideDirectories(for tablespaces: [String]) -> OutsideDirectories? { nil }
}
