package import ClusterModel
import NIOSSL
import NetworkClients

/// When the certificate in a file or of a server expires.
package struct CertificateEnd: Hashable, Sendable {
    private static let longestNotice: Duration = .seconds(14 * 86_400)

    package var end: WallTime
    /// The warning starts this long before expiry. A certificate that lasts only days is renewed in time within its last quarter.
    private var notice: Duration

    /// Nil if the file cannot be read or has no certificate. Blocks.
    ///
    /// - Parameter isAuthority: whether others are checked with it. Then one certificate that is still valid is enough.
    package init?(of path: String, isAuthority: Bool) {
        guard let found = try? NIOSSLCertificate.fromPEMFile(path) else { return nil }
        // The owner's own comes first; those that have signed it follow.
        let last = isAuthority ? found.max { $0.notValidAfter < $1.notValidAfter } : found.first
        guard let last else { return nil }
        self.init(last)
    }

    /// - Parameter parts: the notice is at most one of so many parts of the lifetime.
    private init(_ certificate: NIOSSLCertificate, parts: Int = 4) {
        end = WallTime(seconds: Int64(certificate.notValidAfter))
        notice = min(Self.longestNotice, (end - WallTime(seconds: Int64(certificate.notValidBefore))) / parts)
    }

    /// The end of a server's own certificate; nil if it presents none in time. The server gets no credentials.
    package static func presented(by server: HostAddress, within limit: Duration) async -> CertificateEnd? {
        guard let port = server.port else { return nil }
        let chain = await PresentedCertificates.of(server.host, port: port, within: limit)
        // Consul renews its own certificates as late as after nine tenths of their lifetime.
        return chain.first.map { CertificateEnd($0, parts: 12) }
    }

    /// The message to report at the given time; nil if there is no problem.
    package func complaint(_ path: String, at now: WallTime) -> String? {
        guard end - now < notice else { return nil }
        return "the certificate \(path) \(end < now ? "expired" : "expires") on \(end.iso8601(fractionDigits: 0))"
    }
}
