public import ClusterModel
public import ConfigurationTree

/// A key of a cluster, relative to its root: `leader`, `members/pg1`.
public typealias StoreKey = String

/// Which entries to read.
public enum KeySelection: Hashable, Sendable {
    /// Every entry below the cluster's root.
    case all
    case keys([StoreKey])
}

/// How new the answer to a read must be.
public enum StoreConsistency: Hashable, Sendable {
    /// Shows every transaction that was committed before the read was sent.
    case linearizable
    /// Shows this revision or a later one.
    case atLeast(StoreRevision)
}

/// How much a store accepts. The caller refuses larger transactions before it sends them.
public struct StoreLimits: Hashable, Sendable {
    public var bytesPerValue: Int
    public var bytesPerTransaction: Int
    public var operationsPerTransaction: Int
    /// Whether an entry that was deleted and created again has another version. If false, a transaction that deletes the leader
    /// key also compares a key that each new leader writes, and ``StoreSession/releaseLeader(within:)`` takes care by itself.
    public var versionsIncludeCreation: Bool

    public init(
        bytesPerValue: Int, bytesPerTransaction: Int, operationsPerTransaction: Int, versionsIncludeCreation: Bool
    ) {
        self.bytesPerValue = bytesPerValue
        self.bytesPerTransaction = bytesPerTransaction
        self.operationsPerTransaction = operationsPerTransaction
        self.versionsIncludeCreation = versionsIncludeCreation
    }
}

/// One entry as the store holds it.
public struct StoreEntry: Hashable, Sendable {
    public var key: StoreKey
    public var value: [UInt8]
    public var version: EntryVersion
    /// The store's revision that created the entry. For the leader key this is the fencing number.
    public var created: UInt64
    /// The session whose expiry deletes the entry; nil for a permanent entry.
    public var owner: SessionID?

    public init(key: StoreKey, value: [UInt8], version: EntryVersion, created: UInt64, owner: SessionID?) {
        self.key = key
        self.value = value
        self.version = version
        self.created = created
        self.owner = owner
    }
}

/// The answer to a read.
public struct StoreSnapshot: Hashable, Sendable {
    public var revision: StoreRevision
    public var entries: [StoreEntry]
    /// Whether all entries are of the same revision. If false, the caller reads again.
    public var isCut: Bool
    /// The instant just before the read was sent (``SystemClock/now()``).
    public var requestedAt: Instant

    public init(revision: StoreRevision, entries: [StoreEntry], isCut: Bool, requestedAt: Instant) {
        self.revision = revision
        self.entries = entries
        self.isCut = isCut
        self.requestedAt = requestedAt
    }

    public subscript(key: StoreKey) -> StoreEntry? { entries.first { $0.key == key } }
}

/// A condition of a transaction.
public enum StoreCompare: Hashable, Sendable {
    case absent(StoreKey)
    case version(StoreKey, EntryVersion)
    case owner(StoreKey, SessionID)
    case value(StoreKey, [UInt8])

    /// The key that is compared.
    public var key: StoreKey {
        switch self {
        case .absent(let key), .version(let key, _), .owner(let key, _), .value(let key, _): key
        }
    }
}

/// How long an entry exists.
public enum StoreLifetime: Hashable, Sendable {
    case permanent
    /// Until the session ends.
    case session(SessionID)
}

/// One write of a transaction.
public enum StoreWrite: Hashable, Sendable {
    /// Creates the entry. The transaction is refused if it exists.
    case create(StoreKey, [UInt8], StoreLifetime)
    /// Writes the entry, or creates it.
    case put(StoreKey, [UInt8], StoreLifetime)
    /// Deletes the entry. An absent entry is no error.
    case delete(StoreKey)

    /// The key that is written or deleted.
    public var key: StoreKey {
        switch self {
        case .create(let key, _, _), .put(let key, _, _), .delete(let key): key
        }
    }

    /// The new value; nil for a deletion.
    public var value: [UInt8]? {
        switch self {
        case .create(_, let value, _), .put(_, let value, _): value
        case .delete: nil
        }
    }

    /// The session whose expiry deletes the entry; nil for a permanent entry and for a deletion.
    public var session: SessionID? {
        switch self {
        case .create(_, _, .session(let session)), .put(_, _, .session(let session)): session
        case .create, .put, .delete: nil
        }
    }
}

