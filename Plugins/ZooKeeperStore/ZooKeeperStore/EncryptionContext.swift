#if ZooKeeper
    import ClusterModel
    import ConfigurationTree
    import Glibc
    import NIOCore
    import NIOSSL
    import NetworkClients

    /// The TLS settings of new connections, with certificates and keys from their files.
    struct EncryptionContext: Sendable {
        var context: NIOSSLContext
        var tls: ClientTLS

        private static let remedies = ClientTLS.Remedies(
            serverCertificate: "the server's ssl.keyStore",
            otherHost: "use one of those in zookeeper.hosts, or set zookeeper.verify_hostname: false",
            plainServer: "set the port in zookeeper.hosts to its secureClientPort",
            plainClient: "set zookeeper.use_ssl: true")

        /// Reads the files. Blocks.
        init(_ settings: EncryptionSettings) throws(SettingProblem) {
            let verification: CertificateVerification =
                switch (settings.verifies, settings.verifiesNames) {
                case (false, _): .none
                case (true, false): .noHostnameVerification
                case (true, true): .fullVerification
                }
            let files = TLSFiles(
                .init(store: "zookeeper", password: "key_password"), authority: settings.authorityFile,
                certificate: settings.certificateFile, key: settings.keyFile, keyPassword: settings.keyPassword?.value)
            do throws(TLSFileProblem) {
                var tls = try ClientTLS(files, verification: verification, remedies: Self.remedies)
                tls.configuration.minimumTLSVersion = .tlsv12
                tls.configuration.shutdownTimeout = .seconds(1)
                context = try tls.makeContext()
                self.tls = tls
            } catch {
                throw SettingProblem(key: error.file.rawValue, message: error.message)
            }
            if let path = settings.certificateFile, let expiry = tls.certificate?.notValidAfter, expiry < time(nil) {
                let date = WallTime(seconds: Int64(expiry)).iso8601(fractionDigits: 0, separator: " ", zone: " UTC")
                throw SettingProblem(key: "cert", message: "\(path) has expired (\(date)); renew the certificate")
            }
        }
    }
#endif
