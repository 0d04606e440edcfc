package import ClusterModel

/// The samples that this member takes of its PostgreSQL, and when the next one is due.
package struct Samples: Hashable, Sendable {
    /// The last sample; nil if the server has not answered since it started.
    package private(set) var latest: PostgresSample?
    private(set) var isInFlight = false
    private(set) var sentAt: Instant = .distantPast
    private(set) var nextAt: Instant = .distantPast
    /// How many samples in a row have failed.
    private(set) var failures = 0
    /// How many in a row failed because the server does not let the agent log in.
    private(set) var refusals = 0
    /// When the first unanswered sample was requested.
    private var unansweredSince: Instant?
    /// Samples taken before this instant are outdated, because the server has changed since.
    private var countFrom: Instant = .distantPast
    /// Each attempt to sample an unresponsive server opens a connection and adds a line to its log.
    private var retry = Backoff(first: .milliseconds(100), longest: .seconds(2))

    package init() {}

    mutating func begin(at now: Instant) {
        forget(before: now)
        failures = 0
        refusals = 0
        retry.reset()
        nextAt = now
    }

    mutating func forget() {
        latest = nil
    }

    /// What was seen before now no longer holds.
    mutating func forget(before now: Instant) {
        latest = nil
        countFrom = now
    }

    mutating func due(at instant: Instant) {
        nextAt = instant
    }

    /// Takes the next sample no later than this instant.
    mutating func hurry(at instant: Instant) {
        nextAt = min(nextAt, instant)
    }

    mutating func sent(at now: Instant, nextAt next: Instant) {
        isInFlight = true
        sentAt = now
        unansweredSince = unansweredSince ?? now
        nextAt = next
    }

    mutating func answered() {
        isInFlight = false
    }

    /// The earliest time for an urgent sample: immediately, unless the last one failed.
    var soonest: Instant { failures == 0 ? .distantPast : nextAt }

    /// Since when a running server has not answered, as far as that matters; nil: it has.
    var silentSince: Instant? { latest == nil ? countFrom : nil }

    /// When the last sample becomes too old to be reported, or to be used in an election.
    var oldAt: Instant? { latest == nil ? nil : unansweredSince.map { $0 + .seconds(2) } }

    func counts(_ sample: PostgresSample) -> Bool { sample.takenAt >= countFrom }

    package mutating func take(_ sample: PostgresSample, nextAt next: Instant) {
        failures = 0
        refusals = 0
        retry.reset()
        latest = sample
        unansweredSince = nil
        nextAt = next
    }

    mutating func failed(_ moment: Moment, isRefused: Bool = false) {
        isInFlight = false
        failures += 1
        refusals = isRefused ? refusals + 1 : 0
        // A server that does not answer keeps the role in which it was seen; only its position is no longer known.
        if failures >= 3 { latest?.receiver = nil }
        let pause = retry.pause(moment.random)
        nextAt = moment.now + (latest == nil ? pause : max(pause, .milliseconds(500)))
    }
}
