/// How far a synchronous primary had acknowledged commits, and how much of its WAL each member had then.
///
/// The key `sync` names members. This says what their data must contain, so data that was restored from a backup or a
/// snapshot is recognized.
public struct AcknowledgedPosition: Hashable, Sendable {
    public var systemIdentifier: String
    /// The timeline of all positions.
    public var timeline: Timeline
    /// Each set of members that can elect a leader had one with the WAL up to here.
    public var position: LSN
    /// What the primary had flushed, and what each synchronous standby had confirmed. The names are in lower case.
    public var confirmed: [String: LSN]

    private static let mostMembers = 1000

    public init(systemIdentifier: String, timeline: Timeline, position: LSN, confirmed: [String: LSN] = [:]) {
        self.systemIdentifier = systemIdentifier
        self.timeline = timeline
        self.position = position
        self.confirmed = confirmed
    }

    /// What a member needs to vote: everything that it had confirmed.
    public func toVote(_ name: String) -> LSN { confirmed[SynchronousNames.fold(name)] ?? .zero }

    /// What a member needs to lead.
    public func toLead(_ name: String) -> LSN { max(position, toVote(name)) }

    var json: JSONValue {
        func number(_ position: LSN) -> JSONValue { .integer(Int64(clamping: position.bytes)) }
        return [
            "system": .string(systemIdentifier), "timeline": .integer(Int64(timeline.number)), "lsn": number(position),
            "confirmed": .object(JSONObject(confirmed.sorted { $0.key < $1.key }.map { ($0.key, number($0.value)) })),
        ]
    }

    init?(json: JSONValue) {
        guard let system = json["system"]?.string, let timeline = Timeline(stored: json["timeline"]),
            let position = LSN(stored: json["lsn"])
        else { return nil }
        self.init(systemIdentifier: system, timeline: timeline, position: position)
        for (name, value) in (json["confirmed"]?.object?.members ?? []).prefix(Self.mostMembers) {
            confirmed[name] = LSN(stored: value)
        }
    }
}
