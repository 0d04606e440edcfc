package import NIOSSL

/// The TLS configuration of a client, with what it takes to explain a failure to the operator.
///
/// It holds the content of its files. The HTTP library keeps a context for each configuration, so with the name of a
/// file it would never see a renewal.
package struct ClientTLS: Sendable {
    /// The parts of messages that depend on the kind of server.
    package struct Remedies: Sendable {
        /// What to renew on the server.
        var serverCertificate: String
        /// If the server's certificate is for another host.
        var otherHost: String
        /// If the server does not use TLS, but the client does.
        var plainServer: String
        /// The reverse.
        var plainClient: String

        package init(serverCertificate: String, otherHost: String, plainServer: String, plainClient: String) {
            self.serverCertificate = serverCertificate
            self.otherHost = otherHost
            self.plainServer = plainServer
            self.plainClient = plainClient
        }
    }

    package var configuration = TLSConfiguration.makeClientConfiguration()
    let files: TLSFiles
    let remedies: Remedies
    /// Nil if they are the system's, or have not been read.
    private(set) var authorities: [NIOSSLCertificate]?
    package private(set) var certificate: NIOSSLCertificate?
    private(set) var unreadAuthorities: TLSFileProblem?

    /// Reads the files. Blocks.
    ///
    /// - Parameter needsAuthorities: if false, CAs that cannot be read only make connections with TLS fail, until
    ///   the file is there.
    package init(
        _ files: TLSFiles, verification: CertificateVerification, remedies: Remedies, needsAuthorities: Bool = true
    ) throws(TLSFileProblem) {
        self.files = files
        self.remedies = remedies
        configuration.certificateVerification = verification
        if verification != .none, let path = files.authorityPath {
            do {
                authorities = try files.authorities()
            } catch {
                if needsAuthorities { throw error }
                unreadAuthorities = error
            }
            configuration.trustRoots = authorities.map { .certificates($0) } ?? .file(path)
        }
        if let (chain, key) = try files.identity() {
            certificate = chain.first
            configuration.certificateChain = chain.map { .certificate($0) }
            configuration.privateKey = .privateKey(key)
        }
    }

    /// Also finds out whether the key belongs to the certificate. Blocks.
    package func makeContext() throws(TLSFileProblem) -> NIOSSLContext {
        do {
            return try NIOSSLContext(configuration: configuration)
        } catch {
            throw files.problem(ofContext: error)
        }
    }
}
