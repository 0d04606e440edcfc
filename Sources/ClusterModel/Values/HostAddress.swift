/// A host and an optional port: `pg1`, `pg1:5432`, `::1`, `[::1]:5432`.
///
/// Always parse such texts with this type: network libraries crash on an empty host, an open bracket or a port above
/// 65535.
public struct HostAddress: Hashable, Sendable, CustomStringConvertible {
    /// A name or a numeric address; an IPv6 address without brackets.
    public var host: String
    /// From 1 to 65535; nil if the text has no port.
    public var port: Int?

    /// Returns nil if the text is not a valid address.
    public init?(_ text: some StringProtocol) {
        // From here on the text is ASCII, so characters and bytes are the same.
        guard text.utf8.allSatisfy({ $0 > 32 && $0 < 127 && !Self.reserved.contains($0) }) else { return nil }
        var host = text[...]
        var digits = text[text.endIndex...]
        var hasPort = false
        if host.first == "[" {
            guard let end = host.firstIndex(of: "]") else { return nil }
            let rest = host[host.index(after: end)...]
            host = host[..<end].dropFirst()
            guard host.contains(":"), rest.isEmpty || rest.first == ":" else { return nil }
            if !rest.isEmpty {
                digits = rest.dropFirst()
                hasPort = true
            }
        } else if let colon = host.firstIndex(of: ":") {
            let rest = host[host.index(after: colon)...]
            // Two colons without brackets: an IPv6 address without a port.
            if !rest.contains(":") {
                host = host[..<colon]
                digits = rest
                hasPort = true
            }
        }
        guard (1...Self.longestHost).contains(host.utf8.count), !host.contains(where: { "[]".contains($0) }),
            !host.contains("%") || host.contains(":")
        else { return nil }
        self.host = String(host)
        if hasPort {
            guard let port = Self.port(digits) else { return nil }
            self.port = port
        }
    }

    /// Parses a port; nil if it is not a number from 1 to 65535.
    public static func port(_ digits: some StringProtocol) -> Int? {
        Decimal.number(digits).flatMap { (1...65_535).contains($0) ? $0 : nil }
    }

    /// The host, with brackets if it is an IPv6 address, as URLs need it.
    public var description: String {
        (host.contains(":") ? "[\(host)]" : host) + (port.map { ":\($0)" } ?? "")
    }

    private static let longestHost = 255
    /// Characters with a special meaning in URLs and connection strings.
    private static let reserved = Array("\"#,/<>?@\\^`{|}".utf8)
}

/// A URL that a member published: `postgres://10.0.0.1:5432/postgres`, `http://pg1:8008/patroni`.
public struct ServiceURL: Hashable, Sendable {
    public var scheme: String
    /// The address, without credentials. If there are several hosts, the first one.
    public var address: HostAddress
    /// The rest of the URL: path and query.
    public var path: String

    /// Returns nil if the text is not a URL with a valid address.
    public init?(_ text: String) {
        guard let mark = text.firstRange(of: "://") else { return nil }
        let scheme = text[..<mark.lowerBound]
        guard !scheme.isEmpty, scheme.utf8.allSatisfy({ (97...122).contains($0 | 0x20) }) else { return nil }
        let authority = text[mark.upperBound...].prefix { !"/?#".contains($0) }
        let path = text[authority.endIndex...]
        guard path.utf8.allSatisfy({ $0 > 32 && $0 < 127 }) else { return nil }
        let hosts = authority.split(separator: "@", omittingEmptySubsequences: false).last ?? ""
        guard let address = HostAddress(hosts.prefix { $0 != "," }) else { return nil }
        self.scheme = String(scheme)
        self.address = address
        self.path = String(path)
    }

    /// Whether this is the URL of a REST API.
    public var isHTTP: Bool { scheme == "http" || scheme == "https" }

    /// `http://host:port` from an address that a user typed or a member published (`http://host:port/patroni`).
    package static func apiBase(of url: String) -> String? {
        let words = url.split(whereSeparator: \.isWhitespace).map(String.init)
        guard words.count == 1, let url = ServiceURL(words[0].contains("://") ? words[0] : "http://" + words[0]),
            url.isHTTP
        else { return nil }
        return "\(url.scheme)://\(url.address)"
    }
}
