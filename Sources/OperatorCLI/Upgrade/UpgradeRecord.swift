import ClusterModel
import ClusterStore
import HighAvailability
import PluginInterfaces

/// The key `upgrade`: what a major upgrade replaced in the store, and how the new cluster was before its first start. Pure.
struct UpgradeRecord: Hashable, Sendable {
    /// PostgreSQL's major versions.
    var from: Int
    var to: Int
    /// The member whose data was upgraded.
    var member: String
    /// The new cluster's system identifier.
    var identifier: String
    /// The new cluster's last checkpoint before its first start.
    var checkpoint: LSN
    /// The values of the replaced keys; an absent key has none.
    var before: [StoreKey: String]

    /// The keys that describe the data of one system identifier. The settings in `config` stay.
    static let replaced = [
        ClusterKey.initialize, ClusterKey.history, ClusterKey.promotions, ClusterKey.status, ClusterKey.sync,
    ]

    var oldIdentifier: String { before[ClusterKey.initialize] ?? "" }

    static func saved(_ snapshot: StoreSnapshot) -> [StoreKey: String] {
        var values: [StoreKey: String] = [:]
        for key in replaced { values[key] = snapshot[key].map { String(decoding: $0.value, as: UTF8.self) } }
        return values
    }

    // MARK: - Checks

    /// Why the store's keys must not be replaced now; nil if no agent runs.
    static func obstacle(_ view: ClusterView) -> String? {
        if let leader = view.leader {
            return "\(leader.name) still holds the leader key: stop its agent, or wait until the key has expired"
        }
        if !view.members.isEmpty {
            return
                "the agents of \(view.members.map(\.name).joined(separator: ", ")) are still registered: stop them, or "
                + "wait until their keys have expired"
        }
        if view.isPaused {
            return "the cluster is paused, so PostgreSQL may run without its agent: start the agents, run "
                + "`matriarch resume`, and stop them again"
        }
        if let state = view.migration?.state, state != .here {
            return "the cluster is moving to another store, or has moved (migration: \(state.rawValue))"
        }
        return nil
    }

    /// Why a member's data is not the newest of the cluster; nil if it is.
    ///
    /// - Parameter end: the end of the WAL that the last shutdown wrote.
    static func lack(of data: ControlData, end: LSN, member: String, in view: ClusterView) -> String? {
        guard view.systemIdentifier == data.systemIdentifier else {
            return "its system identifier is \(data.systemIdentifier), the cluster's is "
                + (view.systemIdentifier ?? "not in the store")
        }
        guard data.state == .shutDown else {
            return "it is not a primary that was shut down cleanly, but '\(data.state.rawValue)'"
        }
        if let current = view.currentTimeline, data.timeline < current {
            return "it is on timeline \(data.timeline), the cluster on \(current)"
        }
        if let last = view.status?.optime, last > end {
            return "it ends at \(end), but the last leader was at \(last)"
        }
        if !view.sync.admits(member) { return "\(member) was neither the last leader nor a synchronous standby" }
        return nil
    }

    // MARK: - Transactions

    /// Replaces the old cluster's keys, unless one of them has changed since the snapshot.
    func upgrade(_ snapshot: StoreSnapshot, id: TransactionID) -> StoreTransaction {
        let view = ClusterCodec.view(of: snapshot)
        // The new data starts on timeline 1. The old numbers stay taken, because the archive may have their files.
        var promotions = view.promotions
        for timeline in promotions.records.keys { promotions.records[timeline]?.isMade = false }
        // No member of the new cluster has data from before a restore.
        promotions.restores = [:]
        var values: [StoreKey: JSONValue] = [ClusterKey.history: TimelineHistory().storedValue()]
        if !promotions.records.isEmpty { values[ClusterKey.promotions] = promotions.storedValue() }
        // No standby has the new data yet.
        if !view.sync.isEmpty { values[ClusterKey.sync] = SyncState(leader: member).storedValue() }
        var texts = values.mapValues { $0.serialized() }
        texts[ClusterKey.initialize] = identifier
        return Self.replace(with: texts, in: snapshot, and: [.put(ClusterKey.upgrade, storedValue, .permanent)], id: id)
    }

