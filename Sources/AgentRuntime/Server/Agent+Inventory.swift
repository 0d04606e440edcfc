import ClusterModel
import HighAvailability
import Logging
import PostgresControl
import SystemServices

/// What the running server has, beyond what each sample shows: its parameters, and what its databases need from this host.
struct ServerInventory {
    var parameters: [ServerParameter] = []
    var databases = DatabaseFacts()
    var unlogged = UnloggedRelations()
    var isBeingTaken = false
    /// When the server had read the configuration that ``parameters`` shows.
    var configurationTime: String?
    var catalogs = CatalogSchedule()
    var nextListingAt = Instant.distantPast
    /// Where the WAL ended before the last search for unlogged tables.
    var listedAt: LSN?
    var nextTryAt = Instant.distantPast

    /// Tables come and go with the WAL, so an idle server is searched only about once a minute.
    func wantsListing(at position: LSN?, now: Instant) -> Bool {
        now >= nextListingAt + (position == listedAt ? .seconds(55) : .zero)
    }

    /// No part takes more than a hundredth of the time.
    static func nextTime(after began: Instant, least: Duration, now: Instant) -> Instant {
        now + max(least, (now - began) * 100)
    }
}

extension Agent {
    /// Brings the inventory up to date in the background, as far as that is due.
    func takeInventory(after sample: PostgresSample, configurationTime: String?) {
        let now = SystemClock.now()
        // A change of leader needs the host's processors more.
        guard !inventory.isBeingTaken, now >= inventory.nextTryAt, status.job == nil, status.handover == nil else {
            return
        }
        let isReloaded = configurationTime != inventory.configurationTime && !isLoginRefused
        let round =
            isLoginRefused
            ? nil : inventory.catalogs.due(server: sample.postmasterStartTime, position: sample.position, at: now)
        let position = sample.isInRecovery ? sample.replayLSN : sample.writeLSN
        guard isReloaded || round != nil || inventory.wantsListing(at: position, now: now) else { return }
        inventory.listedAt = position
        inventory.isBeingTaken = true
        Task {
            let before = inventory.databases
            await findUnloggedTables()
            do throws(PostgresError) {
                if isReloaded { try await readParameters(loadedAt: configurationTime) }
                if let round { try await readCatalogs(round) }
            } catch {
                // The server may be shutting down, or have no free connection.
                logger.debug("cannot examine the databases: \(error)")
                trials.note(error, at: SystemClock.now())
                inventory.nextTryAt = SystemClock.now() + .seconds(10)
            }
            inventory.isBeingTaken = false
            if isReloaded || inventory.databases != before { yield(.databasesExamined(inventory.databases)) }
        }
    }

    private var operations: PostgresOperations { PostgresOperations(layout: inForce.layout, logger: logger) }

    private func findUnloggedTables() async {
        let began = SystemClock.now()
        let (unlogged, exist) = await blocking {
            [known = inventory.unlogged, directory = inForce.layout.dataDirectory] in
            var unlogged = known
            let exist = unlogged.exist(in: directory, now: SystemClock.wallTime().seconds)
            return (unlogged, exist)
        }
        inventory.unlogged = unlogged
        inventory.databases.hasUnloggedTables = exist
        inventory.nextListingAt = ServerInventory.nextTime(after: began, least: .seconds(5), now: SystemClock.now())
    }

    private func readParameters(loadedAt time: String?) async throws(PostgresError) {
        let operations = self.operations
        let parameters = try await operations.parameters(within: .seconds(10))
        let overridden = await blocking { operations.overridden(among: parameters) }
        for text in overridden where !remarks.all.contains(text) { logger.warning("\(text)") }
        remarks.set(overridden, of: .overrides)
        inventory.parameters = parameters
        inventory.configurationTime = time
    }

    private func readCatalogs(_ round: CatalogSchedule.Round) async throws(PostgresError) {
        let found = try await operations.mismatches(only: round.only, except: round.except, within: .seconds(60))
        let mismatches = found.texts
        for text in mismatches where !inventory.databases.mismatches.contains(text) {
            logger.warning("on this host, \(text)")
        }
        inventory.databases.mismatches = mismatches
        inventory.catalogs.end(round, found, at: SystemClock.now())
    }
}
