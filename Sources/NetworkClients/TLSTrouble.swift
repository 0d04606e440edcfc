import NIOPosix
import NIOSSL

/// What an error of the TLS library means. Its own descriptions are codes, with the names of its source files.
enum TLSTrouble: Hashable {
    /// The server's certificate has failed the verification. The library does not say why.
    case untrusted
    case otherHost
    /// The server has answered with something else.
    case notTLS
    case closedInHandshake
    /// The server rejects the client's certificate, or wants one. With the name of its alert, in words.
    case rejected(String)
    /// The server ends the handshake, which before TLS 1.3 is also how it asks for a certificate.
    case noAgreement
    /// The client's key is not that of its certificate.
    case foreignKey
    /// With the library's name for it, in words.
    case other(String)

    private static let rejections = [
        "bad certificate", "unsupported certificate", "certificate revoked", "certificate expired",
        "certificate unknown", "certificate required", "unknown ca", "access denied", "decrypt error",
    ]

    /// Nil if the error is not about TLS, or only says that the connection has ended.
    init?(_ error: any Error) {
        switch error {
        case let error as NIOConnectionError:
            guard let trouble = error.connectionErrors.lazy.compactMap({ Self($0.error) }).first else { return nil }
            self = trouble
        case NIOSSLError.handshakeFailed(let error): self.init(library: error)
        case let error as BoringSSLError: self.init(library: error)
        case NIOSSLError.failedToLoadPrivateKey: self = .foreignKey
        case NIOSSLError.unableToValidateCertificate: self = .otherHost
        case NIOSSLError.uncleanShutdown, NIOSSLError.shutdownFailed, NIOSSLError.writeDuringTLSShutdown: return nil
        case let error as NIOSSLExtraError where error == .failedToValidateHostname: self = .otherHost
        case is NIOSSLExtraError: self = .other("the host name cannot be used with TLS")
        case NIOSSLError.noSuchFilesystemObject, NIOSSLError.failedToLoadCertificate:
            self = .other("a certificate cannot be loaded")
        case is NIOSSLError: self = .other("protocol error")
        default: return nil
        }
    }

    private init(library error: BoringSSLError) {
        let text = "\(error)"
        // An entry looks like `error:1000007d:SSL routines:OPENSSL_internal:CERTIFICATE_VERIFY_FAILED at FILE:LINE`.
        let names = text.split(separator: "OPENSSL_internal:").dropFirst().map { entry in
            entry.prefix { $0.isUppercase || $0.isNumber || $0 == "_" }.lowercased().replacing("_", with: " ")
        }
        func has(_ name: String) -> Bool { names.contains { $0.hasSuffix(name) } }
        if has("certificate verify failed") {
            self = .untrusted
        } else if has("wrong version number") {
            self = .notTLS
        } else if let alert = Self.rejections.first(where: { has("alert " + $0) }) {
            self = .rejected(alert)
        } else if has("certificate required") {
            self = .rejected("certificate required")
        } else if has("alert handshake failure") || has("alert protocol version") {
            self = .noAgreement
        } else if text.contains("EOF during") {
            self = .closedInHandshake
        } else {
            self = .other(names.first ?? "protocol error")
        }
    }

    /// For a caller that knows no settings.
    var words: String {
        switch self {
        case .untrusted: "its certificate is not trusted"
        case .otherHost: "its certificate is for another host"
        case .notTLS: "it does not use TLS on this port"
        case .closedInHandshake: "it closed the connection during the TLS handshake"
        case .rejected(let alert): "it rejects the client certificate, or requires one (\(alert))"
        case .noAgreement: "it ends the handshake: it may require a client certificate, or other ciphers or versions"
        case .foreignKey: "the client's key and certificate do not belong together"
        case .other(let name): name
        }
    }
}
