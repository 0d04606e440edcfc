package import ClusterModel
package import PluginInterfaces

/// A cluster's keys in one JSON document, and the plan to restore them. Pure.
///
/// The backup leaves out the leader key and the members' keys, which belong to running agents, and a pending request,
/// which must not be carried out twice. It contains `sync`, but a restore never writes that key: a backup cannot tell
/// which standbys are synchronous now, and a wrong answer could make a member lead that lacks acknowledged writes.
package struct StoreBackup: Hashable, Sendable {
    /// The version of the document's format.
    package static let format: Int64 = 1

    package var scope: String
    /// `/namespace/scope/`.
    package var root: String
    /// The configuration section of the store, such as `zookeeper`.
    package var store: String
    package var takenAt: String
    /// The revision at which the keys were read.
    package var revision: StoreRevision
    package var entries: [StoreKey: [UInt8]]
    /// The keys that the backup leaves out.
    package var leftOut: [StoreKey]

    package init(of snapshot: StoreSnapshot, scope: String, root: String, store: String, takenAt: String) {
        self.scope = scope
        self.root = root
        self.store = store
        self.takenAt = takenAt
        revision = snapshot.revision
        entries = [:]
        leftOut = []
        for entry in snapshot.entries {
            if entry.owner != nil || entry.key == ClusterKey.leader || entry.key.hasPrefix(ClusterKey.memberPrefix)
                || entry.key == ClusterKey.failover || entry.key == ClusterKey.rollingRestart
            {
                leftOut.append(entry.key)
            } else {
                entries[entry.key] = entry.value
            }
        }
        leftOut.sort()
    }

    /// Why a backup cannot be read or restored.
    package struct Problem: Error, Hashable, Sendable, CustomStringConvertible {
        package var description: String

        init(_ description: String) {
            self.description = description
        }
    }

    /// Reads a document made by ``text``.
    package init(text: String) throws(Problem) {
        let value: JSONValue
        do {
            value = try JSONValue.parse(text)
        } catch {
            throw Problem("not JSON: \(error)")
        }
        guard let document = value.object, let format = document["matriarch_backup"] else {
            throw Problem("not a backup of a cluster's keys: 'matriarch_backup' is missing")
        }
        guard format == .integer(Self.format) else {
            throw Problem("this version cannot read backups of format \(format.serialized())")
        }
        func word(_ key: String) throws(Problem) -> String {
            guard let word = document[key]?.string else { throw Problem("'\(key)' is missing or not text") }
            return word
        }
        scope = try word("scope")
        root = try word("root")
        store = try word("store")
        takenAt = try word("taken_at")
        revision = StoreRevision(number: 0)
        if case .integer(let number)? = document["revision"], number > 0 {
            revision = StoreRevision(number: UInt64(number))
        }
        leftOut = document["left_out"]?.array?.compactMap(\.string) ?? []
        guard let stored = document["entries"]?.object else { throw Problem("'entries' is missing or not an object") }
        entries = [:]
        for (key, value) in stored.members {
            if key.isEmpty || key.hasPrefix("/") || key.hasSuffix("/") || key.contains("//") {
                throw Problem("entries: '\(key)' is not a key")
            }
            if let text = value.string {
                entries[key] = Array(text.utf8)
            } else if let bytes = value["hex"]?.string.flatMap({ Hexadecimal.bytes($0) }) {
                entries[key] = bytes
            } else {
                throw Problem("entries: the value of '\(key)' is neither text nor {\"hex\": ...}")
            }
        }
    }

    /// The document. Keys are sorted, and values are readable text where possible.
    package var text: String {
        var stored = JSONObject()
        for (key, value) in entries.sorted(by: { $0.key < $1.key }) {
            if let text = String(validating: value, as: UTF8.self) {
                stored[key] = .string(text)
            } else {
                stored[key] = ["hex": .string(Hexadecimal.text(value))]
            }
        }
        let document: JSONObject = [
            "matriarch_backup": .integer(Self.format), "scope": .string(scope), "root": .string(root),
            "store": .string(store), "taken_at": .string(takenAt),
            "revision": .integer(Int64(clamping: revision.number)), "entries": .object(stored),
            "left_out": .array(leftOut.map(JSONValue.string)),
        ]
        return JSONValue.object(document).serializedPretty() + "\n"
    }

    // MARK: - Restoring

    /// What a restore will do.
    package struct Plan: Hashable, Sendable {
        /// The keys to create, the keys to replace, and the keys to leave alone with the reason.
        package var created: [StoreKey] = []
        package var replaced: [StoreKey] = []
        package var kept: [(key: StoreKey, why: String)] = []
        package var era: UInt32?
        package var transaction: StoreTransaction

        package var isEmpty: Bool { created.isEmpty && replaced.isEmpty }

        package static func == (left: Plan, right: Plan) -> Bool { left.transaction == right.transaction }

        package func hash(into hasher: inout Hasher) { hasher.combine(transaction) }
    }

    /// Plans one transaction. It takes effect only if the keys are still as in the snapshot.
    /// - Throws: why nothing can be restored.
    package func plan(
        for snapshot: StoreSnapshot, replacing: Bool, id: TransactionID
    ) throws(Problem) -> Plan {
        let leader = snapshot[ClusterKey.leader].map { String(decoding: $0.value, as: UTF8.self) }
        if let mine = entries[ClusterKey.initialize], let there = snapshot[ClusterKey.initialize], there.value != mine {
            throw Problem(
                "the store has another cluster at \(root): its system identifier is "
                    + "\(String(decoding: there.value.prefix(40), as: UTF8.self)), the backup's "
                    + "\(String(decoding: mine.prefix(40), as: UTF8.self))")
        }
        if replacing, let leader {
            throw Problem(
                "\(leader) is the leader, so the store's keys are newer than the backup; without --replace only missing keys "
                    + "are restored")
        }
        var plan = Plan(transaction: StoreTransaction(id: id, compares: [], writes: []))
        for (key, value) in entries.sorted(by: { $0.key < $1.key }) where key != ClusterKey.era {
            if key == ClusterKey.sync {
                plan.kept.append((key, "never restored: a backup cannot tell which standbys are synchronous now"))
            } else if let there = snapshot[key] {
                if there.value == value {
                    plan.kept.append((key, "unchanged"))
                } else if replacing, there.owner == nil {
                    plan.transaction.compares.append(.version(key, there.version))
                    plan.transaction.writes.append(.put(key, value, .permanent))
                    plan.replaced.append(key)
                } else {
                    plan.kept.append((key, "it exists; use --replace to overwrite it"))
                }
            } else {
                plan.transaction.writes.append(.create(key, value, .permanent))
                plan.created.append(key)
            }
        }
        if plan.isEmpty { return plan }
        // While there is a leader, its fencing number is from this store and continues. Otherwise the store's numbers
        // may start again.
        if leader == nil {
            plan.transaction.compares.append(.absent(ClusterKey.leader))
            let there = snapshot[ClusterKey.era]
            let before = max(ClusterCodec.storedEra(in: snapshot) ?? 0, savedEra)
            let next = Fence.era(after: before)
            let text = Array(String(next).utf8)
            plan.era = next
            if let there {
                plan.transaction.compares.append(.version(ClusterKey.era, there.version))
                plan.transaction.writes.append(.put(ClusterKey.era, text, .permanent))
            } else {
                plan.transaction.writes.append(.create(ClusterKey.era, text, .permanent))
            }
        }
        return plan
    }

    private var savedEra: UInt32 {
        entries[ClusterKey.era].flatMap { Fence.era(String(decoding: $0, as: UTF8.self)) } ?? 0
    }
}
