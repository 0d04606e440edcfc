import ClusterModel
import SystemServices

/// Follows something that the members do: looks again and again until a time limit, and prints each step once.
///
///     var follower = Follower(for: limit, every: interval)
///     repeat { ... } while try await follower.pause()
struct Follower {
    let limit: Duration
    private let interval: Duration
    private var began = SystemClock.now()
    /// Tests replace the pauses, but not the clock.
    private var slept = Duration.zero
    private var shown: [String: String] = [:]

    init(for limit: Duration, every interval: Duration) {
        self.limit = limit
        self.interval = interval
    }

    var elapsed: Duration { max(slept, SystemClock.now() - began) }

    /// Waits for the next look. Returns false at once if the time is up.
    mutating func pause() async throws -> Bool {
        guard elapsed < limit else { return false }
        try await CommandEnvironment.current.sleep(interval)
        slept += interval
        return true
    }

    /// Counts the limit from now, because there is progress.
    mutating func extend() {
        began = SystemClock.now()
        slept = .zero
    }

    /// Prints a line, unless it was the last one about this subject.
    mutating func show(_ line: String, about subject: String = "", with print: ((String) -> Void)? = nil) {
        guard shown.updateValue(line, forKey: subject) != line else { return }
        if let print { print(line) } else { CommandEnvironment.current.writeLine(line) }
    }

    /// Returns whether the condition has become true in time.
    static func wait(for limit: Duration, every interval: Duration, until condition: () async throws -> Bool)
        async throws -> Bool
    {
        var follower = Follower(for: limit, every: interval)
        repeat { if try await condition() { return true } } while try await follower.pause()
        return false
    }
}
