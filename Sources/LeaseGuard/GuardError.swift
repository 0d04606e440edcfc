/// Why a request to the guard failed.
package struct GuardError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of failure, for callers that decide by it.
    package struct Code: Hashable, Sendable, CustomStringConvertible {
        package let description: String

        /// No guard runs, and none was to be started.
        package static let unreachable = Code(description: "unreachable")
        /// The guard's program could not be started, or exited immediately; the message gives the reason.
        package static let launchFailed = Code(description: "launch failed")
        /// The guard has another protocol version or belongs to another user.
        package static let incompatible = Code(description: "incompatible")
        /// The guard refused. Nothing happened.
        package static let refused = Code(description: "refused")
        /// No answer in time. The request may still take effect: ask for the status.
        package static let timedOut = Code(description: "timed out")
        /// The connection ended before the answer. The request may have taken effect.
        package static let disconnected = Code(description: "disconnected")
        /// The request is invalid and was not sent.
        package static let invalid = Code(description: "invalid")
    }

    package var code: Code
    /// What was tried and what happened.
    package var message: String
    /// The process ID of a guard that listens, but did not answer a new connection in time.
    package var unresponsiveGuard: Int32?

    package init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    package var description: String { "guard: \(message)" }
}
