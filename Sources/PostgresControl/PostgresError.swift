/// An error between the agent and a PostgreSQL server. Never contains a password.
package struct PostgresError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Kind: String, Hashable, Sendable {
        /// There is no answer at this address.
        case unreachable
        /// The server does not accept connections now: it is starting up, shutting down or in recovery.
        case notAccepting
        /// Authentication failed: the role, its password or pg_hba.conf.
        case notAuthorized
        /// The deadline passed; the statement may still have taken effect.
        case timedOut
        /// The connection was lost; the statement may still have taken effect.
        case connectionLost
        /// The server rejected the statement: see `sqlState`.
        case statementFailed
        /// The task was cancelled.
        case cancelled
        /// A file operation failed.
        case file
        /// A program could not be started, or failed.
        case program
        /// Unknown format.
        case malformed
        /// The operation is not allowed in the current state.
        case refused
    }

    package var kind: Kind
    /// What was attempted, what happened, and how to fix it.
    package var message: String
    package var sqlState: String?

    package init(_ kind: Kind, _ message: String, sqlState: String? = nil) {
        self.kind = kind
        self.message = message
        self.sqlState = sqlState
    }

    package var description: String { sqlState.map { "\(message) (SQLSTATE \($0))" } ?? message }
}
