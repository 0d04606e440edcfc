/// The delays between repeated failed attempts. They grow, and a random part keeps members from retrying together.
///
/// Many members of many clusters may share a host and a store. Without growing delays, their attempts use the time
/// that the host needs to recover; without the random part, they all come at the same moment.
public struct Backoff: Hashable, Sendable {
    /// The delay after the first failure.
    public let first: Duration
    /// The maximum delay, without its random part.
    public let longest: Duration
    /// The number of failures in a row.
    public private(set) var failures = 0

    public init(first: Duration, longest: Duration) {
        self.first = first
        self.longest = longest
    }

    /// Counts a failure and returns the delay before the next attempt. `random` changes it by up to 25 %.
    public mutating func pause(_ random: UInt64) -> Duration {
        // After sixteen doublings every delay in use exceeds its limit.
        let pause = min(longest, first * (1 << min(failures, 16)))
        failures = min(failures + 1, 16)
        return pause.spread(by: random)
    }

    /// The last attempt succeeded: start again with the first delay.
    public mutating func reset() {
        failures = 0
    }
}

extension Duration {
    /// The duration, changed by up to 25 % in either direction; `random` is any random number.
    public func spread(by random: UInt64) -> Duration {
        .nanoseconds(nanosecondsClamped / 1024 * (768 + Int64(random % 513)))
    }
}
