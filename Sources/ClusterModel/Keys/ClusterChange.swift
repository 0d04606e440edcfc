/// One change to the cluster's state. `ClusterStore` turns it into writes to the store.
public enum ClusterWrite: Hashable, Sendable {
    /// Creates the leader key with this member's name, bound to its session. Refused if the key exists.
    case acquireLeader
    /// Deletes the leader key. Only together with `leaderIsOurs`, or with `leaderVersion` and `syncVersion`: each new leader
    /// writes `sync`, so a later leader's key stays, also in a store that gives it the same version.
    case releaseLeader
    /// Gives the leader key this member's name and its present session. Only together with `leaderOwner`.
    case moveLeader
    /// Writes this member's key, which another of its sessions owns, and binds it to the present one.
    case moveMember(Member, from: SessionID)
    /// Writes this member's key, bound to its session. Replaces its own existing key.
    case putMember(Member, exists: Bool)
    /// Deletes this member's key that an earlier session left behind.
    case removeMember(String)
    /// Claims the right to bootstrap the cluster: creates `initialize` with an empty value. Refused if the key exists.
    case beginInitialize
    case putInitialize(String)
    case removeInitialize
    case putConfiguration(JSONObject)
    case putFailover(FailoverRequest?)
    case putStatus(ClusterStatus)
    case putSync(SyncState)
    case putHistory(TimelineHistory)
    case putPromotions(PromotionRecords)
    /// The members that must agree before a leader may continue without the store (failsafe mode), as
    /// ``FailsafeList/stored`` has them.
    case putFailsafe([String: String])
    /// Starts a new era of the cluster's fencing numbers, after a store was restored and with each migration.
    case putEra(UInt32)
    /// Deletes the synchronous state that an earlier copy left behind.
    case removeSync
    /// Deletes all permanent keys of a copy that was never in use.
    case removeCopy
    /// Writes the key `migration`; nil deletes it.
    case putMigration(MigrationMark?)
    /// Writes the key `restart`; nil deletes it.
    case putRollingRestart(RollingRestartRecord?)
    /// Writes one of the view's `otherKeys`; nil deletes it.
    case putOther(key: String, [UInt8]?)
}

/// A condition for a change.
public enum ClusterCondition: Hashable, Sendable {
    case leaderAbsent
    /// This member holds the leader key: value and session match.
    case leaderIsOurs
    /// The leader key belongs to this session, which is one of ours, whatever member it names.
    case leaderOwner(SessionID)
    /// The leader key is exactly the one that was read. An earlier or later term under the same session does not
    /// match.
    case leaderVersion(EntryVersion)
    case initializeAbsent
    case initializeVersion(EntryVersion)
    case configurationVersion(EntryVersion?)
    case failoverVersion(EntryVersion?)
    case syncVersion(EntryVersion?)
    case statusVersion(EntryVersion?)
    case historyVersion(EntryVersion?)
    case promotionsVersion(EntryVersion?)
    case memberVersion(String, EntryVersion?)
    case failsafeVersion(EntryVersion?)
    case eraVersion(EntryVersion?)
    case migrationVersion(EntryVersion?)
    case rollingRestartVersion(EntryVersion?)
}

/// Changes that are applied together, if all conditions are true.
public struct ClusterChange: Hashable, Sendable {
    public var conditions: [ClusterCondition]
    public var writes: [ClusterWrite]

    public init(if conditions: [ClusterCondition], _ writes: [ClusterWrite]) {
        self.conditions = conditions
        self.writes = writes
    }
}

/// The versions that a committed change has given to keys; nil if it has not written the key, or the store does not say.
public struct WrittenVersions: Hashable, Sendable {
    public var leader: EntryVersion?
    public var status: EntryVersion?
    public var sync: EntryVersion?

    public init(leader: EntryVersion? = nil, status: EntryVersion? = nil, sync: EntryVersion? = nil) {
        self.leader = leader
        self.status = status
        self.sync = sync
    }
}

/// The result of a change. `unknown` means that it may have been applied, or may still be; read the store to find out.
public enum ChangeOutcome: Hashable, Sendable {
    case committed(StoreRevision)
    /// The store refused the change.
    case refused(String)
    /// The change was certainly not applied.
    case notSent(String)
    case unknown(String)
}