/// Identifies a transaction for ``StoreSession/resolve(_:_:within:)``; unique within the process.
public struct TransactionID: Hashable, Sendable {
    public var number: UInt64

    public init(_ number: UInt64) {
        self.number = number
    }
}

/// Writes that take effect together, if all compares are true.
public struct StoreTransaction: Hashable, Sendable {
    public var id: TransactionID
    public var compares: [StoreCompare]
    public var writes: [StoreWrite]

    public init(id: TransactionID, compares: [StoreCompare], writes: [StoreWrite]) {
        self.id = id
        self.compares = compares
        self.writes = writes
    }
}

/// How a transaction ended.
public enum CommitOutcome: Hashable, Sendable {
    /// All writes took effect, at this revision; the new versions of the entries written.
    case committed(StoreRevision, [StoreKey: EntryVersion])
    /// The store refused; the compare that failed, if the store says which.
    case refused(StoreCompare?)
    /// Nothing took effect, and nothing will.
    case notSent(StoreError)
    /// It may have taken effect, or may still do so later.
    case unknown(StoreError)
}

/// What a store's watch reports: that something changed, never what. The agent then reads.
public enum StoreSignal: Hashable, Sendable {
    /// An entry may have changed, up to this revision if it is known.
    case changed(StoreRevision?)
    /// The connection is up. Changes may have been missed, so the agent reads everything again.
    case connected
    /// No server can be reached, and why. The session may still exist.
    case disconnected(String)
    /// The store reported that the session has ended, or will not accept it again.
    case sessionLost
}

/// The session that the agent wants.
public struct SessionRequest: Hashable, Sendable {
    /// The lifetime wanted. The store may grant another. For a resumed session it is at most the one for which the
    /// session was created. Do not shorten that session, because the guard may still enforce a deadline that rests on it.
    public var lifetime: Duration
    /// The lease that outlasts an outage of `retry_timeout`. A plugin that asks its store for less than ``lifetime`` should
    /// ask for at least this.
    public var shortestLease = Duration.zero
    /// The member's name, for stores that show it.
    public var name: String
    /// What ``StoreSession/resumption`` returned to an earlier agent process; nil opens a new session.
    public var resume: [UInt8]?

    public init(lifetime: Duration, name: String, resume: [UInt8]? = nil) {
        self.lifetime = lifetime
        self.name = name
        self.resume = resume
    }

    public init(lifetime: Duration, shortestLease: Duration, name: String, resume: [UInt8]? = nil) {
        self.init(lifetime: lifetime, name: name, resume: resume)
        self.shortestLease = shortestLease
    }
}

/// The result of a renewal.
public enum RenewOutcome: Hashable, Sendable {
    /// A majority of the store's servers took part in this renewal, which was sent at `sent`. No other session can hold
    /// the leader key before `notExpiredBefore`.
    case proven(sent: Instant, notExpiredBefore: Instant)
    /// The session has ended, or it no longer holds the leader key; why.
    case gone(String)
    /// No answer in time, or an answer that proves nothing.
    case unknown(StoreError)
}