    /// Puts the old cluster's keys back. The record stays, because the other members need it.
    func undo(_ snapshot: StoreSnapshot, id: TransactionID) -> StoreTransaction {
        Self.replace(with: before, in: snapshot, and: [], id: id)
    }

    private static func replace(
        with values: [StoreKey: String], in snapshot: StoreSnapshot, and more: [StoreWrite], id: TransactionID
    ) -> StoreTransaction {
        var transaction = StoreTransaction(id: id, compares: [.absent(ClusterKey.leader)], writes: more)
        for key in replaced {
            transaction.compares.append(snapshot[key].map { .version(key, $0.version) } ?? .absent(key))
            if let value = values[key] {
                transaction.writes.append(.put(key, Array(value.utf8), .permanent))
            } else if snapshot[key] != nil {
                transaction.writes.append(.delete(key))
            }
        }
        return transaction
    }
}

// MARK: - Stored form

extension UpgradeRecord {
    var storedValue: [UInt8] {
        let keys = JSONObject(before.sorted { $0.key < $1.key }.map { ($0.key, .string($0.value)) })
        let value: JSONValue = [
            "from": .integer(Int64(from)), "to": .integer(Int64(to)), "member": .string(member),
            "system_identifier": .string(identifier), "checkpoint": .string(checkpoint.description),
            "before": .object(keys),
        ]
        return Array(value.serialized().utf8)
    }

    /// Nil if there is no readable record.
    init?(in snapshot: StoreSnapshot) {
        guard let entry = snapshot[ClusterKey.upgrade], let value = try? JSONValue.parse(entry.value),
            let from = value["from"]?.integer, let to = value["to"]?.integer, (10...99).contains(from),
            (10...99).contains(to), let member = value["member"]?.string,
            let identifier = value["system_identifier"]?.string,
            let checkpoint = value["checkpoint"]?.string.flatMap({ LSN(text: $0) }),
            let keys = value["before"]?.object
        else { return nil }
        var before: [StoreKey: String] = [:]
        for key in Self.replaced { before[key] = keys[key]?.string }
        self.init(
            from: Int(from), to: Int(to), member: member, identifier: identifier,
            checkpoint: checkpoint, before: before)
    }
}

extension OpenedStore {
    /// Commits a transaction that can take effect only once. If an outcome is unknown, it is sent again.
    func commit(
        _ transaction: StoreTransaction, within seconds: Int, isDone: (StoreSnapshot) -> Bool
    ) async throws {
        let deadline = SystemClock.now() + .seconds(seconds)
        var isUnknown = false
        while true {
            let trouble: StoreError
            switch await store.commit(transaction, within: .seconds(seconds)) {
            case .committed: return
            case .refused:
                // An earlier attempt with an unknown outcome may have taken effect.
                do {
                    if isDone(try await StoreOptions.read(self, within: seconds)) { return }
                } catch {
                    if isUnknown { throw UnknownKeys(section: section, reason: "\(error)") }
                    throw error
                }
                throw CommandFailure(
                    "the cluster's keys in \(section) have changed in the meantime: was an agent started?")
            case .notSent(let error): trouble = error
            case .unknown(let error):
                trouble = error
                isUnknown = true
            }
            if SystemClock.now() >= deadline {
                if isUnknown { throw UnknownKeys(section: section, reason: "\(trouble)") }
                throw trouble
            }
            try await Task.sleep(for: .milliseconds(100))
        }
    }
}

/// The store did not say whether it has taken the cluster's new keys.
struct UnknownKeys: Error, CustomStringConvertible {
    var section: String
    var reason: String

    var description: String {
        "\(section) may or may not have stored the cluster's new keys (\(reason)). Once it is reachable, run "
            + "`matriarch upgrade undo FILE` before you start an agent"
    }
}
