package import ConfigurationTree
import HighAvailability

/// `ttl`, `loop_wait` and `retry_timeout` in effect: within their limits, and loop_wait + 2 retry_timeout <= ttl.
package struct Timing: Sendable, Equatable {
    package var ttl: Duration
    package var loopWait: Duration
    package var retryTimeout: Duration

    /// The values in effect, for the log, and the values that Patroni would use instead, if they differ.
    package func inForce(asked: DynamicSettings) -> String {
        func shown(_ timing: Timing) -> String {
            "ttl \(timing.ttl.components.seconds), loop_wait \(timing.loopWait.components.seconds), retry_timeout "
                + "\(timing.retryTimeout.components.seconds)"
        }
        let patronis = asked.timing(allPeersOurs: false, longest: .max).timing
        return "in effect: \(shown(self))" + (patronis == self ? "" : " (Patroni would use \(shown(patronis)))")
    }
}

extension DynamicSettings {
    /// The values in effect, with a warning for each that differs from the configured one.
    ///
    /// Patroni's minimums (20, 1, 3) apply while a member runs Patroni, because it silently raises lower values. With
    /// only Matriarch members they are 2, 1 and 1. A `ttl` above the longest lease that the guard enforces is lowered to it.
    /// The stored document is not changed.
    package func timing(allPeersOurs: Bool) -> (timing: Timing, complaints: [ConfigurationComplaint]) {
        timing(allPeersOurs: allPeersOurs, longest: Int(LeaseDeadlines.longestLifetime.components.seconds))
    }

    fileprivate func timing(
        allPeersOurs: Bool, longest: Int
    ) -> (timing: Timing, complaints: [ConfigurationComplaint]) {
        var complaints: [ConfigurationComplaint] = []
        func warn(_ key: String, _ message: String) {
            complaints.append(
                ConfigurationComplaint(
                    .warning, at: node[key]?.mark ?? node.mark, path: timingPath(key), message))
        }
        func raised(_ key: String, _ value: Int, to floor: Int) -> Int {
            guard value < floor else { return value }
            warn(
                key,
                "\(value) is below \(floor), the minimum that "
                    + (allPeersOurs ? "is possible" : "a Patroni member of this cluster accepts") + "; using \(floor)"
            )
            return floor
        }
        var ttl = raised("ttl", self.ttl, to: allPeersOurs ? 2 : 20)
        if ttl > longest {
            warn("ttl", "\(ttl) seconds is above \(longest), the longest lease that is possible; using \(longest)")
            ttl = longest
        }
        var loopWait = raised("loop_wait", self.loopWait, to: 1)
        var retryTimeout = raised("retry_timeout", self.retryTimeout, to: allPeersOurs ? 1 : 3)
        let asked = (ttl, loopWait, retryTimeout)
        if loopWait + 2 * retryTimeout > ttl {
            loopWait = ttl - 2 * retryTimeout
            if loopWait < 1 {
                loopWait = 1
                retryTimeout = max(1, (ttl - 1) / 2)
                // Nothing more can be lowered: 3/1/1 is the shortest valid timing.
                ttl = max(ttl, loopWait + 2 * retryTimeout)
            }
            var used: [String] = []
            if ttl != asked.0 { used.append("ttl \(ttl)") }
            if loopWait != asked.1 { used.append("loop_wait \(loopWait)") }
            if retryTimeout != asked.2 { used.append("retry_timeout \(retryTimeout)") }
            warn(
                "ttl",
                "loop_wait \(asked.1) + 2 * retry_timeout \(asked.2) exceeds ttl \(asked.0); using "
                    + used.joined(separator: ", "))
        }
        return (
            Timing(ttl: .seconds(ttl), loopWait: .seconds(loopWait), retryTimeout: .seconds(retryTimeout)), complaints
        )
    }

    private func timingPath(_ key: String) -> String {
        pathPrefix.isEmpty ? key : "\(pathPrefix).\(key)"
    }
}
