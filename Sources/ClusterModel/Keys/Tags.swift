/// A member's tags, with order and types preserved. Patroni's own tags have properties here.
public struct Tags: Hashable, Sendable {
    public var values: JSONObject

    public init(_ values: JSONObject = JSONObject()) {
        self.values = values
    }

    /// The tags in a member's key, its status or its entry in `GET /cluster`. Patroni's field `site` is the ``zone``.
    public init(describedBy document: JSONObject) {
        self.init(document["tags"]?.object ?? JSONObject())
        if let site = Self.zoneName(document["site"]), site != zone { values["zone"] = .string(site) }
    }

    /// The published tags: the five Boolean tags are omitted if false, unless their numeric counterpart is set.
    public var published: JSONObject {
        var result = values
        for name in ["clonefrom", "nofailover", "noloadbalance", "nosync", "nostream"] {
            guard let value = result[name], !Self.isTruthy(value) else { continue }
            if name == "nofailover", result["failover_priority"] != nil { continue }
            if name == "nosync", result["sync_priority"] != nil { continue }
            result[name] = nil
        }
        return result
    }

    /// The member must not become leader: `nofailover` decides if set, else a priority of 0 or less.
    public var isNoFailover: Bool {
        if let value = values["nofailover"] { return Self.isTruthy(value) }
        return (values["failover_priority"]?.lenientInteger ?? 1) <= 0
    }

    /// Among members with the same position, the one with the highest priority is elected; 0 means never.
    public var failoverPriority: Int64 {
        isNoFailover ? 0 : max(values["failover_priority"]?.lenientInteger ?? 1, values["nofailover"] == nil ? 0 : 1)
    }

    public var isCloneSource: Bool { values["clonefrom"].map(Self.isTruthy) ?? false }
    public var isNoLoadBalance: Bool { values["noloadbalance"].map(Self.isTruthy) ?? false }
    public var isNoSync: Bool {
        if let value = values["nosync"] { return Self.isTruthy(value) }
        return (values["sync_priority"]?.lenientInteger ?? 1) <= 0
    }
    /// The standby with the highest priority is synchronous first.
    public var syncPriority: Int64 { isNoSync ? 0 : max(values["sync_priority"]?.lenientInteger ?? 1, 1) }
    public var isNoStream: Bool { values["nostream"].map(Self.isTruthy) ?? false }

    /// What may be lost as a whole, with this member in it: a rack, a zone, a region.
    ///
    /// Patroni calls it the member's `site`. It is published under both names, so that every kind of member understands it.
    public var zone: String? { Self.zoneName(values["zone"]) }

    static func zoneName(_ value: JSONValue?) -> String? {
        let name = value.flatMap { $0.string ?? $0.integer.map(String.init) }
        return name?.isEmpty == false ? name : nil
    }

    /// The member to stream from, instead of the leader.
    public var replicateFrom: String? {
        guard let name = values["replicatefrom"]?.string, !name.isEmpty else { return nil }
        return name
    }

    /// Whether a value counts as true in Patroni: false, 0, and an empty or negative text do not.
    static func isTruthy(_ value: JSONValue) -> Bool {
        switch value {
        case .null: false
        case .bool(let value): value
        case .integer(let value): value != 0
        case .number(let value): value != 0
        case .string(let text): !["", "false", "off", "no", "0"].contains(text.lowercased())
        case .array(let values): !values.isEmpty
        case .object(let object): !object.isEmpty
        }
    }
}
