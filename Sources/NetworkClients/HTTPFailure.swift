import AsyncHTTPClient
import Glibc
import NIOCore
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

    public init(_ error: any Error) {
        switch error {
        case let error as HTTPClientError: self.init(client: error)
        case let error as NIOConnectionError:
            let reasons = error.connectionErrors.map { Self.words($0.error) }
            self.init(
                .other, mayHaveBeenSent: false,
                reasons.isEmpty ? "cannot resolve the host name" : reasons.joined(separator: "; "))
        case NIOSSLError.handshakeFailed(let reason): self.init(.tls, mayHaveBeenSent: false, "TLS: \(reason)")
        // The server's certificate is checked during the handshake.
        case is NIOSSLExtraError: self.init(.tls, mayHaveBeenSent: false, "TLS: \(error)")
        // With TLS 1.3, a server rejects our certificate after we have sent the request.
        case is BoringSSLError: self.init(.tls, mayHaveBeenSent: true, "TLS: \(error)")
        case let error as IOError:
            self.init(.other, mayHaveBeenSent: error.errnoCode != ECONNREFUSED, Self.words(error))
        // This includes the other errors of TLS, such as a connection that ends without a closing message.
        default: self.init(.other, mayHaveBeenSent: true, "\(error)")
        }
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
        case .remoteConnectionClosed: self.init(.other, mayHaveBeenSent: true, "it closed the connection")
        default: self.init(.other, mayHaveBeenSent: true, error.shortDescription)
        }
    }

    private static func words(_ error: any Error) -> String {
        (error as? IOError).map { String(cString: strerror($0.errnoCode)) } ?? "\(error)"
    }
}
