/// Why a call to a member failed. Contains no credentials.
package enum PeerError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The member's `api_url` is not an HTTP URL.
    case badURL(String)
    /// The connection failed or was lost.
    case unreachable(String)
    /// The answer was not complete in time.
    case timedOut(Duration)
    /// An unexpected answer.
    case badAnswer(String)
    case shutDown

    package var description: String {
        switch self {
        case .badURL(let text): "'\(text)' is not an HTTP URL"
        case .unreachable(let text): text
        case .timedOut(let duration): "no answer within \(duration)"
        case .badAnswer(let text): text
        case .shutDown: "the client has been shut down"
        }
    }
}
