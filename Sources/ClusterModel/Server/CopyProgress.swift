/// How far a member's new copy of the data is.
public struct CopyProgress: Hashable, Sendable {
    /// Nil if the size of the copy is not known.
    public var percent: Int?
    /// Nil as long as it is not known.
    public var bytesPerSecond: UInt64?

    public init(percent: Int? = nil, bytesPerSecond: UInt64? = nil) {
        self.percent = percent
        self.bytesPerSecond = bytesPerSecond
    }

    /// Reads the object with a job's progress; nil if that has neither.
    public init?(_ object: JSONValue?) {
        percent = object?["percent"]?.lenientInteger.map { Int(min(100, max(0, $0))) }
        bytesPerSecond = object?["bytes_per_second"]?.lenientInteger.map { UInt64(max(0, $0)) }
        if percent == nil, bytesPerSecond == nil { return nil }
    }

    public var object: JSONObject {
        var object = JSONObject()
        if let percent { object["percent"] = .integer(Int64(percent)) }
        if let bytesPerSecond { object["bytes_per_second"] = .integer(Int64(clamping: bytesPerSecond)) }
        return object
    }

    /// In words: `43 %, 85 MB/s`.
    public var text: String {
        let rate = bytesPerSecond.map { $0 >= 10 << 20 ? "\($0 >> 20) MB/s" : "\($0 >> 10) kB/s" }
        return [percent.map { "\($0) %" }, rate].compactMap(\.self).joined(separator: ", ")
    }
}
