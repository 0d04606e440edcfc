import Logging
import PostgresControl

/// Counts the samples in a row that PostgreSQL has answered with an error.
struct FailingSamples: Hashable, Sendable {
    private var count = 0
    /// What to report; nil while it may be a passing error, as during a promotion.
    private(set) var complaint: String?

    /// - Parameter error: nil if the sample has succeeded.
    /// - Returns: the complaint, if it is new.
    mutating func note(_ error: PostgresError?) -> String? {
        guard let error else {
            self = FailingSamples()
            return nil
        }
        // A server that is down, hangs or refuses the login is reported in other ways.
        guard error.isFailedQuery else { return nil }
        count += 1
        guard count >= 3, complaint == nil else { return nil }
        complaint =
            "the agent's monitoring query keeps failing, so this member's state and WAL position are unknown. "
            + "Check the privileges and settings of postgresql.authentication.superuser: \(error)"
        return complaint
    }
}

extension PostgresError {
    /// Whether the agent has logged in, and then received an error or an unusable result.
    var isFailedQuery: Bool {
        kind == .statementFailed || kind == .malformed || kind == .notAuthorized && sqlState != nil && !isOfLogin
    }
}

extension Agent {
    func note(sampleError error: PostgresError?) {
        if let complaint = failingSamples.note(error) { logger.warning("\(complaint)") }
        remarks.set(failingSamples.complaint.map { [$0] } ?? [], of: .samples)
    }
}
