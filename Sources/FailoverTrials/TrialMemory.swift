import ClusterModel
package import HighAvailability

/// The result of one trial.
enum TrialOutcome: Hashable, Sendable {
    /// It was made, and has passed if the list is empty.
    case found([FailedTrial])
    /// It has failed, but a restart or an interruption of the network would look the same.
    case doubtful([FailedTrial])
    /// A server has rejected a login, and a site may lock the account after a few such failures. The list is empty if the
    /// rejection is intended.
    case refused([FailedTrial], isOfCredentials: Bool)
    /// It could not be made now.
    case unknown
}

/// Remembers the outcomes, and decides when each trial is repeated.
package struct TrialMemory: Sendable {
    private struct Entry {
        var circumstances: Int
        var outcome: TrialOutcome
        var isConfirmed: Bool
        /// Nil: only in other circumstances.
        var nextAt: Instant?
    }

    /// How often the agent looks for changes, and repeats a trial that has failed.
    package static let interval = Duration.seconds(60)
    /// How long a change of the cluster must be over before the trials begin, and a doubtful failure must last.
    package static let settling = Duration.seconds(10)
    /// After this time, a trial that has passed is repeated although nothing seems to have changed.
    static let longestInterval = Duration.seconds(3600)

    private var entries: [String: Entry] = [:]
    /// The names of the trials in this round, in their order.
    private var round: [String] = []
    private let confirmsDoubts: Bool

    /// - Parameter confirmsDoubts: whether a doubtful failure is reported only if it happens twice.
    package init(confirmsDoubts: Bool) {
        self.confirmsDoubts = confirmsDoubts
    }

    /// The failures of the trials in the last round, each once.
    package var failures: [FailedTrial] {
        var seen: Set<FailedTrial> = []
        let all = round.compactMap { entries[$0] }.flatMap { entry -> [FailedTrial] in
            switch entry.outcome {
            case .found(let failures), .refused(let failures, _): failures
            case .doubtful(let failures): entry.isConfirmed ? failures : []
            case .unknown: []
            }
        }
        return Array(all.filter { seen.insert($0).inserted }.prefix(FailedTrial.most))
    }

    /// Whether this member's server has rejected the credentials for replication, and nothing has changed since.
    package func isReplicationRefused(by member: String) -> Bool {
        guard case .refused(_, isOfCredentials: true)? = entries["the replication login on \(member)"]?.outcome else {
            return false
        }
        return true
    }

    /// The names of the trials that could not be made in the last round.
    package var undecided: [String] { round.filter { entries[$0]?.outcome == .unknown } }

    /// Whether a failure waits for its confirmation.
    package var hasDoubts: Bool { round.contains { entries[$0]?.isConfirmed == false } }

    /// Discards what the last round did not need. Refusals stay, so that a member that was unreachable gets no new login.
    mutating func beginRound() {
        entries = entries.filter { round.contains($0.key) || $0.value.nextAt == nil && entries.count < 1000 }
        round = []
    }

    /// Adds a trial to this round. Returns its last outcome if that still holds, or nil if the trial is due.
    ///
    /// - Parameter circumstances: a hash of all that the outcome is known to depend on.
    mutating func recall(_ name: String, _ circumstances: Int, at now: Instant) -> TrialOutcome? {
        round.append(name)
        guard let entry = entries[name], entry.circumstances == circumstances else { return nil }
        return entry.nextAt.map { now < $0 } ?? true ? entry.outcome : nil
    }

    mutating func record(
        _ outcome: TrialOutcome, of name: String, _ circumstances: Int, from began: Instant, to now: Instant
    ) {
        var entry = Entry(circumstances: circumstances, outcome: outcome, isConfirmed: true)
        // A trial that runs into its timeout is repeated less often.
        let soon = began + min(max(Self.interval / 2, (now - began) * 100), Self.longestInterval)
        switch outcome {
        case .found(let failures): entry.nextAt = failures.isEmpty ? now + Self.longestInterval : soon
        case .refused: entry.nextAt = nil
        case .unknown: entry.nextAt = soon
        case .doubtful:
            if confirmsDoubts {
                if case .doubtful? = entries[name]?.outcome {} else { entry.isConfirmed = false }
            }
            entry.nextAt = entry.isConfirmed ? soon : now + Self.settling / 2
        }
        entries[name] = entry
    }
}
