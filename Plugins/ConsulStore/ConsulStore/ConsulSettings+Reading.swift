import ClusterModel
import ConfigurationTree
import Glibc

extension ConsulSettings {
    /// Reads the section; the settings are nil if there is an error.
    static func read(
        _ section: ConfigurationNode, path: String
    ) -> (settings: ConsulSettings?, complaints: [ConfigurationComplaint]) {
        // As in Patroni, these are not set if they are empty.
        let section = section.removingEmpty(
            "url", "host", "port", "scheme", "verify", "cacert", "cert", "key", "dc", "consistency",
            "register_service", "service_check_interval", "service_check_tls_server_name")
        let reader = ConfigurationReader(section, path: path)
        var settings = ConsulSettings(endpoints: [])
        settings.readEndpoints(reader)
        settings.readEncryption(reader)
        settings.readToken(reader)
        settings.datacenter = reader.string("dc")
        settings.consistency =
            reader.choice("consistency", ["default": .usual, "consistent": .consistent, "stale": .stale]) ?? .usual
        settings.checks = reader.stringList("checks")?.filter { !$0.isEmpty } ?? []
        settings.readService(reader)
        let complaints = reader.finish()
        return (complaints.contains { $0.severity == .error } ? nil : settings, complaints)
    }

    // MARK: Where

    private mutating func readEndpoints(_ reader: ConfigurationReader) {
        let scheme = reader.choice("scheme", ["http": false, "https": true])
        let port = reader.int("port", in: 0...65535)
        let given = ["url", "hosts", "host"].filter(reader.has)
        reader.allow("url", "host", "hosts")
        for other in given.dropFirst() {
            reader.warn(other, "has no effect because \(given[0]) is set; remove one of the two")
        }
        if let url = reader.string("url") {
            guard let (endpoint, hasPath) = Self.endpoint(url: url) else {
                reader.complain("url", "is not a URL of Consul's API; write http://host:port or https://host:port")
                return
            }
            // As in Patroni.
            if hasPath { reader.warn("url", "the path has no effect; only the scheme, host and port are used") }
            if let scheme, scheme != endpoint.isEncrypted {
                reader.warn("scheme", "contradicts the url, which is used; remove one of the two")
            }
            endpoints = [endpoint]
            return
        }
        let isEncrypted = scheme ?? false
        let key = given.first ?? "host"
        let texts = key == "hosts" ? reader.stringList(key) ?? [] : [reader.string("host") ?? "127.0.0.1"]
        for text in texts {
            guard var endpoint = Self.endpoint(text, isEncrypted: isEncrypted) else {
                reader.complain(
                    key,
                    "'\(text)' is not a host; write host, host:port, an IPv4 address or [IPv6]:port (port 1 to 65535)"
                )
                continue
            }
            // As with Patroni, a separate port wins, and 0 stands for the default.
            let standard = ConsulEndpoint.defaultPort
            if port == 0, endpoint.port != standard {
                reader.warn(
                    "port", "0 means \(standard), which replaces the port in '\(text)'; remove one of the two")
            }
            if let port { endpoint.port = port == 0 ? standard : port }
            if !endpoints.contains(endpoint) { endpoints.append(endpoint) }
        }
        if texts.isEmpty { reader.complain(key, "contains no host; specify one, such as 127.0.0.1:8500") }
    }

    /// Parses `http://host:port`, and reports whether more than slashes follow; nil for anything else.
    static func endpoint(url: String) -> (endpoint: ConsulEndpoint, hasPath: Bool)? {
        let isEncrypted: Bool
        let rest: Substring
        if url.lowercased().hasPrefix("http://") {
            isEncrypted = false
            rest = url.dropFirst(7)
        } else if url.lowercased().hasPrefix("https://") {
            isEncrypted = true
            rest = url.dropFirst(8)
        } else {
            return nil
        }
        let authority = rest.prefix { !"/?#".contains($0) }
        let hasPath = rest[authority.endIndex...].contains { $0 != "/" }
        return endpoint(String(authority), isEncrypted: isEncrypted).map { ($0, hasPath) }
    }

    /// Parses `host`, `host:port`, `::1`, `[::1]`, `[::1]:8500`; nil for anything else.
    static func endpoint(_ text: String, isEncrypted: Bool) -> ConsulEndpoint? {
        guard let address = HostAddress(text) else { return nil }
        if address.host.contains(":") {
            var binary = in6_addr()
            guard inet_pton(AF_INET6, address.host, &binary) == 1 else { return nil }
        }
        return ConsulEndpoint(
            isEncrypted: isEncrypted, host: address.host, port: address.port ?? ConsulEndpoint.defaultPort)
    }

    // MARK: Security

    private mutating func readEncryption(_ reader: ConfigurationReader) {
        encryption.verifies = reader.bool("verify") ?? true
        encryption.authorityPath = reader.string("cacert")
        encryption.certificatePath = reader.string("cert")
        encryption.keyPath = reader.string("key")
        if encryption.keyPath != nil, encryption.certificatePath == nil {
            reader.warn("key", "has no effect without cert, the certificate that belongs to the key")
            encryption.keyPath = nil
        }
        let isEncrypted = endpoints.contains(where: \.isEncrypted)
        for key in ["cacert", "cert", "key"] where reader.has(key) && !isEncrypted {
            reader.warn(key, "has no effect without TLS: set scheme to https, or a url that begins with https://")
        }
        if isEncrypted, !encryption.verifies {
            reader.warn("verify", "is off: anyone who can intercept the connection can impersonate Consul")
        }
    }

    private mutating func readToken(_ reader: ConfigurationReader) {
        guard let secret = reader.secret("token"), !secret.value.isEmpty else { return }
        // It is used as the value of a header.
        guard secret.value.utf8.allSatisfy({ (33...126).contains($0) }) else {
            reader.complain("token", "contains spaces or other characters that are invalid in a token")
            return
        }
        token = secret
    }

    // MARK: Service

    private mutating func readService(_ reader: ConfigurationReader) {
        let isWanted = reader.bool("register_service", default: false)
        var service = ConsulServiceSettings()
        service.tags = reader.stringList("service_tags")?.filter { !$0.isEmpty } ?? []
        if let text = reader.string("service_check_interval") {
            if let interval = Self.interval(text) {
                service.checkInterval = interval
            } else {
                reader.complain(
                    "service_check_interval",
                    "'\(text)' is not a duration that Consul accepts; write one such as 5s")
            }
        }
        service.checkServerName = reader.string("service_check_tls_server_name")
        if isWanted { self.service = service }
    }

    /// A duration in Consul's format (`5s`, `1m30s`, `500ms`); a number without unit counts as seconds.
    static func interval(_ text: String) -> String? {
        if let seconds = UInt32(text) { return seconds > 0 ? "\(seconds)s" : nil }
        var rest = text.utf8[...]
        var isPositive = false
        while !rest.isEmpty {
            let number = rest.prefix { (48...57).contains($0) || $0 == UInt8(ascii: ".") }
            guard number.count <= 12, let value = Double(String(decoding: number, as: UTF8.self)) else {
                return nil
            }
            isPositive = isPositive || value > 0
            rest = rest.dropFirst(number.count)
            let unit = rest.prefix { !(48...57).contains($0) && $0 != UInt8(ascii: ".") }
            guard ["ns", "us", "ms", "s", "m", "h"].contains(String(decoding: unit, as: UTF8.self)) else {
                return nil
            }
            rest = rest.dropFirst(unit.count)
        }
        return isPositive ? text : nil
    }
}
