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
    /// The server whose catalogs were last read, its position then, and when they are read again.
    var catalogs: (server: String, position: LSN, nextAt: Instant)?
    /// The databases that have refused the agent's login.
    var closed: Set<String> = []
    var nextListingAt = Instant.distantPast
    var nextTryAt = Instant.distantPast

    /// Most samples do not start a session in each database.
    func wantsCatalogs(_ sample: PostgresSample, at now: Instant) -> Bool {
        guard let catalogs, catalogs.server == sample.postmasterStartTime else { return true }
        if now < catalogs.nextAt { return false }
        // A package may have been installed or removed, which writes no WAL.
        return catalogs.position != sample.position || !databases.mismatches.isEmpty
            || now >= catalogs.nextAt + .seconds(3600)
    }

    /// After an operator's reload, all databases are examined again.
    mutating func noteReload() {
        catalogs = nil
        closed = []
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
        let wantsCatalogs = inventory.wantsCatalogs(sample, at: now) && !isLoginRefused
        guard isReloaded || wantsCatalogs || now >= inventory.nextListingAt else { return }
        inventory.isBeingTaken = true
        Task {
            let before = inventory.databases
            await findUnloggedTables()
            do throws(PostgresError) {
                if isReloaded { try await readParameters(loadedAt: configurationTime) }
                if wantsCatalogs { try await readCatalogs(sample) }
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

    /// No part takes more than a hundredth of the time.
    private func nextTime(after began: Instant, least: Duration) -> Instant {
        let now = SystemClock.now()
        return now + max(least, (now - began) * 100)
    }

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
        inventory.nextListingAt = nextTime(after: began, least: .seconds(5))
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

    private func readCatalogs(_ sample: PostgresSample) async throws(PostgresError) {
        let began = SystemClock.now()
        if inventory.catalogs?.server != sample.postmasterStartTime { inventory.closed = [] }
        let found = try await operations.mismatches(except: inventory.closed, within: .seconds(600))
        let mismatches = found.texts
        inventory.closed = found.closed
        for text in mismatches where !inventory.databases.mismatches.contains(text) {
            logger.warning("on this host, \(text)")
        }
        inventory.databases.mismatches = mismatches
        let nextAt = nextTime(after: began, least: .seconds(mismatches.isEmpty ? 300 : 20))
        inventory.catalogs = (sample.postmasterStartTime, sample.position, nextAt)
    }
}
