package import PluginInterfaces

/// The keys of a cluster, relative to its root. The names are Patroni's, except for the last five.
package enum ClusterKey {
    package static let initialize: StoreKey = "initialize"
    package static let configuration: StoreKey = "config"
    package static let leader: StoreKey = "leader"
    package static let status: StoreKey = "status"
    /// The old form of `status`, written by Patroni before 2.1: a plain position.
    package static let legacyStatus: StoreKey = "optime/leader"
    package static let failover: StoreKey = "failover"
    package static let sync: StoreKey = "sync"
    package static let history: StoreKey = "history"
    package static let failsafe: StoreKey = "failsafe"
    /// Which term created which timeline. Patroni ignores this key.
    package static let promotions: StoreKey = "promotions"
    /// A number that increases when the keys are restored or moved to another store, whose revisions start again. It
    /// keeps fencing numbers growing. Patroni ignores this key.
    package static let era: StoreKey = "era"
    /// Whether the cluster is migrating to another store, or has migrated to this one. Patroni ignores this key.
    package static let migration: StoreKey = "migration"
    /// What the last major upgrade of PostgreSQL replaced, so that it can be undone. Only `matriarch upgrade` uses it.
    package static let upgrade: StoreKey = "upgrade"
    /// The last rolling restart, or the one that is running or scheduled. Patroni ignores this key.
    package static let rollingRestart: StoreKey = "restart"
    /// The keys that a migration copies to another store, besides those that the agent does not read.
    static let copied: [StoreKey] = [
        initialize, configuration, status, history, promotions, sync, failsafe, rollingRestart, era, migration,
    ]
    /// The keys that ``ClusterStore/glimpse(since:within:)`` reads.
    static let glimpsed: [StoreKey] = [leader, failover, configuration, era]
    static let memberPrefix = "members/"

    package static func member(_ name: String) -> StoreKey { memberPrefix + name }

    /// Whether a key lies below the cluster's own. It belongs to another program or cluster, and no migration copies it.
    package static func isForeign(_ key: StoreKey) -> Bool {
        key.contains("/") && key != legacyStatus && memberName(of: key) == nil
    }

    /// The member's name in a key `members/NAME`; nil for other keys.
    package static func memberName(of key: StoreKey) -> String? {
        guard key.hasPrefix(memberPrefix) else { return nil }
        let name = key.dropFirst(memberPrefix.count)
        return name.isEmpty || name.utf8.contains(UInt8(ascii: "/")) ? nil : String(name)
    }
}
