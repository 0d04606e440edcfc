package import ClusterModel
package import ConfigurationTree

/// The cluster's dynamic configuration (the store's key `config`), checked.
package struct DynamicSettings: Sendable, Equatable {
    /// The mode of synchronous replication.
    package enum SynchronousMode: String, Sendable, Equatable { case off, on, quorum }

    /// As configured; see `timing(allPeersOurs:)` for the value in effect.
    package var ttl = SettingsTable.number("ttl")
    /// As configured, in seconds.
    package var loopWait = SettingsTable.number("loop_wait")
    /// As configured, in seconds.
    package var retryTimeout = SettingsTable.number("retry_timeout")
    /// A member further behind the leader than this, in bytes, cannot be elected.
    package var maximumLagOnFailover = Int64(SettingsTable.number("maximum_lag_on_failover"))
    /// Zero or less means no limit.
    package var maximumLagOnSyncnode = Int64(SettingsTable.number("maximum_lag_on_syncnode"))
    package var checksTimeline = false
    /// Matriarch only: a leader with less free space, in bytes, gives the leadership to a member that has more. 0: never.
    package var minimumFreeSpace = Int64(SettingsTable.number("minimum_free_space"))
    /// 0 means no limit.
    package var maximumTimelinesHistory = 0
    package var primaryStartTimeout = SettingsTable.duration("primary_start_timeout")
    /// Matriarch only: how long a primary may be stalled; nil unless the site has set it.
    package var primaryStallTimeout: Duration?
    package var primaryStopTimeout: Duration = .zero
    package var primaryRaceBackoff: Duration = .zero
    /// Matriarch only: after how much silence the standbys replace the leader. 0: never; nil: they only note it.
    package var takeoverAfter: Duration?
    package var synchronousMode = SynchronousMode.off
    package var synchronousModeStrict = false
    /// Matriarch only: without a standby outside the leader's zone, commits wait.
    package var synchronousZoneStrict = false
    /// The value of `synchronous_cross_site`, in lower case.
    package var synchronousCrossSite: String?
    /// `manage_synchronized_standby_slots`; nil if it is not set.
    package var managesStandbySlots: Bool?
    /// Matriarch only.
    package var preferredZone: String?
    package var preferredZoneAfter = SettingsTable.duration("preferred_zone_after")
    package var synchronousNodeCount = SettingsTable.number("synchronous_node_count")
    package var failsafeMode = false
    package var failsafeMajority = false
    package var pause = false
    package var memberSlotsTTL = SettingsTable.duration("member_slots_ttl")
    /// The permanent slots for a cluster of this kind (`cluster_type`).
    package var slots: [PermanentSlot] = []
    /// Names below `slots` that are not carried out here: with a mistake, or for the other kind of cluster. Slots that have
    /// them are left alone.
    package var reservedSlots: [String] = []
    /// Patterns of slots to ignore, as configured.
    package var ignoreSlots: [JSONValue] = []
    package var standbyCluster: StandbyClusterSettings?
    /// Matriarch only: base backups into the WAL archive; nil: none by itself.
    package var backups: BackupPlan?
    /// The prefix of keys in complaints: empty, or `bootstrap.dcs`.
    package var pathPrefix = ""
    /// The document with positions, for complaints and for `postgresql`.
    package var node = ConfigurationNode(.map([]), at: SourceMark(source: "built-in defaults"))
    package var usesSlots = true
    /// The whole document as stored, including unknown keys.
    package var document = JSONObject()

    package init() {}

    /// The document's `postgresql` section; nil if absent.
    package var postgresqlNode: ConfigurationNode? { node["postgresql"] }

    /// The settings of a standby cluster: where to stream or restore WAL from.
    package var isStandbyCluster: Bool { standbyCluster?.isActive ?? false }
}

/// `standby_cluster`: the remote cluster that this one follows.
package struct StandbyClusterSettings: Sendable, Equatable {
    package var host: String?
    package var port: String?
    package var primarySlotName: String?
    package var applicationName: String?
    package var createReplicaMethods: [String]?
    package var restoreCommand: String?
    package var archiveCleanupCommand: String?
    package var recoveryMinApplyDelay: String?

    package init() {}

    /// Whether host, port or restore command is set; otherwise the section is ignored.
    package var isActive: Bool {
        [host, port, restoreCommand].contains { !($0 ?? "").isEmpty }
    }
}
