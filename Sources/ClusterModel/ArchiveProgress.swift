/// Which WAL is known to be archived. The leader publishes the cluster's in the key `status`, and each member what it adds.
public struct ArchiveProgress: Hashable, Sendable {
    public var systemIdentifier: String
    /// The positions are those of this timeline's history.
    public var timeline: Timeline
    public var archived = RangeSet<LSN>()
    /// The leader archives the WAL from here on. What is missing before is the task of whoever has it.
    public var position = LSN.zero
    /// The history files up to this timeline are archived.
    public var histories = Timeline(1)
    /// Where the newest known backup begins.
    public var backup = LSN.zero
    /// The segments of which the member keeps copies.
    public var kept = RangeSet<LSN>()
    /// Whether the member's archiver may still add to ``archived``.
    public var isActive = false

    /// The slot with which a standby retains the WAL that is not archived.
    public static let slot = "matriarch_archive"
    private static let mostRanges = 64

    public init(systemIdentifier: String, timeline: Timeline) {
        (self.systemIdentifier, self.timeline) = (systemIdentifier, timeline)
    }

    /// The part that holds for the history of some data; nil if this timeline is not in that history.
    public func on(_ data: WALSurvey) -> ArchiveProgress? {
        guard systemIdentifier == data.systemIdentifier else { return nil }
        if timeline == data.history.timeline { return self }
        guard let fork = data.history.switchpoint(of: timeline).map(data.segmentStart) else { return nil }
        var shared = self
        shared.timeline = data.history.timeline
        shared.archived.remove(contentsOf: fork..<LSN(.max))
        shared.kept.remove(contentsOf: fork..<LSN(.max))
        shared.position = min(position, fork)
        if backup > fork { shared.backup = .zero }
        return shared
    }

    /// The WAL before ``position`` that is not known to be archived.
    public var gaps: RangeSet<LSN> { RangeSet(.zero..<position).subtracting(archived) }

    package var json: JSONValue {
        // What is left out only counts as not archived.
        func list(_ set: RangeSet<LSN>) -> JSONValue {
            let ranges = set.ranges.prefix(1) + set.ranges.dropFirst().suffix(Self.mostRanges - 1)
            return .array(ranges.map { [.string($0.lowerBound.description), .string($0.upperBound.description)] })
        }
        return [
            "system": .string(systemIdentifier), "timeline": .integer(Int64(timeline.number)),
            "archived": list(archived), "position": .string(position.description),
            "histories": .integer(Int64(histories.number)), "backup": .string(backup.description), "kept": list(kept),
            "active": .bool(isActive),
        ]
    }

    init?(json: JSONValue) {
        func lsn(_ value: JSONValue?) -> LSN? { value?.string.flatMap { LSN(text: $0) } }
        func set(_ key: String) -> RangeSet<LSN> {
            RangeSet(
                (json[key]?.array ?? []).prefix(Self.mostRanges).compactMap { pair -> Range<LSN>? in
                    guard let from = lsn(pair.array?.first), let to = lsn(pair.array?.last), from < to else {
                        return nil
                    }
                    return from..<to
                })
        }
        guard let system = json["system"]?.string, let timeline = Timeline(stored: json["timeline"]) else { return nil }
        self.init(systemIdentifier: system, timeline: timeline)
        (archived, kept) = (set("archived"), set("kept"))
        (position, backup) = (lsn(json["position"]) ?? .zero, lsn(json["backup"]) ?? .zero)
        histories = Timeline(stored: json["histories"]) ?? Timeline(1)
        isActive = json["active"]?.bool ?? false
    }
}
