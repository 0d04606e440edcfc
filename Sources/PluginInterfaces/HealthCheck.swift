public import ClusterModel
public import ConfigurationTree
public import Logging

/// The operator's own check of a member, chosen by `health_check.method`.
///
/// The agent runs it at intervals while PostgreSQL is running. After repeated failures a primary switches over, and a
/// standby leaves `/replica`.
///
/// 1. The check returns if the member is healthy, and throws otherwise. It fails only for a fault of this member: a
///    switchover does not repair what all members share.
/// 2. The text of the failure is shown in the REST API without authentication, so it contains no secret. The agent
///    cuts it to one line of 200 bytes.
/// 3. The check starts processes only through ``HealthCheckContext/run``.
/// 4. After ``HealthCheckContext/timeout`` its task is cancelled, and the run has failed whatever it returns later.
///    Until it returns, no other run starts, and each further interval counts as a failure.
/// 5. It runs on a thread of its own, so it may make calls that block. This does not apply to tasks that it creates
///    with `Task`, or to actors with an executor of their own.
public protocol HealthCheck: Sendable {
    /// Checks the member once.
    func check(_ context: HealthCheckContext) async throws(PluginFailure)
}

/// Makes a health check from the section `health_check.<name>`, which may be absent.
public protocol HealthCheckFactory: Sendable {
    /// The value of `health_check.method` that selects this plugin.
    var name: String { get }
    /// Checks the section and creates the check. It is also called to validate a file, so it does no I/O.
    ///
    /// The agent keeps the check until a reload changes the method or its section.
    func makeCheck(_ section: ConfigurationNode?) throws(ConfigurationComplaints) -> any HealthCheck
}

/// What one run of a health check works with.
public struct HealthCheckContext: Sendable {
    public var scope: String
    public var memberName: String
    /// `primary`, `replica` or `standbyLeader`.
    public var role: MemberRole
    public var dataDirectory: String
    /// `health_check.timeout`. The agent enforces it.
    public var timeout: Duration
    /// Runs a command and waits for its end. Passes each line of output to the closure. Without one, the agent logs the
    /// last lines when the result of the check changes.
    public var run: @Sendable (PluginCommand, (@Sendable (String) -> Void)?) async -> CommandEnd
    public var logger: Logger

    public init(
        scope: String, memberName: String, role: MemberRole, dataDirectory: String, timeout: Duration,
        run: @escaping @Sendable (PluginCommand, (@Sendable (String) -> Void)?) async -> CommandEnd, logger: Logger
    ) {
        self.scope = scope
        self.memberName = memberName
        self.role = role
        self.dataDirectory = dataDirectory
        self.timeout = timeout
        self.run = run
        self.logger = logger
    }
}

extension PluginRegistry {
    /// Creates the health check with this name.
    ///
    /// - Parameter section: the whole section `health_check`.
    package func makeHealthCheck(
        _ method: String, in section: ConfigurationNode
    ) throws(ConfigurationComplaints) -> any HealthCheck {
        if let factory = healthCheck(name: method) { return try factory.makeCheck(section[method]) }
        throw ConfigurationComplaints(
            ConfigurationComplaint(
                at: (section["method"] ?? section).mark, path: "health_check.method",
                "this program has no health check '\(method.printable)'; it has: \(healthCheckNames)"))
    }

    /// Why the health check with this name cannot be created; empty if it can.
    package func complaints(aboutHealthCheck method: String, in section: ConfigurationNode) -> [ConfigurationComplaint]
    {
        do throws(ConfigurationComplaints) {
            _ = try makeHealthCheck(method, in: section)
            return []
        } catch {
            return error.complaints
        }
    }
}
