import ClusterModel

/// A member's service in Consul's catalogue, in the same form as Patroni's. Pure.
enum ServiceRecord {
    /// What to do, given a member's state.
    enum Wish: Hashable, Sendable {
        case register(JSONValue)
        case deregister
        /// Leave the registration unchanged.
        case nothing
    }

    /// The service's name, derived from the scope as Patroni does.
    static func name(scope: String) -> String {
        var name = ""
        for scalar in scope.lowercased().unicodeScalars {
            switch scalar {
            case "a"..."z", "0"..."9", "-": name.unicodeScalars.append(scalar)
            case " ", ".", "_": name += "-"
            default:
                let code = String(scalar.value)
                name += "u" + String(repeating: "0", count: max(0, 4 - code.count)) + code
            }
        }
        return String(name.prefix(230))
    }

    static func identifier(scope: String, member: String) -> String { "\(scope)/\(member)" }

    /// The action for a member's key. `lifetime` is that of Consul's session.
    static func wish(
        member: JSONValue, scope: String, name memberName: String, settings: ConsulServiceSettings,
        lifetime: Duration
    ) -> Wish {
        let state = member["state"]?.string
        if state == "stopped" { return .deregister }
        guard state == "running", let role = member["role"]?.string,
            ["primary", "replica", "standby_leader"].contains(role),
            let server = member["conn_url"]?.string.flatMap({ ServiceURL($0)?.address }),
            let api = member["api_url"]?.string.flatMap({ ServiceURL($0) })
        else { return .nothing }
        let word = role.replacing("_", with: "-")
        var check: JSONObject = [
            "HTTP": .string("\(api.scheme)://\(api.address)/\(word)"),
            "Interval": .string(settings.checkInterval),
            "DeregisterCriticalServiceAfter": .string(GoDuration.text(lifetime * 10)),
        ]
        if let server = settings.checkServerName { check["TLSServerName"] = .string(server) }
        var tags = settings.tags + [word]
        // The old name of the tag, for clients that still use it.
        if role == "primary" { tags.append("master") }
        var record: JSONObject = [
            "ID": .string(identifier(scope: scope, member: memberName)), "Name": .string(name(scope: scope)),
            "Address": .string(server.host), "Tags": .array(tags.map(JSONValue.string)),
            "Check": .object(check),
        ]
        if let port = server.port { record["Port"] = .integer(Int64(port)) }
        return .register(.object(record))
    }
}
