/// The logical slots of a primary, which the leader publishes in the key `status`. From them the next leader learns which
/// clients a failover may have affected.
public struct LogicalClients: Hashable, Sendable {
    public var leader: String
    public var timeline: Timeline
    /// For each slot, whether its client waits for all members that are eligible for a failover.
    public var isHeldBack: [String: Bool]
    /// Set after a clean shutdown: a member with WAL beyond this position has all changes.
    public var end: LSN?
    /// A member that has taken the leader key although the clients did not wait for it.
    public var unawaited: String?
    /// Whether an in-place restore has replaced that primary's data. Then every client may be ahead.
    public var isBeforeRestore = false

    /// The maximum number of slots, and of warnings about them, in the store.
    public static let limit = 100

    public init(leader: String, timeline: Timeline, isHeldBack: [String: Bool]) {
        self.leader = leader
        self.timeline = timeline
        // Those that need a warning after a failover come first.
        let kept = isHeldBack.sorted { ($0.value ? 1 : 0, $0.key) < ($1.value ? 1 : 0, $1.key) }.prefix(Self.limit)
        self.isHeldBack = Dictionary(uniqueKeysWithValues: kept.map { ($0.key, $0.value) })
    }

    /// Whether the client of a slot may have received changes that this member lacks.
    public func mayBeAhead(_ slot: String, of member: String) -> Bool {
        if isBeforeRestore { return isHeldBack[slot] != nil }
        guard member != leader, let isHeldBack = isHeldBack[slot] else { return false }
        return !isHeldBack || unawaited == member
    }

    var json: JSONValue {
        var object: JSONObject = [
            "leader": .string(leader), "timeline": .integer(Int64(timeline.number)),
            "held_back": .object(JSONObject(isHeldBack.sorted { $0.key < $1.key }.map { ($0.key, .bool($0.value)) })),
        ]
        object["end"] = end.map { .string($0.description) }
        object["unawaited"] = unawaited.map(JSONValue.string)
        if isBeforeRestore { object["before_restore"] = true }
        return .object(object)
    }

    init?(json: JSONValue) {
        guard let leader = json["leader"]?.string, let timeline = json["timeline"].flatMap({ Timeline(stored: $0) }),
            let slots = json["held_back"]?.object
        else { return nil }
        var isHeldBack: [String: Bool] = [:]
        for (name, value) in slots.members where ReplicationSlot.isValid(name) { isHeldBack[name] = value.bool }
        self.init(leader: leader, timeline: timeline, isHeldBack: isHeldBack)
        end = json["end"]?.string.flatMap { LSN(text: $0) }
        unawaited = json["unawaited"]?.string
        isBeforeRestore = json["before_restore"]?.bool == true
    }
}
