import ConfigurationTree

/// The configuration in the environment variables, as a tree to merge over the file's.
struct EnvironmentConfiguration {
    /// A mapping; empty if no variable is set.
    var node: ConfigurationNode
    /// The names of all `PATRONI_*` and `MATRIARCH_*` variables, used or not.
    var consumed: Set<String>
    var complaints: [ConfigurationComplaint]

    static let prefixes = ["PATRONI_", "MATRIARCH_"]
    /// The variable that contains a whole configuration, without prefix.
    static let whole = "CONFIGURATION"
    /// What commands read for themselves, and what they inherit if one of the agent's scripts runs them.
    private static let ofCommands: Set<String> = [
        "MATRIARCH_CONFIG_FILE", "MATRIARCH_URL", "MATRIARCH_CALLBACK", "MATRIARCH_DATA_DIR", "MATRIARCH_EVENT_ID",
        "MATRIARCH_FENCE", "MATRIARCH_PUSH_AHEAD", "MATRIARCH_ROLE", "MATRIARCH_SCHEDULED",
    ]

    /// Reads `PATRONI_*` and `MATRIARCH_*`; if both are set, `MATRIARCH_*` wins. An empty value counts as unset.
    static func read(_ environment: [String: String], stores: [String]) -> EnvironmentConfiguration {
        var result = EnvironmentConfiguration(
            node: ConfigurationNode(.map([]), at: SourceMark(source: "environment")), consumed: [], complaints: [])
        for prefix in prefixes {
            for name in environment.keys.filter({ $0.hasPrefix(prefix) }).sorted() where !ofCommands.contains(name) {
                let short = String(name.dropFirst(prefix.count))
                if short == whole {
                    result.consumed.insert(name)
                    continue
                }
                let source = EnvironmentVariables.sources[short]
                let own = prefix == "MATRIARCH_" ? source : nil
                guard let variable = own ?? EnvironmentVariables.variable(named: short, stores: stores) else {
                    var message = "unknown variable, ignored"
                    if source != nil {
                        message += "; did you mean 'MATRIARCH_\(short)'?"
                    } else if let nearest = NearestName.of(short, among: EnvironmentVariables.table.keys.sorted()) {
                        message += "; did you mean '\(prefix)\(nearest)'?"
                    }
                    result.complaints.append(ConfigurationComplaint(.warning, at: mark(name), path: "", message))
                    continue
                }
                result.consumed.insert(name)
                guard let text = environment[name], !text.isEmpty else { continue }
                if text.unicodeScalars.contains("\u{FFFD}") {
                    result.complaints.append(
                        ConfigurationComplaint(
                            .warning, at: mark(name), path: variable.path.joined(separator: "."),
                            "is not UTF-8, so some of its characters are lost"))
                }
                // If a current name is also set, it wins over the old spelling.
                let proper = variable.path.joined(separator: "_").uppercased()
                if EnvironmentVariables.isLegacy(short), environment[prefix + proper]?.isEmpty == false { continue }
                if case .source(let key, let secret) = variable.form,
                    let rival = rival(of: key, prefix + secret, in: environment)
                {
                    result.complaints.append(
                        ConfigurationComplaint(
                            .warning, at: mark(name), path: "", "ignored, because \(rival) is also set"))
                    continue
                }
                guard let value = result.value(of: text, as: variable, at: mark(name)) else { continue }
                result.node = result.node.merging(nested(value, under: variable.path[...], at: mark(name)))
            }
        }
        return result
    }

    /// The variable that takes precedence over a source: the secret itself, then the sources in the order of their keys.
    private static func rival(of key: String, _ secret: String, in environment: [String: String]) -> String? {
        let earlier = SecretSource.keys.prefix { $0 != key }.map { "\(secret)_\($0.uppercased())" }
        return ([secret] + earlier).first { environment[$0]?.isEmpty == false }
    }

    /// The text of `PATRONI_CONFIGURATION` or, preferred, `MATRIARCH_CONFIGURATION`.
    static func wholeText(in environment: [String: String]) -> (name: String, text: String)? {
        for prefix in prefixes.reversed() {
            if let text = environment[prefix + whole], !text.isEmpty { return (prefix + whole, text) }
        }
        return nil
    }

    static func mark(_ name: String) -> SourceMark {
        SourceMark(source: "environment variable \(name)")
    }

    private mutating func value(
        of text: String, as variable: EnvironmentVariables.Variable, at mark: SourceMark
    ) -> ConfigurationNode? {
        let path = variable.path.joined(separator: ".")
        switch variable.form {
        case .text:
            return ConfigurationNode(.scalar(text: text, isPlain: true), at: mark)
        case .source(let key, _):
            return Self.nested(ConfigurationNode(.scalar(text: text, isPlain: false), at: mark), under: [key], at: mark)
        case .list:
            // Accepts `- a` and `["a"]`. A text that is not a YAML list is split at commas.
            if text.hasPrefix("-"), let node = try? YAMLParser.parse(text: text, source: mark.source),
                case .list = node.content
            {
                return node.moved(to: mark)
            }
            guard let elements = ListText.elements(text) else {
                complaints.append(ConfigurationComplaint(at: mark, path: path, "this list has an unclosed quote"))
                return nil
            }
            return ConfigurationNode(
                .list(elements.map { ConfigurationNode(.scalar(text: $0, isPlain: true), at: mark) }), at: mark)
        case .map:
            for candidate in [text, "{\(text)}"] {
                if let node = try? YAMLParser.parse(text: candidate, source: mark.source), node.isMap,
                    !node.pairs.contains(where: { $0.value.isNull })
                {
                    return node.moved(to: mark)
                }
            }
            // Do not quote the text: it may contain credentials.
            complaints.append(
                ConfigurationComplaint(at: mark, path: path, "is not a mapping; write {name: value, other: value}"))
            return nil
        case .yaml:
            if ["[", "{", "-"].contains(where: text.hasPrefix),
                let node = try? YAMLParser.parse(text: text, source: mark.source)
            {
                return node.moved(to: mark)
            }
            return ConfigurationNode(.scalar(text: text, isPlain: true), at: mark)
        }
    }

    private static func nested(
        _ value: ConfigurationNode, under path: ArraySlice<String>, at mark: SourceMark
    ) -> ConfigurationNode {
        guard let key = path.first else { return value }
        let inner = nested(value, under: path.dropFirst(), at: mark)
        return ConfigurationNode(.map([.init(key: key, keyMark: mark, value: inner)]), at: mark)
    }
}

extension ConfigurationNode {
    /// The same value with one position for all its parts.
    func moved(to mark: SourceMark) -> ConfigurationNode {
        switch content {
        case .null, .scalar:
            ConfigurationNode(content, at: mark)
        case .list(let elements):
            ConfigurationNode(.list(elements.map { $0.moved(to: mark) }), at: mark)
        case .map(let pairs):
            ConfigurationNode(
                .map(pairs.map { Pair(key: $0.key, keyMark: mark, value: $0.value.moved(to: mark)) }), at: mark)
        }
    }
}
