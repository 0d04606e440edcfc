import ClusterModel

/// What this member knows about migrations to another store.
package struct Migrations: Hashable, Sendable {
    /// The migration for which the next store was prepared here.
    package private(set) var prepared: String?
    /// The name of that store.
    private(set) var preparedStore: String?
    /// Whether the configuration names the prepared store. Then any migration to it is followed.
    private(set) var isPreparedConfigured = false
    /// Whether the prepared store was read, and the cluster is not there.
    private(set) var isNextStoreFree = false
    /// The migration that brought the cluster to the current store.
    package private(set) var movedTo: String?
    /// The cluster has moved to a store that is not known here.
    private(set) var movedAway: MigrationMark?
    /// The migration for which the next store is being recorded on disk. No other one may begin meanwhile.
    private(set) var preparing: String?
    /// The migration that this member carries out.
    package internal(set) var running: StoreMigration?

    /// The read of the next store that is in flight while this member carries out no migration.
    private(set) var lookInFlight: EffectID?
    private(set) var nextLookAt: Instant = .distantPast

    package init() {}

    mutating func resume(_ record: MigrationRecord?) {
        guard let record else { return }
        if record.isOver { movedTo = record.id } else { prepared = record.id }
        isPreparedConfigured = record.isConfigured
    }

    mutating func beginPreparing(_ id: String) {
        preparing = id
    }

    mutating func endPreparing() {
        preparing = nil
    }

    package mutating func prepare(_ id: String?, store: String?) {
        preparing = nil
        prepared = id
        preparedStore = store
        isNextStoreFree = false
        isPreparedConfigured = false
        nextLookAt = .distantPast
    }

    /// Whether a mark belongs to a migration to the store that was prepared here.
    func isFollowed(_ mark: MigrationMark) -> Bool {
        guard let prepared else { return false }
        return mark.id == prepared || isPreparedConfigured
    }

    mutating func noteMovedAway(_ mark: MigrationMark?) {
        movedAway = mark
    }

    /// The member lives on the next store now.
    mutating func moved(by id: String) {
        movedTo = id
        movedAway = nil
        lookInFlight = nil
    }

    mutating func follow(_ id: String) {
        prepared = id
    }

    // MARK: - Looking at the next store

    mutating func look(_ id: EffectID, at now: Instant) {
        lookInFlight = id
        nextLookAt = now + .seconds(1)
    }

    /// Ends a look. Returns false if this was another read.
    mutating func endLook(_ id: EffectID) -> Bool {
        guard lookInFlight == id else { return false }
        lookInFlight = nil
        return true
    }

    mutating func noteFree(_ isFree: Bool) {
        isNextStoreFree = isFree
    }
}
