import ClusterModel
import PostgresControl

/// When the databases' catalogs are compared with this host, which takes a session in each database. Pure.
///
/// An operator who has repaired something reloads. So the databases with a mismatch or a refused login are then examined at once,
/// and the others as soon as their share of the time allows.
struct CatalogSchedule {
    struct Round: Hashable {
        /// Nil: all databases.
        var only: Set<String>?
        var except: Set<String> = []
        fileprivate var server: String
        fileprivate var position: LSN
        fileprivate var reloads: Int
        fileprivate var began: Instant
    }

    private var found = HostMismatches()
    /// The last round in all databases, and its end.
    private var whole: (round: Round, endedAt: Instant)?
    private var reloads = 0
    /// How many of the reloads had happened when the last round began.
    private var answeredReloads = 0

    mutating func noteReload() {
        reloads += 1
    }

    /// What is to be examined now, if anything.
    func due(server: String, position: LSN, at now: Instant) -> Round? {
        var round = Round(server: server, position: position, reloads: reloads, began: now)
        guard let (last, endedAt) = whole, last.server == server else { return round }
        func hasRested(_ least: Duration, more: Duration = .zero) -> Bool {
            now >= ServerInventory.nextTime(after: last.began, least: least, now: endedAt) + more
        }
        let isReloaded = reloads != answeredReloads
        if !isReloaded { round.except = found.closed }
        if last.reloads != reloads, hasRested(.zero) { return round }
        if !found.databases.isEmpty, hasRested(.seconds(20)) { return round }
        // A package may have been installed or removed, which writes no WAL.
        if hasRested(.seconds(300), more: last.position == position ? .seconds(3600) : .zero) { return round }
        guard isReloaded, !found.faulty.isEmpty else { return nil }
        round.only = found.faulty
        return round
    }

    mutating func end(_ round: Round, _ found: HostMismatches, at now: Instant) {
        self.found = found
        answeredReloads = round.reloads
        if round.only == nil { whole = (round, now) }
    }
}
