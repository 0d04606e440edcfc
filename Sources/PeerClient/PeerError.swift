/// Why a call to a member failed. Contains no credentials.
package enum PeerError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The member's `api_url` is not an HTTP URL.
    case badURL(String)
    /// The connection failed or was lost. The text is the address, a colon and the reason.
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

    /// The description without the member's address.
    package var reason: String {
        guard case .unreachable(let text) = self, let colon = text.firstRange(of: ": ") else { return description }
        return String(text[colon.upperBound...])
    }

    /// Whether a ``reason`` blames a certificate or a setting for TLS. Then it includes the remedy.
    package static func isAboutTLS(_ reason: String) -> Bool { reason.hasPrefix("TLS: ") }
}
