/// An error between the agent and a PostgreSQL server. Never contains a password.
package struct PostgresError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Kind: String, Hashable, Sendable {
        /// There is no answer at this address.
        case unreachable
        /// The server does not accept connections now: it is starting up, shutting down or in recovery, or has no free
        /// connection.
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
    /// Whether it happened before the session began.
    package var isOfLogin = false
    /// Whether the server asks for a password, and got a wrong one or none.
    package var isOfPassword = false
    /// Whether each address of the server has refused the connection.
    package var isConnectionRefused = false

    package init(_ kind: Kind, _ message: String, sqlState: String? = nil) {
        self.kind = kind
        self.message = message
        self.sqlState = sqlState
    }

    /// Whether the server has no free connection, at least for this role or database.
    package var lacksConnection: Bool { sqlState == "53300" }

    /// Whether a server that works turns this role away.
    package var isRefusal: Bool { kind == .notAuthorized || lacksConnection }

    package var description: String { sqlState.map { "\(message) (SQLSTATE \($0))" } ?? message }
}
