/// A point in time on this host's CLOCK_BOOTTIME, the only clock for leases.
///
/// The clock continues while the host is suspended, and does not change with the system time. Never compare instants
/// of two hosts, or of two boots of one host. Arithmetic saturates, so an absurd duration cannot turn "later" into
/// "earlier".
public struct Instant: Hashable, Sendable, Comparable {
    /// Nanoseconds since boot, including suspended time.
    public var nanoseconds: Int64

    public init(nanoseconds: Int64) {
        self.nanoseconds = nanoseconds
    }

    public static func < (left: Instant, right: Instant) -> Bool {
        left.nanoseconds < right.nanoseconds
    }

    public static func + (instant: Instant, duration: Duration) -> Instant {
        Instant(nanoseconds: instant.nanoseconds.adding(duration.nanosecondsClamped))
    }

    public static func - (instant: Instant, duration: Duration) -> Instant {
        Instant(nanoseconds: instant.nanoseconds.subtracting(duration.nanosecondsClamped))
    }

    public static func - (left: Instant, right: Instant) -> Duration {
        .nanoseconds(left.nanoseconds.subtracting(right.nanoseconds))
    }

    public static let distantPast = Instant(nanoseconds: .min / 4)
    public static let distantFuture = Instant(nanoseconds: .max / 4)
}

extension Duration {
    /// The longest duration accepted from outside: a century. `Duration` crashes if a sum or product overflows;
    /// durations below this limit can be added and multiplied safely.
    public static let longest: Duration = .seconds(3_155_760_000)

    /// This duration, limited to the longest accepted one in either direction.
    public var believable: Duration { min(max(self, .zero - .longest), .longest) }

    /// The duration in nanoseconds, limited to the range of an `Instant`.
    public var nanosecondsClamped: Int64 {
        let (seconds, attoseconds) = components
        let limit: Int64 = .max / 4
        if seconds > limit / 1_000_000_000 { return limit }
        if seconds < -limit / 1_000_000_000 { return -limit }
        return seconds * 1_000_000_000 + attoseconds / 1_000_000_000
    }

    /// The duration in whole milliseconds, rounded towards zero.
    public var milliseconds: Int64 { nanosecondsClamped / 1_000_000 }

    /// The duration in seconds.
    public var seconds: Double { Double(nanosecondsClamped) / 1e9 }
}

extension Int64 {
    /// The sum, or the type's minimum or maximum if it overflows.
    func adding(_ other: Int64) -> Int64 {
        let (sum, isBeyond) = addingReportingOverflow(other)
        return isBeyond ? (other > 0 ? .max : .min) : sum
    }

    /// The difference, or the type's minimum or maximum if it overflows.
    func subtracting(_ other: Int64) -> Int64 {
        let (difference, isBeyond) = subtractingReportingOverflow(other)
        return isBeyond ? (other > 0 ? .min : .max) : difference
    }
}
