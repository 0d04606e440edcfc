/// A parameter of a running PostgreSQL that does not have its default value.
public struct ServerParameter: Hashable, Sendable {
    public enum Source: String, Hashable, Sendable {
        /// The member's configuration file or the dynamic configuration.
        case agent
        case alterSystem = "alter_system"
        /// One of the site's own files, which the agent's `postgresql.conf` includes.
        case file
        /// The agent has suspended the configured value until this standby has caught up.
        case catchUp = "catch_up"
    }

    public var name: String
    /// Nil for text that may contain a secret.
    public var value: String?
    public var source: Source

    public init(name: String, value: String?, source: Source) {
        self.name = name
        self.value = value
        self.source = source
    }

    package static func all(in json: JSONValue?) -> [ServerParameter] {
        (json?.object?.members ?? []).prefix(1000).compactMap { name, entry in
            entry["source"]?.string.flatMap(Source.init).map {
                ServerParameter(name: name.printable, value: entry["value"]?.string?.printable, source: $0)
            }
        }
    }

    package static func json(of parameters: [ServerParameter]) -> JSONValue {
        let entries = parameters.map { parameter -> (String, JSONValue) in
            let value = parameter.value.map(JSONValue.string) ?? .null
            return (parameter.name, ["value": value, "source": .string(parameter.source.rawValue)])
        }
        return .object(JSONObject(entries))
    }
}
