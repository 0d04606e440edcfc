import ClusterModel
package import ConfigurationTree

/// A setting whose secret comes from a file, a command or a credential.
///
/// In a loaded tree, such a setting is a text like any other, so decoders and plugins need not know about sources. The
/// text is empty until the source has been read, and the node's `secretSource` specifies where to read it again.
///
/// These nodes are created only from this host's own files and environment. A source in the dynamic configuration or in an
/// API request is never read.
package struct SourcedSecret: Hashable, Sendable {
    package var path: [String]
    package var source: SecretSource
    package var mark: SourceMark
    /// Nil if the source has not been read.
    package var value: Secret?

    /// The settings that accept a source, with `*` for any name.
    static let keys = SettingsTable.rows.filter { $0.kind == .secret }.map(\.key) + keysOfStores
    /// The table has only one row for the section of a store.
    private static let keysOfStores = [
        "etcd3.password", "consul.token", "zookeeper.key_password", "zookeeper.sasl.password", "zookeeper.auth_data.*",
    ]

    /// Whether the setting with this path accepts a source.
    static func isAccepted(at path: [String]) -> Bool {
        keys.contains { key in key.split(separator: ".").elementsEqual(path) { $0 == "*" || $0 == $1 } }
    }

    /// The failure of a reading, if any. It is only a warning if there is an earlier value.
    package func complaint(about reading: SecretReading?) -> ConfigurationComplaint? {
        guard let reading, let failure = reading.failure else { return nil }
        let name = path.joined(separator: ".")
        if reading.value == nil { return ConfigurationComplaint(at: mark, path: name, failure) }
        return ConfigurationComplaint(.warning, at: mark, path: name, "\(failure). The previous value remains in use")
    }
}

/// Reads the sources of those secrets that the caller needs. The others are missing from the result, and stay empty.
package typealias SecretLookup = ([SourcedSecret]) -> [SourcedSecret: SecretReading]

extension ConfigurationNode {
    /// The secrets with a source in a loaded tree.
    package var sourcedSecrets: [SourcedSecret] {
        secretPairs.compactMap { path, pair in
            let value = pair.value.text.flatMap { $0.isEmpty ? nil : Secret($0) }
            return pair.value.secretSource.map {
                SourcedSecret(path: path, source: $0, mark: pair.value.mark, value: value)
            }
        }
    }

    /// The tree with the values that have been read.
    package func filling(in readings: [SourcedSecret: SecretReading]) -> ConfigurationNode {
        readings.reduce(self) { tree, entry in
            let (secret, reading) = entry
            guard let value = reading.value, tree.node(at: secret.path[...])?.secretSource == secret.source else {
                return tree
            }
            return tree.replacing(secret.path[...], with: Self(value.value, from: secret.source, at: secret.mark))
        }
    }

    /// The tree with a text in place of each source. Call it only for this host's own configuration.
    package func readingSecrets(_ lookup: SecretLookup) -> (ConfigurationNode, [ConfigurationComplaint]) {
        var complaints: [ConfigurationComplaint] = []
        let tree = recognizingSources(complaints: &complaints)
        let secrets = tree.sourcedSecrets
        let readings = lookup(secrets)
        return (tree.filling(in: readings), complaints + secrets.compactMap { $0.complaint(about: readings[$0]) })
    }

    /// The tree with an unread secret in place of each source. Reports the mappings that are not valid sources.
    private func recognizingSources(complaints: inout [ConfigurationComplaint]) -> ConfigurationNode {
        var tree = self
        for (path, pair) in secretPairs where !pair.value.pairs.isEmpty {
            var unread = ConfigurationNode(.scalar(text: "", isPlain: false), at: pair.value.mark)
            if let mistake = Self.mistake(inSource: pair.value) {
                complaints.append(
                    ConfigurationComplaint(at: pair.value.mark, path: path.joined(separator: "."), mistake))
            } else {
                unread.secretSource = SecretSource(pair.value)
            }
            tree = tree.replacing(path[...], with: unread)
        }
        return tree
    }

    /// The message quotes nothing, because the mapping may be a password in braces that lacks its quotes.
    private static func mistake(inSource node: ConfigurationNode) -> String? {
        guard let source = SecretSource(node), !source.written.text.utf8.contains(0) else {
            return "expected the secret in quotes, or one of {file: PATH}, {command: 'COMMAND'} and {credential: NAME}"
        }
        return switch source {
        case .file(let path) where !path.hasPrefix("/"): "the file must be specified with an absolute path"
        case .command(let line) where line.allSatisfy(\.isWhitespace): "the command is empty"
        case .credential(let name, _) where name.isEmpty || name.contains("/"):
            "a credential is specified by its name in LoadCredential; for a path, write {file: PATH}"
        default: nil
        }
    }

    private var secretPairs: [(path: [String], pair: Pair)] { SourcedSecret.keys.flatMap(pairs(matching:)) }

    private init(_ text: String, from source: SecretSource, at mark: SourceMark) {
        self.init(.scalar(text: text, isPlain: false), at: mark)
        secretSource = source
    }
}

extension [SourcedSecret] {
    /// Each secret with the reading of its source.
    package func paired(with readings: [SecretSource: SecretReading]) -> [SourcedSecret: SecretReading] {
        reduce(into: [:]) { $0[$1] = readings[$1.source] }
    }
}

extension Settings {
    /// What the examples and generated files have in place of a value: ours, and Patroni's.
    package static let placeholders = ["change-me", "#FIXME"]

    /// One complaint for each password that is still a placeholder, and so is known to everybody.
    package func placeholderComplaints(_ severity: ConfigurationComplaint.Severity) -> [ConfigurationComplaint] {
        SourcedSecret.keys.flatMap(tree.pairs(matching:)).compactMap { path, pair in
            let texts = ([pair.value] + pair.value.elements).compactMap(\.text)
            guard let found = Self.placeholders.first(where: { blank in texts.contains { $0.contains(blank) } }) else {
                return nil
            }
            return ConfigurationComplaint(
                severity, at: pair.value.mark, path: path.joined(separator: "."),
                "is still the placeholder \(found), which everybody knows; replace it with a real password")
        }
    }
}
