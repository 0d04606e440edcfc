/// A leader whose guard is suspended by a pause. Its PostgreSQL may accept writes after its lease has expired.
///
/// The record has the addresses, because the member's own key expires together with the lease.
public struct UnfencedLeader: Hashable, Sendable {
    public var name: String
    public var connURL: String?
    public var apiURL: String?

    public init(name: String, connURL: String?, apiURL: String?) {
        self.name = name
        self.connURL = connURL
        self.apiURL = apiURL
    }

    var json: JSONValue {
        var object: JSONObject = ["name": .string(name)]
        object["conn_url"] = connURL.map(JSONValue.string)
        object["api_url"] = apiURL.map(JSONValue.string)
        return .object(object)
    }

    init?(json: JSONValue) {
        guard let name = json["name"]?.string, !name.isEmpty else { return nil }
        let apiURL = json["api_url"]?.string.flatMap { ServiceURL($0)?.isHTTP == true ? $0 : nil }
        self.init(name: name, connURL: json["conn_url"]?.string, apiURL: apiURL)
    }
}
