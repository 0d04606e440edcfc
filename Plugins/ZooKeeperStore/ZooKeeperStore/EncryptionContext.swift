#if ZooKeeper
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
                throw SettingProblem(
                    key: "cert", message: "\(path) has expired (\(Self.date(expiry))); renew the certificate")
            }
        }

        /// A date and time for display.
        static func date(_ seconds: Int) -> String {
            var time = time_t(seconds)
            var parts = tm()
            guard gmtime_r(&time, &parts) != nil else { return "\(seconds)" }
            var text = [CChar](repeating: 0, count: 64)
            let count = strftime(&text, text.count, "%Y-%m-%d %H:%M:%S UTC", &parts)
            return String(decoding: text.prefix(count).map { UInt8(bitPattern: $0) }, as: UTF8.self)
        }
    }
#endif
