import ClusterModel
import ClusterStore
import Glibc
import PluginInterfaces
import Synchronization

/// Ends this process with SIGKILL at one step of a store migration that it carries out.
///
/// A test writes the name of the step into the file `crash-at` in the agent's state directory. The agent reads the file
/// when the next migration begins, and removes it.
///
/// Each step begins with a store operation of its own, and the process ends right before it, so the stores hold exactly
/// what the steps before have written. `cut over` is the exception: the process ends right after the operation.
final class MigrationCrash: Sendable {
    /// The names are those that `GET /store/migration` reports, except for the last.
    enum Step: String, Sendable {
        case announcing, connecting, checking, copying, claiming, aligning
        case cuttingOver = "cutting over"
        case cutOver = "cut over"
    }

    private struct State {
        var stores = 0
        /// Where the process is to end; nil: nowhere.
        var wanted: Step?
        /// The number of the store that the cluster is leaving; nil: no migration is under way.
        var left: Int?
        /// Whether the new store has the copy of the cluster's keys.
        var isCopied = false
    }

    private let state = Mutex(State())

    /// A number for each store that was created, to tell the old one from the new one.
    func nextStore() -> Int {
        state.withLock { state in
            state.stores += 1
            return state.stores
        }
    }

    /// Called before a store applies a transaction.
    func willCommit(_ transaction: StoreTransaction, to store: Int, stateDirectory: String) {
        switch Self.mark(transaction) {
        case .leaving:
            let file = Self.takeFile("\(stateDirectory)/crash-at")
            state.withLock { state in
                state.wanted = file ?? state.wanted
                state.left = store
                state.isCopied = false
            }
            reach(.announcing)
        case .arriving: reach(.copying)
        case .moved: reach(.cuttingOver)
        case .here, .unreadable, nil: break
        }
    }

    /// Called after a store has applied a transaction.
    func hasCommitted(_ transaction: StoreTransaction) {
        switch Self.mark(transaction) {
        case .arriving: state.withLock { $0.isCopied = true }
        case .moved:
            reach(.cutOver)
            state.withLock { $0.left = nil }
        case .leaving, .here, .unreadable, nil:
            // A cancelled migration deletes its mark.
            if transaction.writes.contains(.delete(ClusterKey.migration)) { state.withLock { $0.left = nil } }
        }
    }

    func willOpenSession(on store: Int) {
        if isNew(store) { reach(.connecting) }
    }

    func willResolve(on store: Int) {
        if isNew(store) { reach(state.withLock { $0.isCopied } ? .claiming : .checking) }
    }

    /// Called before a renewal that also proves the leader key.
    func willRenewLeader(on store: Int) {
        if isNew(store) { reach(.aligning) }
    }

    /// Whether the cluster is moving to this store.
    private func isNew(_ store: Int) -> Bool { state.withLock { $0.left.map { $0 != store } ?? false } }

    private func reach(_ step: Step) {
        if state.withLock({ $0.wanted == step }) { kill(getpid(), SIGKILL) }
    }

    /// The state of a migration that a transaction writes.
    private static func mark(_ transaction: StoreTransaction) -> MigrationMark.State? {
        for case .put(ClusterKey.migration, let value, _) in transaction.writes {
            return MigrationMark.read(value).mark.state
        }
        for case .create(ClusterKey.migration, let value, _) in transaction.writes {
            return MigrationMark.read(value).mark.state
        }
        return nil
    }

    private static func takeFile(_ path: String) -> Step? {
        guard let file = fopen(path, "re") else { return nil }
        defer {
            fclose(file)
            unlink(path)
        }
        var bytes = [UInt8](repeating: 0, count: 64)
        let count = fread(&bytes, 1, bytes.count, file)
        return Step(rawValue: String(decoding: bytes.prefix(count), as: UTF8.self))
    }
}
