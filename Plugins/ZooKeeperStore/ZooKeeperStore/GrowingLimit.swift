#if ZooKeeper
    /// A time limit that doubles with each timeout, so that a slow server is not taken for a dead one.
    struct GrowingLimit: Hashable, Sendable {
        private var needed = Duration.zero

        func value(usually usual: Duration, atMost longest: Duration) -> Duration { max(usual, min(needed, longest)) }

        mutating func timedOut(after time: Duration) {
            needed = max(needed, time * 2)
        }

        mutating func succeeded(after time: Duration) {
            needed = time * 2
        }
    }
#endif
