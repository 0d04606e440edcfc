public import ClusterModel

/// This member's name and addresses. Only the addresses may change while the agent runs.
public struct MemberIdentity: Hashable, Sendable {
    public var name: String
    public var scope: String
    /// The address of PostgreSQL for others, once it listens at `place`.
    public var connURL: String
    /// Where PostgreSQL is configured to listen; nil if that is not known.
    public var place: ListeningPlace?
    public var apiURL: String
    public var proxyURL: String?
    /// Distinguishes this instance of the agent from all others.
    public var nonce: UInt64
    /// The same for `GET /patroni`, where an agent recognizes itself by it. Anybody may read it; the nonce is for
    /// members only.
    public var instance: String
    /// The systemd unit whose main process the agent is.
    package var unit: String?

    public init(
        name: String, scope: String, connURL: String, apiURL: String, proxyURL: String? = nil, nonce: UInt64 = 0,
        instance: String = ""
    ) {
        self.instance = instance
        self.name = name
        self.scope = scope
        self.connURL = connURL
        self.apiURL = apiURL
        self.proxyURL = proxyURL
        self.nonce = nonce
    }
}

/// The checked settings on which decisions depend. The runtime makes them from the local and the dynamic configuration.
public struct MachineSettings: Hashable, Sendable {
    public var ttl: Duration
    public var loopWait: Duration
    public var retryTimeout: Duration
    /// How many bytes a candidate may be behind the last published position.
    public var maximumLagOnFailover: UInt64
    public var checkTimeline: Bool
    /// The number of rows in the history; 0 keeps all.
    public var maxTimelinesHistory: Int
    /// How long a crashed primary has to return before it gives way.
    public var primaryStartTimeout: Duration
    /// How long a primary may be stalled before it gives way. 0: for ever; nil: the default, if nothing is lost by that.
    public var stallTimeout: Duration?
    public static let defaultStallTimeout = SettingsTable.duration("primary_stall_timeout")
    /// After how many failures in a row the operator's own check counts as a stall; nil if there is none.
    public var ownCheckFailures: Int?
    /// How long standbys that still receive WAL leave the leader key to the last leader.
    public var primaryRaceBackoff: Duration = .zero
    /// How long a synchronous leader must be unreachable before the standbys delete its leader key. 0: never; nil: they only log it.
    public var takeoverAfter: Duration?
    /// Where the leader should be.
    public var preferredZone: PreferredZone?
    public var tags: Tags
    /// The dynamic configuration of a new cluster; nil if this member never bootstraps one.
    public var bootstrapConfiguration: JSONObject?
    /// Whether a script is run on a new cluster before others may use it.
    public var hasPostBootstrap: Bool
    public var hasPrePromote: Bool
    /// How long the hooks before a planned change of leader may take; nil if there are none.
    public var hookTimeout: Duration?
    /// How long after the request to stop the agent expects to be killed.
    public var stopTimeout = Duration.seconds(300)
    /// Whether pg_rewind is wanted (its preconditions are checked where it runs).
    public var usesRewind: Bool
    /// `watchdog.mode` is `required`.
    public var requiresWatchdog: Bool
    /// A leader with less free space, in bytes, gives the leadership to a member that has more.
    public var minimumFreeSpace: UInt64 = 0
    /// Whether diverged data may be removed once the new copy streams. Otherwise it is kept.
    public var removesOldData = false
    /// Whether the old data may be removed before a new copy is made, if there is no room for both.
    public var removesOldDataForRoom = false
    /// Whether a replica method works on the old data, and so needs no room beside it.
    public var copiesInPlace = false
    public var keptData = KeptDataLimits(
        count: SettingsTable.number("diverged_data.keep"), size: UInt64(SettingsTable.number("diverged_data.max_size")))
    /// Whether PostgreSQL has other settings as a primary than as a standby.
    public var differsByRole = false
    /// Whether there is a replica method that works without a leader (`no_leader`).
    public var copiesWithoutLeader = false
    /// Whether this member may lead only with a guard. It is off only in tests that show what the guard prevents.
    public var requiresGuard: Bool
    /// The cluster that the whole cluster follows (`standby_cluster`); nil if it is independent.
    public var standbyCluster: RemoteCluster?
    public var slots = SlotSettings()
    public var synchronous = SynchronousSettings()
    /// Whether `postgresql.parameters` has a `synchronous_standby_names`.
    package var hasOwnStandbyNames = false
    /// A password of the configuration file that is still a placeholder.
    package var placeholder: String?
    /// Whether `archive_mode` is on.
    public var archives = true
    /// Nil if no member makes base backups by itself.
    public var backups: BackupPlan?

    public init(
        ttl: Duration = SettingsTable.duration("ttl"), loopWait: Duration = SettingsTable.duration("loop_wait"),
        retryTimeout: Duration = SettingsTable.duration("retry_timeout"),
        maximumLagOnFailover: UInt64 = UInt64(SettingsTable.number("maximum_lag_on_failover")),
        checkTimeline: Bool = false, maxTimelinesHistory: Int = 0,
        primaryStartTimeout: Duration = SettingsTable.duration("primary_start_timeout"), tags: Tags = Tags(),
        bootstrapConfiguration: JSONObject? = nil,
        hasPostBootstrap: Bool = false, hasPrePromote: Bool = false, usesRewind: Bool = true,
        requiresWatchdog: Bool = false, requiresGuard: Bool = true
    ) {
        self.ttl = ttl
        self.loopWait = loopWait
        self.retryTimeout = retryTimeout
        self.maximumLagOnFailover = maximumLagOnFailover
        self.checkTimeline = checkTimeline
        self.maxTimelinesHistory = maxTimelinesHistory
        self.primaryStartTimeout = primaryStartTimeout
        self.tags = tags
        self.bootstrapConfiguration = bootstrapConfiguration
        self.hasPostBootstrap = hasPostBootstrap
        self.hasPrePromote = hasPrePromote
        self.usesRewind = usesRewind
        self.requiresWatchdog = requiresWatchdog
        self.requiresGuard = requiresGuard
    }
}
