/// How many leaders in a row have given way because they were stalled. Each makes the next one wait longer, because the cause
/// may move with the leadership.
public struct StallFailovers: Hashable, Sendable {
    public var count: Int
    /// When the last one gave way.
    public var at: WallTime
    /// `primary_stall_timeout` at that time.
    public var limit: Duration

    /// For so long the last one counts.
    public static let lasts: Duration = .seconds(600)

    public init(count: Int, at: WallTime, limit: Duration) {
        self.count = min(count, 1000)
        // As they are stored, so that the record equals itself when it is read again.
        self.at = WallTime(microseconds: at.microseconds / 1000 * 1000)
        self.limit = .milliseconds(limit.milliseconds)
    }

    /// How many of them count now. An operator who changes the limit expects the new one to apply.
    public func count(limit: Duration, at now: WallTime) -> Int {
        limit.milliseconds == self.limit.milliseconds && now - at < Self.lasts && at - now < Self.lasts ? count : 0
    }

    var json: JSONValue {
        [
            "count": .integer(Int64(count)), "at": .string(at.iso8601(fractionDigits: 3)),
            "limit_ms": .integer(limit.milliseconds),
        ]
    }

    init?(json: JSONValue) {
        guard let count = json["count"]?.integer, count > 0, let limit = json["limit_ms"]?.integer,
            (1...1 << 40).contains(limit), let at = json["at"]?.string.flatMap({ WallTime.parse($0)?.time })
        else { return nil }
        self.init(count: Int(clamping: count), at: at, limit: .milliseconds(limit))
    }
}
