import ClusterModel
import ConfigurationTree
import PluginInterfaces

/// Makes the stores of another factory, and reports their operations to a ``MigrationCrash``.
struct CrashingStoreFactory: StoreFactory {
    let base: any StoreFactory
    let crash: MigrationCrash

    var section: String { base.section }

    func check(_ section: ConfigurationNode) -> [ConfigurationComplaint] { base.check(section) }

    func makeStore(
        _ section: ConfigurationNode, _ context: PluginContext
    ) throws(ConfigurationComplaints) -> any CoordinationStore {
        CrashingStore(
            base: try base.makeStore(section, context), number: crash.nextStore(), crash: crash,
            stateDirectory: context.stateDirectory)
    }

    func isMissing(_ section: ConfigurationNode) throws(StoreError) -> Bool { try base.isMissing(section) }
}

private struct CrashingStore: CoordinationStore {
    let base: any CoordinationStore
    let number: Int
    let crash: MigrationCrash
    let stateDirectory: String

    var limits: StoreLimits { base.limits }

    func read(
        _ keys: KeySelection, _ consistency: StoreConsistency, within limit: Duration
    ) async throws(StoreError) -> StoreSnapshot {
        try await base.read(keys, consistency, within: limit)
    }

    func commit(_ transaction: StoreTransaction, within limit: Duration) async -> CommitOutcome {
        crash.willCommit(transaction, to: number, stateDirectory: stateDirectory)
        let outcome = await base.commit(transaction, within: limit)
        if case .committed = outcome { crash.hasCommitted(transaction) }
        return outcome
    }

    func signals() -> AsyncStream<StoreSignal> { base.signals() }

    func openSession(
        _ request: SessionRequest, within limit: Duration
    ) async throws(StoreError) -> any StoreSession {
        crash.willOpenSession(on: number)
        return CrashingSession(
            base: try await base.openSession(request, within: limit), store: number, crash: crash)
    }

    func reconfigure(_ section: ConfigurationNode) async -> StoreReconfiguration { await base.reconfigure(section) }
    func findings(within limit: Duration) async -> [StoreFinding] { await base.findings(within: limit) }
    func checkServer(within limit: Duration) async { await base.checkServer(within: limit) }
    func expectLease(_ isExpected: Bool) { base.expectLease(isExpected) }
    var discoveredServers: [UInt8]? { base.discoveredServers }
    func restore(discoveredServers: [UInt8]) { base.restore(discoveredServers: discoveredServers) }
    func close() async { await base.close() }
}

private struct CrashingSession: StoreSession {
    let base: any StoreSession
    let store: Int
    let crash: MigrationCrash

    var id: SessionID { base.id }
    var granted: Duration { base.granted }
    var renewalInterval: Duration { base.renewalInterval }
    var needsIdleRenewal: Bool { base.needsIdleRenewal }
    var intervalsBehind: Int { base.intervalsBehind }
    var shortestRenewalInterval: Duration { base.shortestRenewalInterval }
    var lag: Duration { base.lag }
    var endsLate: Bool { base.endsLate }
    var isResumed: Bool { base.isResumed }
    var resumption: [UInt8]? { base.resumption }

    func renew(holding: Bool, within limit: Duration) async -> RenewOutcome {
        if holding { crash.willRenewLeader(on: store) }
        return await base.renew(holding: holding, within: limit)
    }

    func resolve(
        _ id: TransactionID, _ keys: KeySelection, within limit: Duration
    ) async throws(StoreError) -> StoreSnapshot {
        crash.willResolve(on: store)
        return try await base.resolve(id, keys, within: limit)
    }

    func releaseLeader(within limit: Duration) async -> CommitOutcome { await base.releaseLeader(within: limit) }
    func expireLeader(_ holder: SessionID, _ version: EntryVersion) async -> CommitOutcome {
        await base.expireLeader(holder, version)
    }
    func close(abandon: Bool) async { await base.close(abandon: abandon) }
}
