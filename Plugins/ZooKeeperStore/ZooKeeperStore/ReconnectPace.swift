#if ZooKeeper
    /// The longest pauses of a client that has lost its connection. Pure.
    struct ReconnectPace {
        var lifetime: Duration
        var expectsLease: Bool

        /// Before the first attempt. The library notices a silent server after two thirds of the lifetime, so this is a small part
        /// of the last third.
        var first: Duration { expectsLease ? .zero : min(lifetime / 10, .seconds(3)) }

        /// How long the library is left alone with servers that have a leader. Probes would only make busy servers slower.
        func forAttempt(probeTook time: Duration) -> Duration { min(max(first, time * 12), lifetime / 5) }

        /// Between two probes of servers that have no leader. A client cannot count the others, but the more there are, the longer
        /// a probe takes. No session expires meanwhile, and the new leader gives each its whole lifetime again.
        func duringElection(probeTook time: Duration) -> Duration {
            expectsLease
                ? min(max(.milliseconds(400), time * 8), lifetime / 10) : min(max(first, time * 60), lifetime / 3)
        }
    }
#endif
