#if ZooKeeper
    import NIOCore
    import Glibc

    extension Forwarder {
        /// An error message that says what to check.
        static func explain(_ error: any Error) -> String {
            if let error = error as? IOError { return String(cString: strerror(error.errnoCode)) }
            let text = String(describing: error)
            let advice: [(sign: String, meaning: String)] = [
                (
                    "CERTIFICATE_VERIFY_FAILED",
                    "the server's certificate is not trusted: it has expired, or is not signed by zookeeper.cacert"
                ),
                (
                    "failedToValidateHostname",
                    "the server's certificate is for another host; use the names in the certificates, or set "
                        + "zookeeper.verify_hostname: false"
                ),
                (
                    "unableToValidateCertificate",
                    "the server's certificate is for another host; use the names in the certificates, or set "
                        + "zookeeper.verify_hostname: false"
                ),
                (
                    "EOF during handshake",
                    "the server closed the connection during the handshake; set the port in hosts to its secureClientPort"
                ),
                (
                    "WRONG_VERSION_NUMBER",
                    "the server does not use TLS on this port; set the port in hosts to its secureClientPort"
                ),
                (
                    "ALERT_CERTIFICATE_EXPIRED",
                    "the server reports that our certificate has expired; renew zookeeper.cert"
                ),
                (
                    "ALERT_UNKNOWN_CA",
                    "the server does not trust the CA of our certificate; check zookeeper.cert"
                ),
                ("CERTIFICATE_REQUIRED", "the server requires a certificate; set zookeeper.cert and zookeeper.key"),
                (
                    "ALERT_BAD_CERTIFICATE",
                    "the server rejected our certificate, or requires one; check zookeeper.cert and zookeeper.key"
                ),
                (
                    "ALERT_CERTIFICATE_UNKNOWN",
                    "the server rejected our certificate; check zookeeper.cert and the servers' trust store"
                ),
                (
                    "ALERT_HANDSHAKE_FAILURE",
                    "the server rejected the TLS handshake: it may require a certificate, or other ciphers or versions"
                ),
            ]
            for (sign, meaning) in advice where text.contains(sign) { return meaning }
            return text
        }
    }
#endif
