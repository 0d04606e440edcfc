import NIOSSL
import NetworkClients

extension PeerClientSettings {
    private static let names = TLSFiles.Names(
        authority: "ctl.cacert or restapi.cafile", certificate: "ctl.certfile", key: "ctl.keyfile",
        password: "ctl.keyfile_password")
    private static let remedies = ClientTLS.Remedies(
        serverCertificate: "its restapi.certfile",
        otherHost: "issue its restapi.certfile for this address, or use one of those in its restapi.connect_address",
        plainServer: "use http://, or set its restapi.certfile", plainClient: "use https://")

    /// Reads the files. Blocks.
    func readTLS() throws(TLSFileProblem) -> ClientTLS {
        let mode: CertificateVerification =
            switch verification {
            case .none: .none
            case .chain: .noHostnameVerification
            case .chainAndHost: .fullVerification
            }
        let files = TLSFiles(
            Self.names, authority: caPath, certificate: certificatePath, key: keyPath, keyPassword: keyPassword)
        // The members may not use TLS at all.
        return try ClientTLS(files, verification: mode, remedies: Self.remedies, needsAuthorities: false)
    }
}
