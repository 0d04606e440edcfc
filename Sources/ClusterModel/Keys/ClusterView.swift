/// The state of a cluster in the store, read at one revision.
///
/// The copies of a view share its entries until one of them is changed: views are passed on at every event and are large.
@dynamicMemberLookup
public struct ClusterView: Hashable, Sendable {
    /// The leader key.
    public struct Leader: Hashable, Sendable {
        public var name: String
        public var session: SessionID?
        public var version: EntryVersion
        /// The store's number for this term; together with the era it is the fencing number.
        public var fence: Fence

        public init(name: String, session: SessionID?, version: EntryVersion, fence: Fence) {
            self.name = name
            self.session = session
            self.version = version
            self.fence = fence
        }
    }

    /// The state of the key `initialize`.
    public enum Initialize: Hashable, Sendable {
        case absent
        /// A bootstrap is running, or was interrupted.
        case inProgress(EntryVersion)
        case identifier(String, EntryVersion)
        case invalid(EntryVersion)
    }

    /// What the keys say.
    public struct Entries: Hashable, Sendable {
        public var revision: StoreRevision
        /// The instant just before the read was sent.
        public var requestedAt: Instant
        public var initialize: Initialize
        public var leader: Leader?
        public var members: [Member]
        public var memberVersions: [String: EntryVersion]
        /// The dynamic configuration; nil if absent or unreadable (the last valid one then stays in effect).
        public var configuration: JSONObject?
        public var configurationVersion: EntryVersion?
        public var failover: FailoverRequest?
        public var failoverVersion: EntryVersion?
        public var status: ClusterStatus?
        public var statusVersion: EntryVersion?
        public var sync: SyncState
        public var syncVersion: EntryVersion?
        public var history: TimelineHistory?
        public var historyVersion: EntryVersion?
        public var promotions: PromotionRecords
        public var promotionsVersion: EntryVersion?
        public var failsafe: [String: String]?
        /// See ``FailsafeList/majorityLeader``.
        public var majorityLeader: String?
        public var failsafeVersion: EntryVersion?
        /// The value of the key `era`. `revision` and fencing numbers use the highest known era, which may differ.
        public var era: UInt32?
        public var eraVersion: EntryVersion?
        /// Whether the cluster is migrating to another store, or has migrated to this one.
        public var migration: MigrationMark?
        public var migrationVersion: EntryVersion?
        public var rollingRestart: RollingRestartRecord?
        public var rollingRestartVersion: EntryVersion?
        /// The permanent keys beside these, such as the record of a major upgrade. The agent only copies them to another store.
        public var otherKeys: [String: [UInt8]] = [:]
        /// Unreadable values, for the log. Log them when they change, not after each read.
        public var problems: [String]

        public init(revision: StoreRevision, requestedAt: Instant) {
            self.revision = revision
            self.requestedAt = requestedAt
            self.initialize = .absent
            self.members = []
            self.memberVersions = [:]
            self.sync = SyncState()
            self.promotions = PromotionRecords()
            self.problems = []
        }
    }

    /// Sound: written only while one view alone refers to it.
    @usableFromInline final class Storage: @unchecked Sendable {
        @usableFromInline var entries: Entries

        @usableFromInline init(_ entries: Entries) {
            self.entries = entries
        }
    }

    @usableFromInline var storage: Storage

    public init(revision: StoreRevision, requestedAt: Instant) {
        storage = Storage(Entries(revision: revision, requestedAt: requestedAt))
    }

    @inlinable public subscript<Value>(dynamicMember path: WritableKeyPath<Entries, Value>) -> Value {
        get { storage.entries[keyPath: path] }
        set {
            if !isKnownUniquelyReferenced(&storage) { storage = Storage(storage.entries) }
            storage.entries[keyPath: path] = newValue
        }
    }

    public static func == (one: ClusterView, other: ClusterView) -> Bool {
        one.storage === other.storage || one.storage.entries == other.storage.entries
    }

    public func hash(into hasher: inout Hasher) {
        hasher.combine(storage.entries)
    }

    /// The summary that a `Glimpse` of the same keys would give.
    public var glimpse: ClusterGlimpse {
        ClusterGlimpse(
            leader: self.leader, failoverVersion: self.failoverVersion,
            configurationVersion: self.configurationVersion)
    }

    public func member(_ name: String) -> Member? { self.members.first { $0.name == name } }

    /// The cluster's timeline according to the store: from the history, or the one that the last leader recorded.
    public var currentTimeline: Timeline? {
        guard let history = self.history else { return nil }
        let made = self.promotions.records.filter { $0.value.isMade }.keys.max() ?? history.currentTimeline
        return max(made, history.currentTimeline)
    }

    /// The leader's own member key, if present.
    public var leaderMember: Member? { self.leader.flatMap { member($0.name) } }

    public var systemIdentifier: String? {
        if case .identifier(let text, _) = self.initialize { return text }
        return nil
    }

    public var isPaused: Bool { self.configuration?["pause"]?.flag == true }
}

/// A short summary that shows whether a view is still valid for urgent decisions: the leader, a requested switchover
/// or failover, and the dynamic configuration, which includes the pause.
public struct ClusterGlimpse: Hashable, Sendable {
    public var leader: ClusterView.Leader?
    public var failoverVersion: EntryVersion?
    public var configurationVersion: EntryVersion?

    public init(
        leader: ClusterView.Leader?, failoverVersion: EntryVersion?, configurationVersion: EntryVersion?
    ) {
        self.leader = leader
        self.failoverVersion = failoverVersion
        self.configurationVersion = configurationVersion
    }
}
