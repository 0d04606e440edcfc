import ConfigurationTree
import NIOSSL

extension EtcdSettings {
    /// Reads the section; the settings are nil if there is an error.
    static func read(
        _ section: ConfigurationNode, path: String
    ) -> (settings: EtcdSettings?, complaints: [ConfigurationComplaint]) {
        // As in Patroni, these are not set if they are empty.
        let section = section.removingEmpty(
            "proxy", "url", "hosts", "host", "port", "srv", "srv_suffix", "protocol", "use_proxies", "username",
            "password", "cacert", "cert", "key")
        let reader = ConfigurationReader(section, path: path)
        var settings = EtcdSettings(endpoints: [])
        settings.readPlaces(reader)
        settings.readCredentials(reader)
        settings.readCertificates(reader)
        settings.connectTimeout = reader.duration(
            "connect_timeout", in: .milliseconds(50) ... .seconds(60), default: settings.connectTimeout)
        let complaints = reader.finish()
        return (complaints.contains { $0.severity == .error } ? nil : settings, complaints)
    }

    // MARK: Places

    /// Keys that name the servers, in Patroni's order: the first one that is set is used.
    private static let places = ["proxy", "url", "hosts", "host", "srv"]

    private mutating func readPlaces(_ reader: ConfigurationReader) {
        let isSecure = reader.choice("protocol", ["http": false, "https": true]) ?? false
        let domainKey = ["srv", "discovery_srv", "srv_domain"].first { reader.has($0) } ?? "srv"
        reader.allow("port", "srv_suffix", "discovery_srv", "srv_domain", "use_proxies")
        reader.allow(Self.places)
        let present = Self.places.filter { reader.has($0 == "srv" ? domainKey : $0) }
        guard let chosen = present.first else {
            reader.complainMissing(
                "hosts", "list the servers, such as [etcd1:2379, etcd2:2379, etcd3:2379]")
            return
        }
        for other in present.dropFirst() {
            reader.warn(
                other == "srv" ? domainKey : other,
                "has no effect because \(chosen) is set; use only one of \(Self.places.joined(separator: ", "))")
        }
        usesProxies = chosen == "proxy" || reader.bool("use_proxies", default: false)
        switch chosen {
        case "proxy", "url": readURL(chosen, reader, isSecure)
        case "hosts": readHosts(reader, isSecure)
        case "host": readHost(reader, isSecure)
        default: readDomain(domainKey, reader)
        }
        if reader.has("port"), chosen != "host" {
            reader.warn("port", "has no effect without host; write the port after each server")
        }
        if reader.has("srv_suffix"), chosen != "srv" {
            reader.warn("srv_suffix", "has no effect without srv")
        }
    }

    private mutating func readURL(_ key: String, _ reader: ConfigurationReader, _ isSecure: Bool) {
        guard let text = reader.string(key) else { return }
        guard let location = EndpointText(text), let endpoint = Endpoint(location, secureByDefault: isSecure)
        else {
            // Do not quote the text: it may contain a password.
            reader.complain(key, "is not a server's address; write http://host:port or https://host:port")
            return
        }
        // As in Patroni.
        if !location.isWithoutPath {
            reader.warn(key, "the path has no effect; only the scheme, host and port are used")
        }
        endpoints = [endpoint]
        username = location.user
        password = location.password
    }

    private mutating func readHosts(_ reader: ConfigurationReader, _ isSecure: Bool) {
        guard let texts = reader.stringList("hosts") else { return }
        if texts.allSatisfy(\.isEmpty) {
            reader.complain("hosts", "contains no server; list them, such as [etcd1:2379, etcd2:2379, etcd3:2379]")
        }
        let elements = reader.node("hosts")?.elements ?? []
        for (index, text) in texts.enumerated() where !text.isEmpty {
            guard let endpoint = Endpoint(text, secureByDefault: isSecure) else {
                let isListed = elements.indices.contains(index)
                reader.complain(
                    at: isListed ? elements[index].mark : reader.node("hosts")?.mark ?? reader.node.mark,
                    path: reader.path(of: "hosts") + (isListed ? "[\(index)]" : ""), Self.advice(text))
                continue
            }
            if !endpoints.contains(endpoint) { endpoints.append(endpoint) }
        }
        if endpoints.contains(where: \.isSecure), endpoints.contains(where: { !$0.isSecure }) {
            reader.complain(
                "hosts", "some servers use https and some http; use the same for all")
        }
    }

    private mutating func readHost(_ reader: ConfigurationReader, _ isSecure: Bool) {
        let port = reader.int("port", in: 1...65535, default: Endpoint.defaultPort)
        guard let text = reader.string("host") else { return }
        if let endpoint = Endpoint(text, secureByDefault: isSecure, defaultPort: port) {
            endpoints = [endpoint]
        } else {
            reader.complain("host", Self.advice(text))
        }
    }

    private static func advice(_ text: String) -> String {
        let shown = text.contains("@") ? "this" : "'\(text.prefix(80))'"
        return "\(shown) is not a server; write host, host:port, [IPv6]:port (port 1 to 65535), "
            + "optionally after http:// or https://"
    }

    private mutating func readDomain(_ key: String, _ reader: ConfigurationReader) {
        let suffix = reader.string("srv_suffix")
        guard let text = reader.string(key) else { return }
        guard DNSResolver.isValid(text) else {
            reader.complain(key, "'\(text.prefix(80))' is not a domain name")
            return
        }
        if let suffix, suffix.contains(".") || !DNSResolver.isValid("_etcd-server-ssl-" + suffix) {
            reader.complain("srv_suffix", "'\(suffix.prefix(80))' cannot be a part of a DNS name")
            return
        }
        domain = ServiceDomain(name: text, suffix: suffix)
    }

    // MARK: Security

    private mutating func readCredentials(_ reader: ConfigurationReader) {
        if let name = reader.string("username") {
            if let inURL = username, inURL != name {
                reader.complain("username", "differs from the user name in the url; use only one of them")
            }
            if username != name { password = nil }
            username = name
        }
        if let secret = reader.secret("password") { password = secret }
        if (username == nil) != (password == nil) {
            let (given, missing) = username == nil ? ("password", "username") : ("username", "password")
            reader.warn(given, "has no effect without \(missing); the agent does not authenticate")
            username = nil
            password = nil
        }
    }

    private mutating func readCertificates(_ reader: ConfigurationReader) {
        caPath = reader.string("cacert")
        certificatePath = reader.string("cert")
        keyPath = reader.string("key")
        if keyPath != nil, certificatePath == nil {
            reader.warn("key", "has no effect without cert, the certificate that belongs to the key")
            keyPath = nil
        }
        if reader.bool("verify_hostname") == false { verification = .noHostnameVerification }
        if reader.bool("verify") == false { verification = .none }
        let rejectsCommonName = reader.bool("hostname_checks_common_name") == false
        if !endpoints.isEmpty, !requiresTLS {
            for key in ["cacert", "cert", "key", "verify", "verify_hostname", "hostname_checks_common_name"]
            where reader.has(key) {
                reader.warn(
                    key, "has no effect without TLS: set protocol to https, or write https:// before each server")
            }
        } else if verification == .none {
            reader.warn("verify", "is off: anyone who can intercept the connection can impersonate etcd")
        } else if verification == .noHostnameVerification {
            reader.warn("verify_hostname", "is off: any server with a certificate of a trusted CA can impersonate etcd")
        } else if rejectsCommonName {
            reader.warn(
                "hostname_checks_common_name",
                "false is not carried out: if a certificate has no subject alternative names, its common name is accepted"
            )
        }
    }
}
