/// The key `migration`: whether this store is in use, is being left, has been left, or is being prepared.
///
/// During a migration both stores have this key. The one in the old store decides: the migration takes effect when it
/// changes from `leaving` to `moved`, in one transaction that also checks the leader key and the version of this key.
/// Patroni ignores the key.
public struct MigrationMark: Hashable, Sendable {
    public enum State: String, Hashable, Sendable {
        /// In the old store: the leader is copying the keys. The old store is still in use.
        case leaving
        /// In the old store, permanently: the new store is in use, and no member may become leader here.
        case moved
        /// In the new store: a copy that may still be discarded. Only a member that knows that the cluster has left
        /// the old store may become leader here.
        case arriving
        /// In the new store: it is in use.
        case here
        /// A state that this version does not know: no member may become leader here.
        case unreadable
    }

    /// Whether the cluster is still moving. In the new store, the key stays for good.
    public var isUnderWay: Bool { state != .here }

    /// The migration's id.
    public var id: String
    public var state: State
    /// The member that wrote the key.
    public var member: String
    /// The era that starts with the migration.
    public var era: UInt32
    /// The name of the other store's section in the configuration, for display.
    public var store: String?

    public init(id: String, state: State, member: String, era: UInt32, store: String? = nil) {
        self.id = id
        self.state = state
        self.member = member
        self.era = era
        self.store = store
    }

    public func storedValue() -> JSONValue {
        var object: JSONObject = [
            "id": .string(id), "state": .string(state.rawValue), "member": .string(member), "era": .integer(Int64(era)),
        ]
        if let store { object["store"] = .string(store) }
        return .object(object)
    }

    /// Parses a value; anything invalid is `unreadable`.
    public static func read(_ value: [UInt8]) -> (mark: MigrationMark, problem: String?) {
        let nothing = MigrationMark(id: "", state: .unreadable, member: "", era: 0)
        let object: JSONObject?
        do {
            object = try JSONValue.parse(value).object
        } catch {
            return (nothing, "migration: not valid JSON: \(error)")
        }
        guard let object, let id = object["id"]?.string, !id.isEmpty,
            let state = object["state"]?.string.flatMap(State.init)
        else { return (nothing, "migration: unknown state") }
        let era = object["era"]?.integer.flatMap { Fence.era(String($0)) } ?? 0
        return (
            MigrationMark(
                id: id, state: state, member: object["member"]?.string ?? "", era: era, store: object["store"]?.string),
            nil
        )
    }
}
