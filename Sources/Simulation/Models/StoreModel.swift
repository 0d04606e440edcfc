import ClusterModel

/// How a coordination store handles sessions, as far as a member can see.
package enum StoreModel: Hashable, Sendable {
    /// A session expires exactly one lifetime after its last renewal.
    case plain
    /// ZooKeeper: expiry is rounded up to the server's ticks, and the session's own heartbeats renew it as well.
    /// Renewals through a follower reach the leader late, so a renewal proves only the one two before it.
    case zooKeeper(tick: Duration)
    /// etcd: only keepalives renew a lease. A new raft leader starts all leases again.
    case etcd
    /// Consul: a session expires between one and two lifetimes, and the lock of an expired session is free only after
    /// the lock delay.
    case consul(lockDelay: Duration)

    /// Whether the client library renews the session by itself.
    var beatsByItself: Bool {
        switch self {
        case .plain, .zooKeeper: true
        case .etcd, .consul: false
        }
    }

    /// Whether sessions outlive their leases.
    var endsLate: Bool {
        if case .consul = self { return true }
        return false
    }

    /// The lifetime for which the plugin asks. Consul's is as short as `retry_timeout` allows, and no longer than the longest
    /// lock delay.
    package func lifetime(ttl: Duration, shortestLease: Duration) -> Duration {
        guard case .consul = self else { return ttl }
        return min(max(.milliseconds((ttl / 3).milliseconds), shortestLease), .seconds(60))
    }

    /// When a session expires that was last renewed at `touched`.
    func expiry(touched: Instant, lifetime: Duration, draw: UInt64) -> Instant {
        switch self {
        case .plain, .etcd: return touched + lifetime
        case .zooKeeper(let tick):
            let nanoseconds = max(1, tick.nanosecondsClamped)
            let due = touched + lifetime
            return Instant(nanoseconds: (due.nanoseconds / nanoseconds + 1) * nanoseconds)
        case .consul:
            return touched + lifetime + .nanoseconds(Int64(draw % UInt64(max(1, lifetime.nanosecondsClamped))))
        }
    }

    /// Whether watchers are notified of a write. ZooKeeper members watch the keys that decisions depend on and the list
    /// of members. The other stores report all changes under the cluster's prefix.
    func tells(_ write: ClusterWrite) -> Bool {
        guard case .zooKeeper = self else { return true }
        switch write {
        case .putStatus, .putHistory, .putPromotions, .putFailsafe, .putEra, .putOther: return false
        case .putMember(_, let exists): return !exists
        case .acquireLeader, .releaseLeader, .moveLeader, .moveMember, .removeMember, .beginInitialize, .putInitialize,
            .removeInitialize, .putConfiguration, .putFailover, .putSync, .removeSync, .removeCopy, .putMigration,
            .putRollingRestart:
            return true
        }
    }

    package var name: String {
        switch self {
        case .plain: "embedded"
        case .zooKeeper: "zookeeper"
        case .etcd: "etcd"
        case .consul: "consul"
        }
    }
}
