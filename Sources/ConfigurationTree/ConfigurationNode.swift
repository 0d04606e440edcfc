/// A position in a configuration source, for complaints.
public struct SourceMark: Hashable, Sendable, CustomStringConvertible {
    /// The file's name, or a description: `environment variable PATRONI_NAME`, `key /service/demo/config`.
    public var source: String
    /// Counted from 1; 0 if the source has no lines (an environment variable).
    public var line: Int
    /// Counted from 1; 0 if the source has no lines.
    public var column: Int

    public init(source: String, line: Int = 0, column: Int = 0) {
        self.source = source
        self.line = line
        self.column = column
    }

    public var description: String { line > 0 ? "\(source):\(line):\(column)" : source }
}

/// One parsed value of a configuration, with its position. Independent of the YAML library.
public struct ConfigurationNode: Hashable, Sendable {
    /// The kinds of nodes.
    public indirect enum Content: Hashable, Sendable {
        case null
        /// A scalar's text as written; `isPlain` is false if it was quoted, which makes it a string.
        case scalar(text: String, isPlain: Bool)
        case list([ConfigurationNode])
        case map([Pair])
    }

    /// One `key: value` of a mapping, in the order of the file.
    public struct Pair: Hashable, Sendable {
        public var key: String
        public var keyMark: SourceMark
        public var value: ConfigurationNode

        public init(key: String, keyMark: SourceMark, value: ConfigurationNode) {
            self.key = key
            self.keyMark = keyMark
            self.value = value
        }
    }

    public var content: Content
    public var mark: SourceMark
    /// Where the text comes from, if it is a secret that is not written in the configuration.
    package var secretSource: SecretSource?

    public init(_ content: Content, at mark: SourceMark) {
        self.content = content
        self.mark = mark
    }

    /// The value of a key in a mapping; nil if absent, or if this is not a mapping.
    public subscript(key: String) -> ConfigurationNode? {
        guard case .map(let pairs) = content else { return nil }
        return pairs.last { $0.key == key }?.value
    }

    /// The pairs of a mapping; empty for other nodes.
    public var pairs: [Pair] {
        if case .map(let pairs) = content { return pairs }
        return []
    }
}

/// One complaint about a configuration: position, key, what is wrong, and what is allowed.
public struct ConfigurationComplaint: Error, Hashable, Sendable, CustomStringConvertible {
    /// With an error the agent cannot start; with a warning it can.
    public enum Severity: String, Hashable, Sendable {
        case error, warning
    }

    public var severity: Severity
    public var mark: SourceMark
    /// The key's path: `zookeeper.hosts[1]`.
    public var path: String
    /// What is wrong and what is allowed, without position and path. Never contains a secret.
    public var message: String

    public init(_ severity: Severity = .error, at mark: SourceMark, path: String, _ message: String) {
        self.severity = severity
        self.mark = mark
        self.path = path
        self.message = message
    }

    /// A complaint about a key of the section at `path`, or about the whole section if the key is nil.
    public init(
        _ severity: Severity = .error, key: String?, in section: ConfigurationNode, path: String, _ message: String
    ) {
        let mark = key.flatMap { section[$0]?.mark } ?? section.mark
        self.init(severity, at: mark, path: key.map { "\(path).\($0)" } ?? path, message)
    }

    public var description: String {
        "\(mark): \(path.isEmpty ? "" : path + ": ")\(message)"
    }
}
