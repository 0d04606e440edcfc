#if ZooKeeper
    import ConfigurationTree

    /// Why TLS or SASL cannot be set up: the key of the section, and the error.
    struct SettingProblem: Error, Hashable, Sendable {
        var key: String
        var message: String

        /// Adds the position in the configuration.
        func complaint(
            _ section: ConfigurationNode, path: String, _ severity: ConfigurationComplaint.Severity = .error
        ) -> ConfigurationComplaint {
            ConfigurationComplaint(severity, key: key, in: section, path: path, message)
        }
    }
#endif
