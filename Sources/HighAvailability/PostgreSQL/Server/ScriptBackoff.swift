import ClusterModel

/// The delays after a failure of `pre_promote`, a bootstrap method or a replica method.
///
/// Such scripts call power switches and services that limit their rate. Only time and an operator end these delays, so nothing
/// that other members do can make a script run more often.
struct ScriptBackoff: Hashable, Sendable {
    struct Failure: Hashable, Sendable {
        var text: String
        var at: Instant
        /// How many there have been in a row.
        var count = 1

        /// Half a second after the first failure, and twice as long after each further one.
        func nextAt(longest: Duration) -> Instant {
            at + min(.milliseconds(500 << max(0, min(count - 1, 7))), longest)
        }
    }

    private(set) var prePromote: Failure?
    private(set) var replicaMethod: Failure?
    /// That of the previous agent, which has exited because of it.
    private(set) var bootstrap: Failure?

    mutating func prePromoteFailed(_ why: String, at now: Instant) {
        prePromote = Failure(text: why, at: now)
    }

    mutating func replicaMethodFailed(_ why: String, at now: Instant) {
        replicaMethod = Failure(text: why, at: now, count: (replicaMethod?.count ?? 0) + 1)
    }

    mutating func resume(_ failed: FailedBootstraps?, at now: Instant) {
        bootstrap = failed.map { Failure(text: $0.lastFailure, at: now, count: $0.count) }
    }

    mutating func forgetMethodFailures() {
        replicaMethod = nil
        bootstrap = nil
    }

    /// The wait before the next attempt of a method; nil if it is over.
    static func verdict(after failure: Failure?, _ world: World) -> Verdict? {
        guard let failure, case let until = failure.nextAt(longest: world.settings.ttl), world.now < until else {
            return nil
        }
        return Verdict("job.methodBackoff", .warning, "waiting before the next attempt: \(failure.text)").until(until)
    }
}

/// The bootstraps that have failed in a row. The agent exits after each one, and its supervisor may restart it at once.
package struct FailedBootstraps: Hashable, Sendable {
    package var count: Int
    package var lastFailure: String

    package init(count: Int, lastFailure: String) {
        self.count = count
        self.lastFailure = lastFailure
    }
}

extension World {
    /// Keeps this member out of elections for `ttl` after `pre_promote` has failed, unless an operator asks for it.
    var prePromoteObjection: Objection? {
        guard let failure = scripts.prePromote, settings.hasPrePromote, now < failure.at + settings.ttl,
            dueRequest.map({ $0.candidate ?? me == me }) != true
        else { return nil }
        return .prePromoteFailed(failure.text, until: failure.at + settings.ttl)
    }
}
