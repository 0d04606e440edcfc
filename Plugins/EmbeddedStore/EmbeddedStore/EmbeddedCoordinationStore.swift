import ClusterModel
package import Logging
package import PluginInterfaces

/// A coordination store in one SQLite file, shared by the processes of **one host**.
///
/// For the quick start, tests and demonstrations: three members on one host need no separate store. It does not work
/// for several hosts: the file must be on a local disk that no other kernel (such as a virtual machine) uses, and if
/// the host is lost, the cluster is lost.
///
/// - Each transaction is a transaction of SQLite, so every read is consistent and linearizable, and `kill -9` of one
///   process never harms the others.
/// - Leases are rows that expire on CLOCK_BOOTTIME, which all processes of the host share; a reboot ends all of them.
///   The first process that reads after the expiry removes the lease's keys, and every process has a timer for that
///   instant.
/// - Changes by other processes are detected with inotify on the log file, and by a check every second.
/// - A process that is stopped (SIGSTOP) in the middle of a transaction keeps the file locked until it continues or is
///   killed. This affects availability but never safety, because the other processes cannot renew their leases either.
package final class EmbeddedCoordinationStore: CoordinationStore {
    private let engine: EmbeddedEngine

    /// The first call opens the file and creates it if necessary; until that succeeds, calls return the error.
    package convenience init(path: String, root: String, pollInterval: Duration = .seconds(1), logger: Logger) {
        self.init(
            path: path, root: root, pollInterval: pollInterval, bootID: BootIdentity.current, logger: logger)
    }

    init(path: String, root: String, pollInterval: Duration, bootID: String, logger: Logger) {
        engine = EmbeddedEngine(
            file: EmbeddedFile(path: path), root: root, bootID: bootID, pollInterval: pollInterval, logger: logger)
        engine.start()
    }

    package var limits: StoreLimits {
        StoreLimits(
            bytesPerValue: 1_000_000, bytesPerTransaction: 4_000_000, operationsPerTransaction: 128,
            versionsIncludeCreation: true)
    }

    package func read(
        _ keys: KeySelection, _ consistency: StoreConsistency, within limit: Duration
    ) async throws(StoreError) -> StoreSnapshot {
        let requestedAt = SystemClock.now()
        let answer = await engine.perform("reading the cluster", within: limit) {
            (engine) throws(EmbeddedFailure) -> StoreSnapshot in
            try engine.read("reading the cluster") { (transaction) throws(SQLiteFailure) -> StoreSnapshot in
                StoreSnapshot(
                    revision: transaction.resulting, entries: try transaction.entries(keys), isCut: true,
                    requestedAt: requestedAt)
            }
        }
        let snapshot = try answer.get()
        if case .atLeast(let revision) = consistency, snapshot.revision < revision {
            throw StoreError(.malformed, "\(engine.file.path) is at revision \(snapshot.revision), before \(revision)")
        }
        return snapshot
    }

    package func readClusters(_ keys: [StoreKey], within limit: Duration) async throws(StoreError) -> [StoredCluster]? {
        StoredCluster.group(try await read(.all, .linearizable, within: limit).entries, keeping: keys)
    }

    package func commit(_ transaction: StoreTransaction, within limit: Duration) async -> CommitOutcome {
        if let error = excess(of: transaction) { return .notSent(error) }
        return await engine.perform("a transaction", within: limit) {
            (engine) throws(EmbeddedFailure) -> CommitOutcome in
            try engine.write("a transaction", durable: true) { (open) throws(SQLiteFailure) -> CommitOutcome in
                if let refusal = try open.apply(transaction.compares, transaction.writes) { return .refused(refusal) }
                return .committed(open.resulting, try open.versions(after: transaction.writes))
            }
        }.outcome
    }

    private func excess(of transaction: StoreTransaction) -> StoreError? {
        let operations = transaction.compares.count + transaction.writes.count
        if operations > limits.operationsPerTransaction {
            return StoreError(.tooLarge, "\(operations) operations, over \(limits.operationsPerTransaction)")
        }
        var total = 0
        for write in transaction.writes {
            guard let value = write.value else { continue }
            if value.count > limits.bytesPerValue {
                return StoreError(.tooLarge, "\(write.key): \(value.count) bytes, over \(limits.bytesPerValue)")
            }
            total += write.key.utf8.count + value.count
        }
        if total > limits.bytesPerTransaction {
            return StoreError(.tooLarge, "a transaction of \(total) bytes, over \(limits.bytesPerTransaction)")
        }
        return nil
    }

    package func signals() -> AsyncStream<StoreSignal> { engine.signals() }

    package func openSession(
        _ request: SessionRequest, within limit: Duration
    ) async throws(StoreError) -> any StoreSession {
        try await EmbeddedSession.open(request, within: limit, on: engine)
    }

    package func findings(within: Duration) async -> [StoreFinding] {
        [
            StoreFinding(
                .warning, "the embedded store is a file on this host, so members on other hosts cannot join",
                remedy: "for production use ZooKeeper, etcd or Consul")
        ]
    }

    /// Open sessions are left to expire, or to be resumed by the next process.
    package func close() async { await engine.stop() }
}
