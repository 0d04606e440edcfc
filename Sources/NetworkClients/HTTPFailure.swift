import AsyncHTTPClient
import Glibc
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL

/// Why a request of ``SingleAttemptHTTPClient`` has got no answer, and whether it may have taken effect.
public struct HTTPFailure: Hashable, Sendable {
    public enum Cause: Hashable, Sendable {
        /// The server did not accept a connection in time.
        case connectTimeout
        /// The server did not answer in time.
        case answerTimeout
        /// The client was shut down.
        case shutDown
        /// One side rejects the other's certificate, or does not speak TLS.
        case tls
        case other
    }

    public var cause: Cause
    /// False only if it is certain that the server has not received the request, so that it can be repeated.
    public var mayHaveBeenSent: Bool
    /// For an operator, without the server's address.
    public var reason: String

    private init(_ cause: Cause, mayHaveBeenSent: Bool, _ reason: String) {
        self.cause = cause
        self.mayHaveBeenSent = mayHaveBeenSent
        self.reason = reason
    }

    /// How a reason begins if certificates or the settings for TLS are at fault.
    static let tlsMark = "TLS: "
    static let closed = "it closed the connection"

    public init(_ error: any Error) {
        if let trouble = TLSTrouble(error) {
            self.init(trouble, error, trouble.words)
            return
        }
        switch error {
        case let error as HTTPClientError: self.init(client: error)
        case let error as NIOConnectionError:
            var reasons: [String] = []
            for reason in error.connectionErrors.map({ Self.words($0.error) }) where !reasons.contains(reason) {
                reasons.append(reason)
            }
            self.init(
                .other, mayHaveBeenSent: false,
                reasons.isEmpty ? "cannot resolve the host name" : reasons.joined(separator: "; "))
        case let error as IOError:
            self.init(.other, mayHaveBeenSent: error.errnoCode != ECONNREFUSED, Self.words(error))
        default: self.init(.other, mayHaveBeenSent: true, Self.words(error))
        }
    }

    init(_ trouble: TLSTrouble, _ error: any Error, _ reason: String) {
        let mayHaveBeenSent =
            switch error {
            // The server's certificate is checked during the handshake.
            case NIOSSLError.handshakeFailed, is NIOSSLExtraError, is NIOConnectionError: false
            // With TLS 1.3, a server rejects our certificate after we have sent the request.
            default: trouble != .foreignKey
            }
        // A proxy whose server is down closes the connection too.
        self.init(.tls, mayHaveBeenSent: mayHaveBeenSent, (trouble == .closedInHandshake ? "" : Self.tlsMark) + reason)
    }

    private init(client error: HTTPClientError) {
        switch error {
        case .connectTimeout, .getConnectionFromPoolTimeout:
            self.init(.connectTimeout, mayHaveBeenSent: false, "it did not accept a connection in time")
        case .tlsHandshakeTimeout:
            self.init(.connectTimeout, mayHaveBeenSent: false, "it did not answer the TLS handshake")
        case .deadlineExceeded, .readTimeout, .cancelled:
            self.init(.answerTimeout, mayHaveBeenSent: true, "it did not answer in time")
        case .alreadyShutdown: self.init(.shutDown, mayHaveBeenSent: false, "the client was shut down")
        case .invalidURL, .emptyHost: self.init(.other, mayHaveBeenSent: false, "it is not a usable address")
        case .remoteConnectionClosed: self.init(.other, mayHaveBeenSent: true, Self.closed)
        default: self.init(.other, mayHaveBeenSent: true, error.shortDescription)
        }
    }

    private static func words(_ error: any Error) -> String {
        switch error {
        case let error as IOError: String(cString: strerror(error.errnoCode))
        case ChannelError.connectTimeout: "it did not accept a connection in time"
        case is NIOSSLError, is NIOSSLCloseTimedOutError, HTTPParserError.invalidEOFState, ChannelError.eof,
            ChannelError.ioOnClosedChannel, ChannelError.alreadyClosed, ChannelError.outputClosed:
            closed
        case is HTTPParserError: notHTTP
        case is NIOTooManyBytesError: "its answer is too large"
        case is CancellationError: "the request was cancelled"
        default: "\(error)"
        }
    }

    private static let notHTTP = "its answer is not HTTP"

    /// Whether this is how a server with TLS may treat a request without it.
    var mayBeLackOfTLS: Bool { [Self.closed, Self.notHTTP, String(cString: strerror(ECONNRESET))].contains(reason) }
}
