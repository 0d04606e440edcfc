import ClusterModel
import PluginInterfaces

/// The session's own key, as this instance last wrote it.
struct SessionAnchor: Hashable, Sendable {
    var session: String
    var path: String
    /// Its ModifyIndex. After it is rewritten, every earlier transaction fails.
    var index: UInt64
    /// Identifies the instance that uses the session; an instance that resumes it writes another number.
    var instance: UInt32
    /// Increases each time it is rewritten.
    var round: UInt16 = 0
    /// The member that uses the session, and the session's lifetime.
    var name: String
    var lifetime: Duration

    /// The key's value: `pg1 10000`. The lifetime says that other members may ask
    /// whether the session is still renewed.
    var value: [UInt8] { Array("\(name) \(lifetime.milliseconds)".utf8) }

    /// The lifetime in an anchor's value, or in a question's; nil if the holder knows no questions.
    static func lifetime(in value: [UInt8]) -> Duration? {
        let words = String(decoding: value.prefix(1000), as: UTF8.self).split(separator: " ")
        guard words.count > 1, let number = words.last.flatMap({ Int64($0) }) else { return nil }
        let lifetime = Duration.milliseconds(number)
        return number > 0 && lifetime <= ConsulSession.longestLifetime ? lifetime : nil
    }

    /// The flags of the key, below 2^53, because JSON parsers are exact only up to that.
    var flags: UInt64 { UInt64(instance) << 16 | UInt64(round) }

    /// The value of a question about an anchor: its instance, so that no other one answers, and the lifetime.
    static func question(_ flags: UInt64, _ lifetime: Duration) -> [UInt8] {
        Array("\(flags >> 16) \(lifetime.milliseconds)".utf8)
    }

    /// Whether a key is this anchor, whatever its round.
    func isOurs(_ entry: ConsulEntry) -> Bool {
        entry.session == session && entry.flags >> 16 == UInt64(instance)
    }
}

/// A transaction as operations of Consul's `txn`: first the checks in order, then the writes.
///
/// - `absent` is `check-not-exists`, `version` is `check-index` (a ModifyIndex is never used twice, so it also
///   distinguishes a key that was deleted and created again), and `owner` is `check-session`.
/// - Consul cannot compare values. Instead, the index under which the value was read is compared. This is a
///   *guess*, because the same value may have been written again. If it fails, the key is read again.
/// - Keys of a session are written with `lock`. If the transaction says that another session owns the key, an `unlock`
///   comes before it: no client sees the key in between. The anchor's `check-index` comes first, so that `resolve` and
///   later instances can ensure that the transaction never takes effect.
struct TransactionPlan: Sendable {
    /// Consul's maximum.
    static let mostOperations = 64
    /// For the whole request (`txn_max_req_len`), in which values take four thirds of their size.
    static let mostBytes = 512 * 1024
    /// What fits into a request besides its overhead.
    static let mostValueBytes = 384_000

    struct Operation: Hashable, Sendable {
        var verb: String
        var path: String
        var value: [UInt8]?
        var session: String?
        var index: UInt64?
        var flags: UInt64?
        /// The condition that it checks, for the answer.
        var compare: StoreCompare?
        /// Whether a failure only means that cached data is out of date.
        var isGuess = false
    }

    /// According to the cached data, the transaction cannot succeed.
    struct Refusal: Error, Hashable, Sendable {
        var compare: StoreCompare
    }

    private(set) var operations: [Operation] = []
    /// The keys that exist afterwards, for the answer.
    private(set) var written: Set<StoreKey> = []

    /// - Parameter known: cached keys by path, needed to compare values.
    init(
        _ transaction: StoreTransaction, at place: KeyPlace, known: [String: ConsulEntry], anchor: SessionAnchor?
    ) throws(Refusal) {
        if let anchor {
            operations.append(
                Operation(verb: "check-index", path: anchor.path, index: anchor.index, isGuess: true))
        }
        var absent: Set<StoreKey> = []
        var owners: [StoreKey: SessionID] = [:]
        for compare in transaction.compares {
            switch compare {
            case .absent(let key):
                absent.insert(key)
                operations.append(
                    Operation(verb: "check-not-exists", path: place.path(key), compare: compare))
            case .version(let key, let version):
                operations.append(
                    Operation(
                        verb: "check-index", path: place.path(key), index: version.number, compare: compare))
            case .owner(let key, let session):
                owners[key] = session
                operations.append(
                    Operation(
                        verb: "check-session", path: place.path(key), session: session.text, compare: compare))
            case .value(let key, let value):
                guard let entry = known[place.path(key)], entry.value == value else {
                    throw Refusal(compare: compare)
                }
                operations.append(
                    Operation(
                        verb: "check-index", path: entry.key, index: entry.modifyIndex, compare: compare,
                        isGuess: true))
            }
        }
        var touched: Set<StoreKey> = []
        for write in transaction.writes {
            let isFirst = touched.insert(write.key).inserted
            let path = place.path(write.key)
            switch write {
            case .create(let key, let value, .permanent):
                if isFirst, absent.contains(key) {
                    operations.append(Operation(verb: "set", path: path, value: value))
                } else {
                    // Index 0: only if the key does not exist.
                    operations.append(
                        Operation(verb: "cas", path: path, value: value, index: 0, compare: .absent(key)))
                }
                written.insert(key)
            case .create(let key, let value, .session(let session)):
                if !isFirst || !absent.contains(key) {
                    operations.append(Operation(verb: "check-not-exists", path: path, compare: .absent(key)))
                }
                operations.append(
                    Operation(
                        verb: "lock", path: path, value: value, session: session.text,
                        compare: .owner(key, session)))
                written.insert(key)
            case .put(let key, let value, .permanent):
                var operation = Operation(verb: "set", path: path, value: value)
                // Consul ignores a write that changes nothing, and every write has to make another version.
                if let entry = known[path], entry.value == value { operation.flags = (entry.flags + 1) % (1 << 53) }
                operations.append(operation)
                written.insert(key)
            case .put(let key, let value, .session(let session)):
                if isFirst, let owner = owners[key], owner != session {
                    operations.append(
                        Operation(
                            verb: "unlock", path: path, value: value, session: owner.text,
                            compare: .owner(key, owner)))
                }
                operations.append(
                    Operation(
                        verb: "lock", path: path, value: value, session: session.text,
                        compare: .owner(key, session)))
                written.insert(key)
            case .delete(let key):
                operations.append(Operation(verb: "delete", path: path))
                written.remove(key)
            }
        }
    }

    /// Separate operations, for the plugin's own use.
    init(_ operations: [Operation]) {
        self.operations = operations
    }

    /// The request's body.
    var body: String {
        JSONValue.array(
            operations.map { operation in
                var object = JSONObject([("Verb", .string(operation.verb)), ("Key", .string(operation.path))])
                if let value = operation.value { object["Value"] = .string(Base64.encode(value)) }
                if let session = operation.session { object["Session"] = .string(session) }
                if let index = operation.index { object["Index"] = .integer(Int64(clamping: index)) }
                if let flags = operation.flags { object["Flags"] = .integer(Int64(clamping: flags)) }
                return .object(["KV": .object(object)])
            }
        ).serialized()
    }
}
