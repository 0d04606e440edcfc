package import ClusterModel
package import ConfigurationTree

extension ConfigurationNode {
    /// A JSON value as a node. All its parts get the same position, because JSON from the store has no lines.
    package init(_ value: JSONValue, at mark: SourceMark) {
        switch value {
        case .null: self.init(ConfigurationNode.Content.null, at: mark)
        case .bool(let value): self.init(.scalar(text: value ? "true" : "false", isPlain: true), at: mark)
        case .integer(let value): self.init(.scalar(text: String(value), isPlain: true), at: mark)
        case .number(let value): self.init(.scalar(text: "\(value)", isPlain: true), at: mark)
        case .string(let text): self.init(.scalar(text: text, isPlain: false), at: mark)
        case .array(let values): self.init(.list(values.map { ConfigurationNode($0, at: mark) }), at: mark)
        case .object(let object):
            self.init(
                .map(
                    object.members.map {
                        Pair(key: $0.key, keyMark: mark, value: ConfigurationNode($0.value, at: mark))
                    }
                ), at: mark)
        }
    }

    /// The node as JSON, in the same order. Plain scalars get their YAML type; quoted ones are strings.
    ///
    /// A secret from a file or a command appears as its source, so that saving a section does not save the secret.
    package var json: JSONValue { json(withSecrets: false) }

    /// The same with the values of such secrets.
    package var jsonWithSecrets: JSONValue { json(withSecrets: true) }

    private func json(withSecrets: Bool) -> JSONValue {
        if !withSecrets, let (key, text) = secretSource?.written {
            return .object(JSONObject([(key: key, value: .string(text))]))
        }
        switch content {
        case .null: return .null
        case .list(let elements): return .array(elements.map { $0.json(withSecrets: withSecrets) })
        case .map(let pairs):
            return .object(JSONObject(pairs.map { (key: $0.key, value: $0.value.json(withSecrets: withSecrets)) }))
        case .scalar(let text, _):
            switch resolved {
            case .bool(let value): return .bool(value)
            case .integer(let value): return .integer(value)
            case .number(let value): return .number(value)
            case .null: return .null
            case .string, nil: return .string(text)
            }
        }
    }
}
