/// Which WAL is known to be archived. The leader publishes the cluster's in the key `status`, and each member what it adds.
public struct ArchiveProgress: Hashable, Sendable {
    public var systemIdentifier: String
    /// The positions are those of this timeline's history.
    public var timeline: Timeline
    public var archived = RangeSet<LSN>()
    /// Before this position, ``archived`` is only presumed, because a leader has left no record.
    package var presumed = LSN.zero
    /// The leader archives the WAL from here on. What is missing before is the task of whoever has it.
    public var position = LSN.zero
    /// The timelines whose history files are archived.
    public var histories = RangeSet<UInt32>()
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
        self.systemIdentifier = systemIdentifier
        self.timeline = timeline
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
        shared.presumed = min(presumed, fork)
        if backup > fork { shared.backup = .zero }
        return shared
    }

    /// Whether a file is known to be archived; nil unless it is a history file or a segment of the data's history.
    public func has(_ name: String, of data: WALSurvey) -> Bool? {
        Self.number(ofHistory: name).map(histories.contains)
            ?? data.range(of: name).map { archived.contains($0.lowerBound) }
    }

    /// Whether a segment counts as archived without a proof. The queue of the primary that has written it knows better.
    package func presumes(_ name: String, of data: WALSurvey) -> Bool {
        data.range(of: name).map { $0.lowerBound < presumed } == true
    }

    public mutating func add(_ name: String, of data: WALSurvey) {
        if let number = Self.number(ofHistory: name) { histories.insert(contentsOf: number..<number + 1) }
        if let range = data.range(of: name) { archived.insert(contentsOf: range) }
    }

    private static func number(ofHistory name: String) -> UInt32? {
        TimelineAncestry.timeline(ofFile: name)?.number
    }

    /// Where the last archived segment ends.
    public var end: LSN? { archived.ranges.last?.upperBound }

    /// The WAL before ``position`` that is not known to be archived.
    public var gaps: RangeSet<LSN> { RangeSet(.zero..<position).subtracting(archived) }

    package var json: JSONValue {
        // What is left out only counts as not archived.
        func list<Bound>(_ set: RangeSet<Bound>) -> JSONValue {
            let ranges = set.ranges.prefix(1) + set.ranges.dropFirst().suffix(Self.mostRanges - 1)
            return .array(ranges.map { [.string("\($0.lowerBound)"), .string("\($0.upperBound)")] })
        }
        var fields: JSONObject = [
            "system": .string(systemIdentifier), "timeline": .integer(Int64(timeline.number)),
            "archived": list(archived), "position": .string(position.description),
            "histories": list(histories), "backup": .string(backup.description), "kept": list(kept),
            "active": .bool(isActive),
        ]
        if presumed > .zero { fields["presumed"] = .string(presumed.description) }
        return .object(fields)
    }

    init?(json: JSONValue) {
        func lsn(_ text: String?) -> LSN? { text.flatMap { LSN(text: $0) } }
        func set<Bound>(_ key: String, _ read: (String) -> Bound?) -> RangeSet<Bound> {
            RangeSet(
                (json[key]?.array ?? []).prefix(Self.mostRanges).compactMap { pair -> Range<Bound>? in
                    let ends = (pair.array ?? []).prefix(2).compactMap { $0.string.flatMap(read) }
                    return ends.count == 2 && ends[0] < ends[1] ? ends[0]..<ends[1] : nil
                })
        }
        guard let system = json["system"]?.string, let timeline = Timeline(stored: json["timeline"]) else { return nil }
        self.init(systemIdentifier: system, timeline: timeline)
        archived = set("archived", lsn)
        kept = set("kept", lsn)
        histories = set("histories") { UInt32($0) }
        position = lsn(json["position"]?.string) ?? .zero
        presumed = lsn(json["presumed"]?.string) ?? .zero
        backup = lsn(json["backup"]?.string) ?? .zero
        isActive = json["active"]?.bool ?? false
    }
}
