import ClusterModel
import ClusterReports
import Glibc
import HighAvailability

/// The time for a scheduled operation, as the user typed it.
enum ScheduleTime {
    /// Parses ISO 8601 or `now` (nil). A time without a time zone is local time. The result includes the zone.
    static func parse(_ text: String) throws -> String? {
        let text = text.trimmed
        if text.isEmpty || text.lowercased() == "now" { return nil }
        guard let (time, hasZone) = WallTime.parse(text) else {
            throw CommandFailure(
                "'\(text)' is not a time: use 2026-01-31T10:00 (local time), 2026-01-31T10:00+02:00, or now", status: 2)
        }
        if hasZone { return time.iso8601(fractionDigits: 0) }
        return WallTime(seconds: time.seconds - offset(atLocal: time.seconds)).iso8601(fractionDigits: 0)
    }

    /// The time for an operation; nil means now. Asks for it if it is not given, unless `force` is set.
    static func choose(_ given: String?, force: Bool, for operation: String, in report: ClusterReport) throws -> String?
    {
        let text = try given ?? (force ? "now" : Prompt.text("When (such as 2026-01-31T10:00)", default: "now"))
        guard let time = try parse(text) else { return nil }
        if report.isPaused { throw CommandFailure("Can't schedule \(operation) in the paused state") }
        return time
    }

    /// The offset of local time from UTC, in seconds, at a given local time.
    private static func offset(atLocal seconds: Int64) -> Int64 {
        // The offset may change near this time (summer time): repeat with the first result applied.
        let first = offset(at: seconds)
        return offset(at: seconds - first)
    }

    private static func offset(at seconds: Int64) -> Int64 {
        var time = time_t(seconds)
        var parts = tm()
        guard localtime_r(&time, &parts) != nil else { return 0 }
        return Int64(parts.tm_gmtoff)
    }
}
