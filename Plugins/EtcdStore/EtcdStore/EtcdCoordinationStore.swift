import ClusterModel
import Logging
import PluginInterfaces
import Synchronization

/// The cluster's keys in etcd.
final class EtcdCoordinationStore: CoordinationStore {
    private struct State {
        var session: EtcdSession?
        var isClosed = false
        var hasAskedRelease = false
    }

    let cluster: EtcdCluster
    let watch: WatchKeeper
    let logger: Logger
    private let mailbox: SignalMailbox
    private let state = Mutex(State())

    init(_ settings: EtcdSettings, keys: EtcdKeys, logger: Logger) throws {
        let cluster = EtcdCluster(
            settings, keys: keys, http: try GatewayClient(settings), logger: logger)
        let mailbox = SignalMailbox()
        let watch = WatchKeeper(cluster) { mailbox.post($0) }
        cluster.onSilence.withLock { $0.call = { [weak watch] endpoint in watch?.suspect(endpoint) } }
        self.cluster = cluster
        self.mailbox = mailbox
        self.watch = watch
        self.logger = logger
    }

    deinit {
        watch.stop()
    }

    var limits: StoreLimits { EtcdCommitter.limits }

    private var committer: EtcdCommitter { EtcdCommitter(cluster: cluster) }

    func signals() -> AsyncStream<StoreSignal> {
        watch.start()
        return mailbox.stream()
    }

    func close() async {
        let session = state.withLock { state in
            state.isClosed = true
            return state.session.take()
        }
        cluster.close()
        // PostgreSQL may still run under the session's lease.
        await session?.storeCloses()
        watch.stop()
        mailbox.close()
    }

    func checkServer(within limit: Duration) async { await cluster.checkCurrent(within: limit) }

    // MARK: Sessions

    func openSession(_ request: SessionRequest, within: Duration) async throws(StoreError) -> any StoreSession {
        let deadline = SystemClock.now() + within
        let parts = EtcdSession.Parts(
            cluster: cluster, watch: watch, logger: logger, signal: { [mailbox] in mailbox.post($0) },
            forget: { [weak self] in self?.forget($0) })
        let session = try await EtcdSession.open(request, parts, until: deadline)
        let (former, isClosed) = state.withLock { state -> (EtcdSession?, Bool) in
            defer { state.session = state.isClosed ? nil : session }
            return (state.session, state.isClosed)
        }
        // Do not end a session that is in use: its owner does, or it expires.
        await former?.storeCloses()
        if isClosed {
            await session.close(abandon: true)
            throw StoreError(.closed, "the etcd store was closed")
        }
        session.start()
        await warnOfRelease(until: min(deadline, SystemClock.now() + .seconds(1)))
        return session
    }

    /// Forgets a closed session.
    private func forget(_ session: EtcdSession) {
        state.withLock { if $0.session === session { $0.session = nil } }
    }

    /// Warns once about known faults in the servers' release.
    private func warnOfRelease(until deadline: Instant) async {
        let isFirst = state.withLock { state in
            defer { state.hasAskedRelease = true }
            return !state.hasAskedRelease
        }
        guard isFirst, let endpoint = cluster.order.first,
            let answer = try? await cluster.http.get("/version", at: endpoint, until: deadline),
            let text = answer["etcdserver"]?.string, let release = EtcdRelease(text)
        else { return }
        logger.debug("etcd \(release) at \(endpoint)")
        if let warning = release.warning { logger.warning("\(warning)") }
    }

    // MARK: Reading

    func read(
        _ keys: KeySelection, _ consistency: StoreConsistency, within: Duration
    ) async throws(StoreError) -> StoreSnapshot {
        try await EtcdReader(cluster: cluster, deadline: SystemClock.now() + within).read(keys, consistency)
    }

    func readClusters(_ keys: [StoreKey], within: Duration) async throws(StoreError) -> [StoredCluster]? {
        let reader = EtcdReader(cluster: cluster, deadline: SystemClock.now() + within)
        return StoredCluster.group(try await reader.readNamespace(), keeping: keys)
    }

    // MARK: Writing

    func commit(_ transaction: StoreTransaction, within: Duration) async -> CommitOutcome {
        let session = state.withLock { $0.session }
        return await committer.commit(transaction, session: session, until: SystemClock.now() + within)
    }
}
