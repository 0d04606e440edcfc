/// Where a secret is kept that is not written in the configuration: `password: {file: /etc/matriarch/password}`.
package enum SecretSource: Hashable, Sendable {
    /// An absolute path.
    case file(String)
    /// A command line for the shell. It may itself contain a secret, so no message quotes it.
    case command(String)
    /// The name of one of systemd's credentials, and the packaged unit that runs the file which names it.
    case credential(String, unit: String)

    /// The keys that specify a source.
    package static let keys = ["file", "command", "credential"]

    /// Nil unless the node is a mapping with exactly one of the keys, and a text as its value.
    package init?(_ node: ConfigurationNode) {
        guard node.pairs.count == 1, let pair = node.pairs.first, let text = pair.value.text else { return nil }
        switch pair.key {
        case "file": self = .file(text)
        case "command": self = .command(text)
        case "credential": self = .credential(text, unit: PackagedUnit.name(running: node.mark.source))
        default: return nil
        }
    }

    /// The source as it is written in the configuration.
    package var written: (key: String, text: String) {
        switch self {
        case .file(let path): ("file", path)
        case .command(let line): ("command", line)
        case .credential(let name, _): ("credential", name)
        }
    }
}

extension SecretSource: CustomStringConvertible {
    package var description: String {
        switch self {
        case .file(let path): "the file \(path)"
        case .command: "the command"
        case .credential(let name, _): "the credential \(name)"
        }
    }
}

/// What is known of a source after an attempt to read it.
package struct SecretReading: Hashable, Sendable {
    /// The last value that could be read; never empty.
    package var value: Secret?
    /// Why the last attempt failed, and the remedy. It contains nothing of what the source has returned.
    package var failure: String?

    package init(value: Secret? = nil, failure: String? = nil) {
        self.value = value
        self.failure = failure
    }
}
