public import ClusterModel

/// An operator's request.
public enum OperatorRequest: Hashable, Sendable {
    /// Hand the leadership over. The leader that is named must be the leader.
    case switchover(leader: String?, candidate: String?, scheduledAt: WallTime?)
    /// The same to the best candidate in a zone (Patroni's `site`).
    case switchoverToZone(leader: String, zone: String, scheduledAt: WallTime?)
    /// Make the candidate the leader, whether there is a leader or not.
    case failover(candidate: String?)
    /// The same, and the operator confirms that the members that do not answer are down.
    case failoverWithoutOthers(candidate: String)
    case cancelSwitchover
    case restart(RestartRequest)
    case cancelRestart
    /// Restart the members one at a time, with a switchover. The answer comes when the request is in the store.
    case rollingRestart(RollingRestartRecord.Request)
    case cancelRollingRestart
    /// Remove the warning about a logical slot from the store. Only the leader can.
    case dismissSlotWarning(String)
    /// Remove a missing member from the roster, and release its replication slots. Only the leader can.
    case removeMember(String)
    case reinitialize(force: Bool, fromLeader: Bool)
    /// Withdraw a requested reinitialization, and go on with the old data.
    case cancelReinitialization
    case patchConfiguration(JSONObject)
    case replaceConfiguration(JSONObject)
    /// Prepare this member for a migration to another store. The agent has read that store.
    case prepareMigration(NextStore)
    /// Forget the store that was prepared for this migration.
    case forgetMigration(String)
    /// Move the cluster to the store that was prepared on all members for this migration. Only the leader can.
    case migrate(String)
    case restore(RestoreRequest)

    /// The name for logs.
    public var name: String {
        switch self {
        case .switchover, .switchoverToZone: "switchover"
        case .failover, .failoverWithoutOthers: "failover"
        case .cancelSwitchover: "cancel switchover"
        case .restart: "restart"
        case .cancelRestart: "cancel restart"
        case .rollingRestart: "rolling restart"
        case .cancelRollingRestart: "cancel rolling restart"
        case .dismissSlotWarning: "dismissal of a slot warning"
        case .removeMember: "removal of a member"
        case .reinitialize: "reinitialize"
        case .cancelReinitialization: "cancel reinitialize"
        case .patchConfiguration, .replaceConfiguration: "configuration"
        case .prepareMigration: "preparation of a store migration"
        case .forgetMigration: "end of a prepared store migration"
        case .migrate: "store migration"
        case .restore(let request): request.name
        }
    }
}

/// The store to which the cluster may move, as the agent has found it.
public struct NextStore: Hashable, Sendable {
    public enum Content: Hashable, Sendable {
        /// It does not exist yet, and would be created.
        case missing
        /// It has no keys of this cluster, or only those of a migration that was cancelled.
        case free
        /// It has a cluster with the same scope, with this system identifier if that is known.
        case cluster(String?)
    }

    /// The migration.
    public var id: String
    public var content: Content
    /// Only check; the member is not prepared.
    public var isDryRun: Bool

    public init(id: String, content: Content, isDryRun: Bool = false) {
        self.id = id
        self.content = content
        self.isDryRun = isDryRun
    }
}

/// A restart of PostgreSQL, now or at a set time, with conditions.
public struct RestartRequest: Hashable, Sendable {
    public var scheduledAt: WallTime?
    /// Only in this role.
    public var role: MemberRole?
    /// Only if the server's version is lower, `X.Y`.
    public var postgresVersion: String?
    public var timeout: Duration?
    /// Only if a restart is pending.
    public var onlyPending: Bool

    public init(
        scheduledAt: WallTime? = nil, role: MemberRole? = nil, postgresVersion: String? = nil, timeout: Duration? = nil,
        onlyPending: Bool = false
    ) {
        self.scheduledAt = scheduledAt
        self.role = role
        self.postgresVersion = postgresVersion
        self.timeout = timeout
        self.onlyPending = onlyPending
    }
}

/// The answer to an operator.
public struct OperatorAnswer: Hashable, Sendable {
    /// HTTP status codes, because the REST API passes them on.
    public enum Code: Int, Hashable, Sendable {
        case done = 200
        case accepted = 202
        case badRequest = 400
        case notFound = 404
        case conflict = 409
        case conditionsNotMet = 412
        case notProcessable = 422
        case failed = 500
        case storeFailed = 502
        case unavailable = 503
    }

    public var code: Code
    public var text: String
    /// A document instead of the text, for `/config`.
    public var document: JSONValue?
    /// What the request has changed in the dynamic configuration.
    package var changes: SettingChanges?

    public init(_ code: Code, _ text: String, document: JSONValue? = nil) {
        self.code = code
        self.text = text
        self.document = document
    }

    public var isSuccess: Bool { code == .done || code == .accepted }
}

extension OperatorRequest {
    /// For how long the answer to a switchover or failover waits for a leader that is still preparing it.
    public static let longestHandover: Duration = .seconds(120)
}
