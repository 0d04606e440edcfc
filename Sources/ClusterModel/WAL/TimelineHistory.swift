/// Where each timeline ended, and which member led the next one: the key `history`.
public struct TimelineHistory: Hashable, Sendable {
    public struct Row: Hashable, Sendable {
        /// The timeline that ended.
        public var timeline: Timeline
        /// The position where it ended.
        public var switchLSN: LSN
        public var reason: String
        public var timestamp: String?
        /// The leader of the next timeline.
        public var newLeader: String?
        public init(
            timeline: Timeline, switchLSN: LSN, reason: String, timestamp: String? = nil, newLeader: String? = nil
        ) {
            self.timeline = timeline
            self.switchLSN = switchLSN
            self.reason = reason
            self.timestamp = timestamp
            self.newLeader = newLeader
        }
    }

    public var rows: [Row]
    /// The timeline that this history leads to, if known. Not always the last ended one plus 1, because numbers that
    /// another promotion may have used are skipped. Not stored.
    public var timeline: Timeline?

    public init(rows: [Row] = [], timeline: Timeline? = nil) {
        self.rows = rows
        self.timeline = timeline
    }

    /// The cluster's timeline according to the rows: the last ended one plus 1, or 1 if the history is empty.
    public var currentTimeline: Timeline { timeline ?? rows.last?.timeline.next ?? Timeline(1) }

    public func storedValue() -> JSONValue {
        .array(
            rows.map { row in
                var values: [JSONValue] = [
                    .integer(Int64(row.timeline.number)), .integer(Int64(clamping: row.switchLSN.bytes)),
                    .string(row.reason),
                ]
                if let timestamp = row.timestamp {
                    values.append(.string(timestamp))
                    if let leader = row.newLeader {
                        values.append(.string(leader))
                    }
                }
                return .array(values)
            })
    }

    /// The maximum number of rows to read, newest first. Real clusters have fewer.
    public static let limit = 10_000

    public static func read(_ value: [UInt8]) -> (history: TimelineHistory?, problem: String?) {
        guard let parsed = try? JSONValue.parse(value), let rows = parsed.array else {
            return (nil, "history: not a JSON array")
        }
        var history = TimelineHistory()
        var problem = rows.count > limit ? "history: \(rows.count) rows; reading only the last \(limit)" : nil
        for row in rows.suffix(limit) {
            guard let values = row.array, values.count >= 2, let timeline = Timeline(stored: values[0]),
                let position = LSN(stored: values[1])
            else {
                problem = "history: ignoring an invalid row: \(row.excerpt)"
                continue
            }
            history.rows.append(
                Row(
                    timeline: timeline, switchLSN: position,
                    reason: values.count > 2 ? values[2].string ?? "" : "",
                    timestamp: values.count > 3 ? values[3].string : nil,
                    newLeader: values.count > 4 ? values[4].string : nil))
        }
        return (history, problem)
    }
}