/// A session with a store. The leader key and this member's key end with it.
///
/// The safety of the cluster depends on these rules. `StoreConformance` tests what can be seen from outside:
/// 1. The store does not give the session's entries to another session before the `notExpiredBefore` that a renewal
///    returned.
/// 2. `notExpiredBefore` is at most ``granted`` after the renewal was *sent*. The time of the reply does not count.
/// 3. A renewal is `proven` only if a majority of the store's servers took part in it. A ping or a read that one server
///    can answer alone proves nothing.
/// 4. `renew(holding: true)` returns `gone` if the session does not hold the leader key, even if the session exists.
/// 5. After ``resolve(_:_:within:)`` has returned, the transaction cannot take effect any more.
/// 6. A resumed session locks out the earlier process: its renewals and transactions fail from then on.
public protocol StoreSession: Sendable {
    var id: SessionID { get }
    /// The shortest lifetime that any server may give this session. All deadlines are computed from it, not from the
    /// lifetime requested.
    ///
    /// It may change, as may ``renewalInterval`` and ``intervalsBehind``. The agent reads all three again after each
    /// renewal and each ``StoreSignal/connected``.
    var granted: Duration { get }
    /// The lifetime that the store would grant a new session now, as far as it has told this client. If that is more
    /// than ``granted``, the agent may change to a new session.
    var offered: Duration { get }
    /// How often this store's sessions should be renewed. A leader renews more often if that makes its lease outlast an
    /// outage of `retry_timeout`.
    var renewalInterval: Duration { get }
    /// Renewals that are closer together than this do not extend the lease sooner. By default zero, or ``renewalInterval`` if
    /// ``intervalsBehind`` is not 0.
    var shortestRenewalInterval: Duration { get }
    /// How much earlier than ``granted`` after a renewal its `notExpiredBefore` is, apart from ``intervalsBehind``. By default
    /// zero. The agent uses it to plan renewals, never for a deadline.
    var lag: Duration { get }
    /// Whether the session must be renewed even while this member does not lead. False if the client library keeps the
    /// session alive by itself, as ZooKeeper's does.
    var needsIdleRenewal: Bool { get }
    /// 0 if `notExpiredBefore` is computed from the newest renewal, 1 if from the one before, and so on. The agent then
    /// renews more often, so that two renewals in a row may fail.
    var intervalsBehind: Int { get }
    /// Whether the store ends sessions much later than their leases. Then members use ``expireLeader(_:_:)``.
    var endsLate: Bool { get }
    /// Whether this is the session that ``SessionRequest/resume`` named.
    var isResumed: Bool { get }
    /// What a later agent process needs to resume this session; nil if the store cannot. The agent stores it with mode
    /// 0600.
    var resumption: [UInt8]? { get }
    /// Renews the session.
    ///
    /// `holding` says that this member holds the leader key; the renewal checks that too. If it is false, a cheap
    /// heartbeat will do: return the `notExpiredBefore` of the last proven renewal.
    func renew(holding: Bool, within: Duration) async -> RenewOutcome
    /// Renews the session of a member that is about to take the leader key, with a new proof. Implement it if ``renew(holding:within:)``
    /// may answer with an old one: a switchover then takes one round trip less.
    func prove(within: Duration) async -> RenewOutcome
    /// Reads after an unknown outcome, and makes sure that the transaction cannot take effect later.
    func resolve(_ id: TransactionID, _ keys: KeySelection, within: Duration) async throws(StoreError) -> StoreSnapshot
    /// Deletes the leader key if this session holds it. Other entries of the session may be deleted too. Never sent
    /// again after an unknown outcome.
    func releaseLeader(within: Duration) async -> CommitOutcome
    /// Deletes the leader key of a session that is not renewed any more, as soon as its lease is certainly over. That takes
    /// as long as a lease. `refused`: the holder still renews it, or holds another one now.
    func expireLeader(_ holder: SessionID, _ version: EntryVersion) async -> CommitOutcome
    /// Ends the session and its entries. With `abandon` the session is left to expire, or to be resumed.
    func close(abandon: Bool) async
}

extension StoreSession {
    public var offered: Duration { granted }
    public var needsIdleRenewal: Bool { false }
    public var intervalsBehind: Int { 0 }
    public var shortestRenewalInterval: Duration { intervalsBehind > 0 ? renewalInterval : .zero }
    public var lag: Duration { .zero }
    public var endsLate: Bool { false }

    public func prove(within limit: Duration) async -> RenewOutcome { await renew(holding: false, within: limit) }
    public func expireLeader(_ holder: SessionID, _ version: EntryVersion) async -> CommitOutcome { .refused(nil) }
}

/// What a running store did with its section after a reload.
public enum StoreReconfiguration: Sendable {
    /// The store uses the new section. Warnings name changes that need a restart of the agent.
    case taken([ConfigurationComplaint])
    /// This store cannot change its settings while it runs. The agent logs that if there are changes.
    case unsupported
    /// The section cannot be used, and why. The store goes on with the old one.
    case refused([ConfigurationComplaint])
}

