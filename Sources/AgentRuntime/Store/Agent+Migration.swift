import AgentConfiguration
package import ClusterModel
import ClusterStore
import ConfigurationTree
import Dispatch
package import HighAvailability
import Logging
import PluginInterfaces
import SystemServices

extension Agent {
    static func makeStore(
        _ section: StoreSection, _ setup: AgentSetup, _ logger: Logger, knowing servers: [UInt8]? = nil
    ) throws -> any CoordinationStore {
        guard let factory = setup.registry.store(section: section.name) else {
            throw AgentError("no plugin supports the store section '\(section.name)'")
        }
        let store = try factory.makeStore(
            section.node,
            PluginContext(
                root: setup.root, memberName: setup.settings.name, scope: setup.settings.scope,
                stateDirectory: setup.settings.stateDirectory, retryTimeout: .seconds(10), logger: logger))
        if let servers { store.restore(discoveredServers: servers) }
        return store
    }

    /// Called on reload. A configuration that still names the old store is out of date; one that names the new store
    /// makes the record unnecessary.
    func settleMigration(_ newer: inout Settings) {
        guard let file = migration, file.isOver else { return }
        if MigrationFile.value(of: newer.store) == file.from {
            logger.warning("\(file.stale(newer.store.name))")
            newer.take(file.section)
        } else if newer.store.name == file.section.name {
            migration = nil
            let state = self.state
            stateQueue.async { state.remove(MigrationFile.name) }
            logger.info("the configuration now specifies the store that the cluster has moved to")
        }
    }

    // MARK: - Preparing a migration

    /// Opens the new store of a migration and keeps its section. With `dry_run` it only checks.
    ///
    /// The answer says whether the cluster's keys exist in that store.
    package nonisolated func prepareMigration(_ body: JSONObject) async -> OperatorAnswer {
        await prepare(migration: body)
    }

    private func prepare(migration body: JSONObject) async -> OperatorAnswer {
        guard let id = body["id"]?.string, !id.isEmpty, id.utf8.count <= 64, let name = body["store"]?.string,
            let value = body["section"], value.object != nil
        else { return OperatorAnswer(.badRequest, "id, store and section are needed") }
        let isDryRun = body["dry_run"]?.bool ?? false
        guard !isPreparing else { return OperatorAnswer(.conflict, "another migration is being prepared") }
        isPreparing = true
        defer { isPreparing = false }
        let file: MigrationFile
        let made: any CoordinationStore
        do {
            let section = try MigrationFile.section(name, value)
            guard let factory = setup.registry.store(section: name) else {
                return OperatorAnswer(
                    .notProcessable,
                    "this agent has no plugin for the store section '\(name)'; it has: \(setup.registry.storeNames)")
            }
            let errors = factory.check(section.node).filter { $0.severity == .error }
            guard errors.isEmpty else {
                return OperatorAnswer(.notProcessable, errors.map(\.description).joined(separator: "; "))
            }
            if MigrationFile.isSame(section, local.store) {
                return OperatorAnswer(.notProcessable, "the cluster already uses that store")
            }
            if isDryRun, try factory.isMissing(section.node) {
                return await perform(.prepareMigration(NextStore(id: id, content: .missing, isDryRun: true)))
            }
            file = MigrationFile(id: id, section: section, from: MigrationFile.value(of: configuredStore))
            made = try Self.makeStore(section, setup, logger)
        } catch {
            return OperatorAnswer(.notProcessable, "the new store's section is invalid: \(error)")
        }
        if let why = Self.excess(of: machine.status.view?.otherKeys ?? [:], over: made.limits) {
            await made.close()
            return OperatorAnswer(.conditionsNotMet, why)
        }
        let found: NextStore.Content
        switch await look(ClusterStore(store: made), within: .seconds(10)) {
        case .success(let view):
            let isFree = view.initialize == .absent || view.migration?.state == .arriving
            found = isFree ? .free : .cluster(view.systemIdentifier)
        case .failure(let error):
            await made.close()
            // Do not return what answered at that address to the caller.
            logger.warning("cannot reach the new store: \(error)")
            return OperatorAnswer(
                .unavailable, "this member cannot reach the new store (\(error.code)); see its log")
        }
        // The machine decides. Once it agrees, it begins no other migration until the store is prepared.
        let answer = await perform(.prepareMigration(NextStore(id: id, content: found, isDryRun: isDryRun)))
        guard answer.isSuccess, !isDryRun else {
            await made.close()
            return answer
        }
        do {
            try await blocking { [state] in try state.write(MigrationFile.name, file.bytes) }
        } catch {
            yield(.notPrepared)
            await made.close()
            return OperatorAnswer(.failed, "cannot record the new store: \(error)")
        }
        let before = next
        next = StoreConnection(StoreLinkID(store: current.id.store + 1), made, migration: file)
        migration = file
        // Its certificates may be renewed before their files are checked for the first time.
        if !file.section.renewableFiles.isEmpty { isRenewing = true }
        listenToNext()
        before?.listening?.cancel()
        yield(.prepared(id, store: name))
        logger.notice("prepared for migration \(id) to the store '\(name)'")
        await before?.store.close()
        return answer
    }

    /// Why the keys that other programs have put beside the cluster's cannot be copied. They may use half of the transaction.
    static func excess(of keys: [String: [UInt8]], over limits: StoreLimits) -> String? {
        let bytes = keys.values.map(\.count).reduce(0, +)
        let mostBytes = min(limits.bytesPerValue, limits.bytesPerTransaction / 2)
        guard keys.count > limits.operationsPerTransaction / 2 || bytes > mostBytes else { return nil }
        let largest = keys.sorted { ($1.value.count, $0.key) < ($0.value.count, $1.key) }.prefix(3).map(\.key.printable)
        return
            "the cluster's path has \(keys.count) further keys with \(bytes) bytes, such as \(largest.joined(separator: ", ")), "
            + "which the new store cannot take in one transaction: move other programs' keys elsewhere"
    }

    /// The store section in the configuration, whichever store the agent uses.
    private var configuredStore: StoreSection {
        guard let file = migration, file.isOver, let pair = file.from.object?.members.first,
            let section = try? MigrationFile.section(pair.key, pair.value)
        else { return local.store }
        return section
    }

    /// The first connection may take a while.
    private nonisolated func look(
        _ cluster: ClusterStore, within limit: Duration
    ) async -> Result<ClusterView, StoreError> {
        let deadline = SystemClock.now() + limit
        var last = StoreError(.timedOut, "no answer within \(limit)")
        while SystemClock.now() < deadline {
            do throws(StoreError) {
                return .success(try await cluster.read(.linearizable, within: deadline - SystemClock.now()))
            } catch {
                last = error
                if error.code == .notAuthorized || error.code == .misconfigured { break }
            }
            do {
                try await Task.sleep(for: .milliseconds(100))
            } catch {
                break
            }
        }
        return .failure(last)
    }

    /// Forgets the store of a migration that did not happen.
    package nonisolated func forgetMigration(_ id: String) async -> OperatorAnswer { await forget(migration: id) }

    private func forget(migration id: String) async -> OperatorAnswer {
        let answer = await perform(.forgetMigration(id))
        guard answer.isSuccess, let file = migration, file.id == id, !file.isOver else { return answer }
        let before = next
        next = nil
        migration = nil
        let state = self.state
        stateQueue.async { state.remove(MigrationFile.name) }
        before?.listening?.cancel()
        await before?.store.close()
        return answer
    }
}
