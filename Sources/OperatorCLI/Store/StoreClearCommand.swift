import ArgumentParser
import ClusterModel
import ClusterStore
import PluginInterfaces

/// `matriarch store clear`.
struct StoreClearCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "clear",
        abstract: "Remove the keys that a migration left in the old store.",
        discussion: """
            Works only if the store has no leader, and the key `migration` shows that the cluster has migrated away or \
            that a migration to this store was not completed. One transaction removes all keys or none. FILE must \
            specify the old store, so use the configuration file from before the migration.

            Example: matriarch store clear -c /etc/matriarch/pg1.yml.old
            """)

    @OptionGroup var options: StoreOptions

    @Flag(name: [.customShort("n"), .customLong("dry-run")], help: "Show what would be removed, but remove nothing.")
    var isDryRun = false

    @Flag(help: "Do not ask for confirmation.") var force = false

    func run() async throws {
        let environment = CommandEnvironment.current
        try await options.withStore { opened in
            let snapshot = try await options.read(opened)
            guard let entry = snapshot[ClusterKey.migration] else {
                throw CommandFailure(
                    "\(opened.section) holds \(snapshot.entries.isEmpty ? "no keys" : "a cluster that has not moved away") "
                        + "at \(opened.root): nothing was removed")
            }
            let mark = MigrationMark.read(entry.value).mark
            guard mark.state == .moved || mark.state == .arriving else {
                throw CommandFailure(
                    "the cluster at \(opened.root) is active in \(opened.section) (migration: \(mark.state.rawValue)): "
                        + "nothing was removed")
            }
            if let leader = snapshot[ClusterKey.leader] {
                throw CommandFailure(
                    "\(String(decoding: leader.value, as: UTF8.self)) still holds the leader key there: wait until it "
                        + "has expired")
            }
            let foreign = snapshot.entries.map(\.key).filter(ClusterKey.isForeign).sorted()
            for key in foreign { environment.writeLine("keep    \(key.printable), which no migration copies") }
            // ZooKeeper cannot delete a node that has children.
            func isKept(_ key: StoreKey) -> Bool { foreign.contains { $0 == key || $0.hasPrefix(key + "/") } }
            let keys = snapshot.entries.filter { $0.owner == nil && !isKept($0.key) }.map(\.key).sorted()
            for key in keys { environment.writeLine("remove  \(key)") }
            if isDryRun {
                environment.writeLine("dry run: nothing was changed")
                return
            }
            if !force { try Prompt.confirm("Remove \(keys.count) keys from \(opened.section)?") }
            let transaction = StoreTransaction(
                id: ClusterStore.nextTransaction(),
                compares: [.version(ClusterKey.migration, entry.version), .absent(ClusterKey.leader)],
                writes: keys.map { .delete($0) })
            switch await opened.store.commit(transaction, within: .seconds(options.timeout)) {
            case .committed: environment.writeLine("removed")
            case .refused:
                throw CommandFailure("nothing was removed: the store changed in the meantime; run the command again")
            case .notSent(let error): throw CommandFailure("nothing was removed: \(error)")
            case .unknown(let error):
                throw CommandFailure("the keys may or may not have been removed: \(error); run the command again")
            }
        }
    }
}
