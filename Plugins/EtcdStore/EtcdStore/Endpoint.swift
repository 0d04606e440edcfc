import ClusterModel
import ConfigurationTree

/// The client address of a server or proxy.
struct Endpoint: Hashable, Sendable, CustomStringConvertible {
    var isSecure: Bool
    /// A name or an address, without brackets.
    var host: String
    var port: Int

    static let defaultPort = 2379

    /// `https://host:2379`, without a slash at the end.
    var url: String { "\(isSecure ? "https" : "http")://\(host.contains(":") ? "[\(host)]" : host):\(port)" }
    var description: String { url }

    init(isSecure: Bool, host: String, port: Int) {
        self.isSecure = isSecure
        self.host = host
        self.port = port
    }

    /// Parses `host`, `host:port`, `[::1]:2379`, `https://host:port/`; nil for anything else, also if there is a
    /// path or user name.
    init?(_ text: String, secureByDefault: Bool, defaultPort: Int = Self.defaultPort) {
        guard let location = EndpointText(text), location.user == nil, location.isWithoutPath else { return nil }
        self.init(location, secureByDefault: secureByDefault, defaultPort: defaultPort)
    }

    init?(_ location: EndpointText, secureByDefault: Bool, defaultPort: Int = Self.defaultPort) {
        switch location.scheme {
        case nil: isSecure = secureByDefault
        case "http": isSecure = false
        case "https": isSecure = true
        default: return nil
        }
        host = location.host
        port = location.port ?? defaultPort
    }
}

/// The parts of an address in the configuration.
struct EndpointText: Hashable, Sendable {
    var scheme: String?
    var user: String?
    var password: Secret?
    var host: String
    var port: Int?
    var isWithoutPath: Bool

    init?(_ text: String) {
        var rest = Substring(text)
        if let mark = rest.firstRange(of: "://") {
            scheme = rest[..<mark.lowerBound].lowercased()
            rest = rest[mark.upperBound...]
        }
        let authority = rest.prefix { $0 != "/" && $0 != "?" && $0 != "#" }
        isWithoutPath = rest.dropFirst(authority.count).allSatisfy { $0 == "/" }
        var place = authority
        if let at = authority.lastIndex(of: "@") {
            let parts = authority[..<at].split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            user = parts.first.flatMap { PercentEncoding.decode($0) }
            if parts.count == 2 {
                guard let plain = PercentEncoding.decode(parts[1]) else { return nil }
                password = Secret(plain)
            }
            if user == nil || user == "" { return nil }
            place = authority[authority.index(after: at)...]
        }
        guard let address = HostAddress(place) else { return nil }
        host = address.host
        port = address.port
    }
}
