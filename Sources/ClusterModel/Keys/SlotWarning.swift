/// A warning that the client of a logical slot may not match the cluster since a failover. It is kept in the key `status`
/// until the slot is dropped or recreated, or an operator dismisses it.
public struct SlotWarning: Hashable, Sendable {
    public enum Kind: String, Hashable, Sendable {
        /// The slot exists, and its client may have received changes that the cluster lacks.
        case mayBeAhead = "may_be_ahead"
        /// The client was ahead, so the leader has dropped the slot.
        case ahead
        /// The new leader had no usable copy of the slot.
        case lost
    }

    public var slot: String
    public var kind: Kind
    /// The timeline that the failover began, and the position at which it begins.
    public var timeline: Timeline
    public var position: LSN
    /// Whether a warning about an earlier failover was still in effect.
    public var isRepeated = false
    /// Whether that timeline began with an in-place restore, and not with a failover.
    public var isAfterRestore = false

    public init(slot: String, _ kind: Kind, timeline: Timeline, position: LSN) {
        self.slot = slot
        self.kind = kind
        self.timeline = timeline
        self.position = position
    }

    /// What has happened, and what to do.
    public var sentences: [String] {
        let failover = "the \(isAfterRestore ? "in-place restore" : "failover") to timeline \(timeline) at \(position)"
        let recreate = "Recreate the slot (a permanent one: remove it from `slots` and add it back)"
        var sentences =
            switch kind {
            case .mayBeAhead where isAfterRestore:
                [
                    "The client of the logical slot \(slot) may have received changes that were discarded in \(failover).",
                    "If so, it must be resynchronized.",
                ]
            case .lost where isAfterRestore:
                [
                    "The logical slot \(slot) was lost in \(failover), and its client may have changes that were discarded.",
                    "\(recreate), and resynchronize its client.",
                ]
            case .mayBeAhead:
                [
                    "The client of the logical slot \(slot) may have received changes that were lost in \(failover).",
                    "If so, it skips newer changes and must be resynchronized.",
                    "A subscriber is affected if remote_lsn in pg_replication_origin_status was beyond \(position) before it reconnected.",
                    "If that is no longer known, compare its data with the primary's.",
                ]
            case .ahead:
                [
                    "The client of the logical slot \(slot) was ahead of the new primary after \(failover).",
                    "The slot was dropped, because the client would skip changes.",
                    "\(recreate), and resynchronize the client.",
                ]
            case .lost:
                [
                    "The logical slot \(slot) was lost in \(failover): the new primary had no usable copy.",
                    "\(recreate), and resynchronize its client.",
                ]
            }
        if isRepeated { sentences.append("An earlier failover may have affected it too: see `matriarch history`.") }
        return sentences + [
            "See docs/tasks/logical-replication.md. "
                + "To dismiss this warning, run `matriarch flush slot-warning --slot \(slot)`."
        ]
    }

    public var json: JSONValue {
        var object: JSONObject = [
            "slot": .string(slot), "kind": .string(kind.rawValue), "timeline": .integer(Int64(timeline.number)),
            "lsn": .string(position.description), "repeated": .bool(isRepeated),
        ]
        if isAfterRestore { object["restore"] = true }
        return .object(object)
    }

    /// Parses a list of warnings, and skips the invalid ones.
    public static func all(in json: JSONValue?) -> [SlotWarning] {
        (json?.array ?? []).prefix(LogicalClients.limit).compactMap { json in
            guard let slot = json["slot"]?.string, ReplicationSlot.isValid(slot),
                let kind = json["kind"]?.string.flatMap(Kind.init(rawValue:)),
                let timeline = json["timeline"].flatMap({ Timeline(stored: $0) }),
                let position = json["lsn"]?.string.flatMap({ LSN(text: $0) })
            else { return nil }
            var warning = SlotWarning(slot: slot, kind, timeline: timeline, position: position)
            warning.isRepeated = json["repeated"]?.bool == true
            warning.isAfterRestore = json["restore"]?.bool == true
            return warning
        }
    }
}