/// A store that coordinates a cluster: small values, transactions, sessions, watches.
///
/// A plugin keeps these rules. `StoreConformance` tests what can be seen from outside:
/// 1. ``commit(_:within:)`` applies all writes or none, and only if all compares are true at that moment.
/// 2. `committed`, `refused` and `notSent` are certain. If the plugin does not know what became of a transaction, the
///    outcome is `unknown`.
/// 3. The plugin never sends a transaction again after an unknown outcome.
/// 4. Snapshots never go back in time. If a server answers with older data than was seen before, the plugin asks
///    another one. If the store itself was restored or replaced, its data has a higher `StoreRevision.era`.
/// 5. A linearizable read shows every transaction that was committed before the read was sent.
/// 6. After a change the plugin sends a signal. It may merge signals, and it may lose some while it is disconnected,
///    but then it sends `connected` afterwards.
/// 7. Every call ends within its deadline. Without a connection it ends at once; the plugin does not queue requests.
/// 8. All instants are of ``SystemClock/now()``.
/// 9. A `put` moves an entry to the session that it names, even if another session owns the entry: the end of that other
///    session then leaves it alone. A leader changes to a new session in this way, with one transaction that compares
///    owner and version of the leader key. Each of the two sessions has its own store object, and the transaction goes
///    through the one whose session gets the entries. The entry's `created` may rise, but never falls. A store that
///    cannot do this refuses the transaction; the leader then keeps its session.
public protocol CoordinationStore: Sendable {
    var limits: StoreLimits { get }
    /// Reads entries. A missing entry is no error.
    func read(_ keys: KeySelection, _ consistency: StoreConsistency, within: Duration) async throws(StoreError)
        -> StoreSnapshot
    /// Reads all clusters of a namespace, for `matriarch list --all`. The store was made with the namespace as its root.
    /// Returns nil, which is the default, if the store cannot do this. The agent never calls it.
    ///
    /// A cluster's entries are those with the given keys and those below `members/`. They need not be of one revision.
    /// A name without such entries is not a cluster. If only one cluster cannot be read, its result says why.
    func readClusters(_ keys: [StoreKey], within: Duration) async throws(StoreError) -> [StoredCluster]?
    /// Applies a transaction.
    func commit(_ transaction: StoreTransaction, within: Duration) async -> CommitOutcome
    /// The signals, for one reader. ``SignalMailbox`` does what is needed.
    func signals() -> AsyncStream<StoreSignal>
    /// Opens a session, or resumes one. If the old session cannot be resumed, opens a new one.
    func openSession(_ request: SessionRequest, within: Duration) async throws(StoreError) -> any StoreSession
    /// Applies the section after a reload, without losing the session. Reads the files that it names (certificates,
    /// keys, tokens) again, even if the section has not changed.
    func reconfigure(_ section: ConfigurationNode) async -> StoreReconfiguration
    /// Checks the servers for `matriarch doctor`: which of them answer, and whether their releases have known faults.
    /// Changes nothing. The agent never calls it.
    func findings(within: Duration) async -> [StoreFinding]
    /// Another member's host may be lost, and one of the store's servers with it. If the server that this client uses does not
    /// answer within the time, uses another one.
    func checkServer(within: Duration) async
    /// Tells whether this member holds the lease, or may need it without delay. Otherwise the store may spare its servers at
    /// the cost of a slower first renewal. Must not block.
    func expectLease(_ isExpected: Bool)
    /// What the store has learned about its servers beyond its section; nil, which is the default, if nothing. The agent saves
    /// it after each signal. It must not contain secrets.
    var discoveredServers: [UInt8]? { get }
    /// Passes an earlier ``discoveredServers`` before the first request. The store must ignore what another store or another
    /// section has left.
    func restore(discoveredServers: [UInt8])
    /// Closes all connections. Later calls fail with ``StoreError/Code-swift.struct/closed``. Open sessions are
    /// abandoned, not ended, because PostgreSQL may still run under their lease. Only ``StoreSession/close(abandon:)``
    /// ends a session.
    func close() async
}

extension CoordinationStore {
    public func readClusters(_ keys: [StoreKey], within: Duration) async throws(StoreError) -> [StoredCluster]? { nil }
    public func reconfigure(_ section: ConfigurationNode) async -> StoreReconfiguration { .unsupported }
    public func findings(within: Duration) async -> [StoreFinding] { [] }
    public func checkServer(within: Duration) async {}
    public func expectLease(_ isExpected: Bool) {}
    public var discoveredServers: [UInt8]? { nil }
    public func restore(discoveredServers: [UInt8]) {}
}
