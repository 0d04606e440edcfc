/// Why a request to the store failed.
public struct StoreError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of failure, for callers that decide by it.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        public var description: String

        private init(_ description: String) {
            self.description = description
        }

        /// No server answered. Retrying may help.
        public static let unreachable = Code("unreachable")
        /// No answer within the deadline.
        public static let timedOut = Code("timed out")
        /// The session has expired or was closed.
        public static let sessionLost = Code("session lost")
        /// The credentials are wrong or do not allow this request.
        public static let notAuthorized = Code("not authorized")
        /// The store is full, or a quota is used up.
        public static let noSpace = Code("no space")
        /// A value or transaction exceeds ``StoreLimits``. It was not sent.
        public static let tooLarge = Code("too large")
        /// The store's answer makes no sense.
        public static let malformed = Code("malformed answer")
        /// ``CoordinationStore/close()`` was called.
        public static let closed = Code("closed")
        /// The store cannot work with this configuration.
        public static let misconfigured = Code("misconfigured")
    }

    public var code: Code
    /// What was tried on which server, what happened, and what to do. Without secrets.
    public var message: String

    public init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    /// Whether the store has responded, and an administrator must act before the request can succeed.
    package var isRefusal: Bool { code == .notAuthorized || code == .noSpace }

    public var description: String { "\(message) (\(code))" }
}
