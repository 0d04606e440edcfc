#if ZooKeeper
    import ConfigurationTree

    /// The TLS settings: `use_ssl` and related keys.
    struct EncryptionSettings: Hashable, Sendable {
        /// The CAs that sign the servers' certificates (PEM); nil means the system's CAs.
        var authorityFile: String?
        /// Our own certificate chain (PEM); nil if there is none.
        var certificateFile: String?
        /// Its key (PEM); nil if the certificate's file contains it.
        var keyFile: String?
        var keyPassword: Secret?
        /// Whether the servers' certificates are verified at all.
        var verifies = true
        /// Whether a certificate must have the name or address in `hosts`.
        var verifiesNames = true

        /// Reads the section's TLS keys; nil without `use_ssl`.
        static func read(_ reader: ConfigurationReader) -> EncryptionSettings? {
            guard reader.bool("use_ssl", default: false) else {
                for key in ["cacert", "cert", "key", "key_password", "verify", "verify_hostname"] where reader.has(key)
                {
                    reader.warn(key, "has no effect without use_ssl: true")
                }
                reader.allow("cacert", "cert", "key", "key_password", "verify", "verify_hostname")
                return nil
            }
            var settings = EncryptionSettings()
            settings.authorityFile = reader.string("cacert")
            settings.certificateFile = reader.string("cert")
            settings.keyFile = reader.string("key")
            settings.keyPassword = reader.secret("key_password")
            if settings.certificateFile == nil {
                for key in ["key", "key_password"] where reader.has(key) {
                    reader.warn(key, "has no effect without a certificate: set cert, or remove this key")
                }
                settings.keyFile = nil
                settings.keyPassword = nil
            }
            settings.verifies = reader.bool("verify", default: true)
            let names = reader.bool("verify_hostname")
            if !settings.verifies {
                reader.warn(
                    "verify", "is off: anyone who can intercept the connection can read and change everything")
                if names == true { reader.complain("verify_hostname", "cannot be checked while verify is off") }
            }
            // A private CA is sufficient to identify the servers, as with Patroni. Public CAs sign certificates for
            // everyone, so the name must be checked.
            settings.verifiesNames = settings.verifies && (names ?? (settings.authorityFile == nil))
            return settings
        }
    }
#endif
