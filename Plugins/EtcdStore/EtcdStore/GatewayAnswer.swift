import ClusterModel
import PluginInterfaces

/// The header of every answer, about the member that sent it.
struct AnswerHeader: Hashable, Sendable {
    var cluster: UInt64
    var member: UInt64
    /// The store's revision at the time of the answer.
    var revision: UInt64
    /// The member's own raft term.
    var term: UInt64

    /// Nil if the header is missing or invalid: then the answer proves nothing.
    init?(_ value: JSONValue?) {
        // The gateway omits zeros. The answer that creates a watch has one.
        guard let object = value?.object, let cluster = object["cluster_id"]?.unsigned,
            let member = object["member_id"]?.unsigned, let term = object["raft_term"]?.unsigned,
            let revision = (object["revision"] ?? 0).revision
        else { return nil }
        self.cluster = cluster
        self.member = member
        self.term = term
        self.revision = revision
    }
}

extension JSONValue {
    /// etcd's 64-bit numbers are strings of digits.
    var unsigned: UInt64? {
        switch self {
        case .string(let text): text.utf8.allSatisfy({ (48...57).contains($0) }) ? UInt64(text) : nil
        case .integer(let number): UInt64(exactly: number)
        default: nil
        }
    }

    /// A revision. etcd uses 63 bits, so there is always a next one.
    var revision: UInt64? { unsigned.flatMap { $0 < UInt64(Int64.max) ? $0 : nil } }

    var signed: Int64? {
        switch self {
        case .string(let text): Int64(text)
        case .integer(let number): number
        default: nil
        }
    }

    /// Bytes in base64; the gateway omits an empty value.
    var base64: [UInt8]? { string.flatMap(Base64.decode) }
}

/// A key and its value in etcd.
struct KeyValue: Hashable, Sendable {
    var key: [UInt8]
    var value: [UInt8]
    var created: UInt64
    var modified: UInt64
    var lease: LeaseID?

    init?(_ value: JSONValue) {
        guard let object = value.object, let key = object["key"]?.base64 else { return nil }
        self.key = key
        guard let bytes = object["value"].map(\.base64) ?? [] else { return nil }
        self.value = bytes
        // Missing in a watch's event for a deletion.
        guard let created = (object["create_revision"] ?? 0).revision,
            let modified = (object["mod_revision"] ?? 0).revision
        else { return nil }
        self.created = created
        self.modified = modified
        lease = object["lease"]?.signed.flatMap { LeaseID($0) }
    }

    var version: EntryVersion { EntryVersion(created: created, number: modified) }

    func entry(_ key: StoreKey) -> StoreEntry {
        StoreEntry(
            key: key, value: value, version: version, created: created, owner: lease.map { SessionID($0.text) })
    }
}

/// An answer with status 200.
struct GatewayAnswer: Hashable, Sendable {
    var body: JSONObject
    var header: AnswerHeader

    init?(_ body: JSONObject) {
        guard let header = AnswerHeader(body["header"]) else { return nil }
        self.body = body
        self.header = header
    }

    /// The keys of a range; nil if one of them is invalid, because the others would be incomplete.
    static func keyValues(_ range: JSONValue?) -> [KeyValue]? {
        guard let list = range?["kvs"] else { return [] }
        guard let elements = list.array else { return nil }
        let found = elements.compactMap(KeyValue.init)
        return found.count == elements.count ? found : nil
    }
}
