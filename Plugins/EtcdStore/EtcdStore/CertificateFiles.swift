import NIOSSL

/// Checks files with certificates or a key.
enum CertificateFiles {
    /// The error; nil if the file is valid.
    static func objection(_ path: String, isKey: Bool) -> String? {
        do {
            if isKey {
                _ = try NIOSSLPrivateKey(file: path, format: .pem)
            } else {
                guard try !NIOSSLCertificate.fromPEMFile(path).isEmpty else {
                    return "it contains no certificate"
                }
            }
            return nil
        } catch {
            return isKey
                ? "cannot be read as a private key in PEM form without a passphrase"
                : "cannot be read as certificates in PEM form"
        }
    }
}
