#if Etcd
    import ClusterModel
    import ConfigurationTree
    import Logging
    import NIOSSL
    import PluginInterfaces
    import StoreConformance
    import Testing

    @testable import EtcdStore

    /// The `etcd3` section, without a server.
    @Suite struct EtcdSettingsTests {
        typealias Node = ConfigurationNode

        private static func mark(_ line: Int) -> SourceMark { SourceMark(source: "c.yml", line: line, column: 1) }

        private func text(_ value: String) -> Node {
            Node(.scalar(text: value, isPlain: true), at: Self.mark(9))
        }

        private func list(_ values: String...) -> Node {
            Node(.list(values.map(text)), at: Self.mark(9))
        }

        private func section(_ pairs: KeyValuePairs<String, Node>) -> Node {
            Node(
                .map(pairs.enumerated().map { .init(key: $1.key, keyMark: Self.mark($0 + 2), value: $1.value) }),
                at: Self.mark(1))
        }

        private func settings(_ pairs: KeyValuePairs<String, Node>) throws -> EtcdSettings {
            let (settings, complaints) = EtcdSettings.read(section(pairs), path: "etcd3")
            #expect(complaints.isEmpty, "\(complaints)")
            return try #require(settings)
        }

        private func complaints(_ pairs: KeyValuePairs<String, Node>) -> [String] {
            EtcdSettings.read(section(pairs), path: "etcd3").complaints.map(\.description)
        }

        private func urls(_ pairs: KeyValuePairs<String, Node>) throws -> [String] {
            try settings(pairs).endpoints.map(\.url)
        }

        @Test func placesInAllTheirForms() throws {
            #expect(try urls(["host": text("etcd1")]) == ["http://etcd1:2379"])
            #expect(try urls(["host": text("etcd1:2380")]) == ["http://etcd1:2380"])
            #expect(try urls(["host": text("etcd1"), "port": text("4001")]) == ["http://etcd1:4001"])
            #expect(try urls(["host": text("[::1]:2380"), "protocol": text("https")]) == ["https://[::1]:2380"])
            #expect(try urls(["host": text("fe80::1")]) == ["http://[fe80::1]:2379"])
            #expect(
                try urls(["hosts": list("a", "b:1", "http://c:2"), "protocol": text("http")])
                    == ["http://a:2379", "http://b:1", "http://c:2"])
            #expect(
                try urls(["hosts": text("a:1, b:2,'c:3'"), "protocol": text("https")])
                    == ["https://a:1", "https://b:2", "https://c:3"])
            #expect(try urls(["hosts": list("https://a:1/", "https://a:1")]) == ["https://a:1"])
            #expect(try urls(["url": text("https://a")]) == ["https://a:2379"])
            let proxied = try settings(["proxy": text("http://a:1")])
            #expect(proxied.usesProxies)
            #expect(proxied.endpoints.map(\.url) == ["http://a:1"])
            #expect(try settings(["hosts": list("a"), "use_proxies": text("on")]).usesProxies)
            #expect(try !settings(["hosts": list("a")]).usesProxies)
        }

        @Test(arguments: ["url", "proxy"], ["/v3", "/etcd/v3/", "?s3cret"])
        func `what follows the port in a URL is ignored, with a warning`(_ key: String, _ rest: String) {
            let url = text("http://pg:s3cret@a:1" + rest)
            let (settings, complaints) = EtcdSettings.read(
                key == "url" ? section(["url": url]) : section(["proxy": url]), path: "etcd3")
            #expect(settings?.endpoints.map(\.url) == ["http://a:1"])
            #expect(settings?.password == Secret("s3cret"))
            #expect(
                complaints.map(\.description) == [
                    "c.yml:9:1: etcd3.\(key): the path has no effect; only the scheme, host and port are used"
                ])
        }

        @Test func domains() throws {
            let plain = try settings(["srv": text("example.org")])
            #expect(plain.domain == ServiceDomain(name: "example.org"))
            #expect(plain.endpoints.isEmpty)
            let suffixed = try settings(["discovery_srv": text("example.org"), "srv_suffix": text("pg")])
            #expect(suffixed.domain == ServiceDomain(name: "example.org", suffix: "pg"))
            #expect(complaints(["srv": text("exa mple")]) == ["c.yml:9:1: etcd3.srv: 'exa mple' is not a domain name"])
            #expect(complaints(["srv": text("a.b"), "srv_suffix": text("x.y")]).count == 1)
        }

        @Test func credentials() throws {
            let plain = try settings(["host": text("a"), "username": text("pg"), "password": text("secret")])
            #expect(plain.username == "pg")
            #expect(plain.password == Secret("secret"))
            let inURL = try settings(["url": text("http://p%20g:se%40cret@a:1")])
            #expect(inURL.username == "p g")
            #expect(inURL.password == Secret("se@cret"))
            #expect(inURL.endpoints.map(\.url) == ["http://a:1"])
            #expect(
                complaints(["host": text("a"), "username": text("pg")]) == [
                    "c.yml:9:1: etcd3.username: has no effect without password; the agent does not authenticate"
                ])
            #expect(
                complaints(["host": text("a"), "password": text("s")])
                    == ["c.yml:9:1: etcd3.password: has no effect without username; the agent does not authenticate"])
        }

        @Test func `verification is on unless it is turned off, which is warned of`() throws {
            let (hosts, off) = (list("https://a"), text("false"))
            #expect(try settings(["hosts": hosts]).verification == .fullVerification)
            let unnamed = EtcdSettings.read(section(["hosts": hosts, "verify_hostname": off]), path: "etcd3").0
            #expect(try #require(unnamed).verification == .noHostnameVerification)
            let unverified = EtcdSettings.read(
                section(["hosts": hosts, "verify": off, "verify_hostname": off]), path: "etcd3"
            ).0
            #expect(try #require(unverified).verification == .none)
            for (key, words) in [
                ("verify", "is off"), ("verify_hostname", "is off"),
                ("hostname_checks_common_name", "false is not carried out"),
            ] {
                #expect(complaints(["hosts": hosts, key: text("true")]) == [])
                #expect(complaints(["hosts": hosts, key: off]).map { $0.contains("\(key): \(words)") } == [true])
                #expect(complaints(["srv": text("a.example"), key: off]).map { $0.contains(words) } == [true])
                #expect(complaints(["host": text("a"), key: off]).map { $0.contains("without TLS") } == [true])
            }
        }

        @Test func certificates() throws {
            let full = try settings([
                "hosts": list("https://a"), "cacert": text("/ca"), "cert": text("/c"), "key": text("/k"),
            ])
            #expect(full.caPath == "/ca" && full.certificatePath == "/c" && full.keyPath == "/k")
            #expect(
                complaints(["host": text("a"), "protocol": text("https"), "key": text("/k")])
                    == ["c.yml:9:1: etcd3.key: has no effect without cert, the certificate that belongs to the key"])
            #expect(
                complaints(["host": text("a"), "cacert": text("/ca")]) == [
                    "c.yml:9:1: etcd3.cacert: has no effect without TLS: set protocol to https, or write https:// before each server"
                ])
        }

        @Test(arguments: [
            ("a:0", "'a:0' is not a server"), ("a:65536", "'a:65536' is not a server"),
            ("a:b", "'a:b' is not a server"), ("ftp://a", "'ftp://a' is not a server"),
            ("[::1", "'[::1' is not a server"), ("a b", "'a b' is not a server"),
            ("http://a/x", "'http://a/x' is not a server"), ("http://u:pw@a", "this is not a server"),
            ("a:", "'a:' is not a server"),
            ("http://", "'http://' is not a server"), ("größe", "'größe' is not a server"),
        ]) func wrongServers(_ value: String, _ expected: String) {
            let found = complaints(["hosts": list("good", value)])
            #expect(found.count == 1)
            #expect(found.first?.hasPrefix("c.yml:9:1: etcd3.hosts[1]: \(expected)") == true, "\(found)")
            #expect(!found.joined().contains("pw"))
        }

        @Test func emptyValuesAreNotSet() throws {
            let empty = text("")
            let read = try settings([
                "host": text("a"), "url": empty, "username": empty, "password": empty, "cacert": empty, "cert": empty,
                "key": empty,
            ])
            let plain = try settings(["host": text("a")])
            #expect(read == plain)
        }

        @Test func otherMistakes() {
            #expect(
                complaints([:]) == [
                    "c.yml:1:1: etcd3.hosts: missing; list the servers, such as [etcd1:2379, etcd2:2379, etcd3:2379]"
                ])
            #expect(complaints(["hosts": list("")]).first?.contains("contains no server") == true)
            #expect(
                complaints(["hosts": list("http://a", "https://b")]) == [
                    "c.yml:9:1: etcd3.hosts: some servers use https and some http; use the same for all"
                ])
            #expect(
                complaints(["url": text("http://u:pw@a:x")]) == [
                    "c.yml:9:1: etcd3.url: is not a server's address; write http://host:port or https://host:port"
                ])
            #expect(
                complaints(["hosts": list("a"), "host": text("b")])
                    == [
                        "c.yml:9:1: etcd3.host: has no effect because hosts is set; use only one of proxy, url, hosts, host, srv"
                    ])
            #expect(complaints(["host": text("a"), "protocol": text("gopher")]).count == 1)
            #expect(
                complaints(["host": text("a"), "hots": text("b")]).first?.contains("did you mean 'hosts'?") == true)
            #expect(complaints(["hosts": section(["a": text("b")])]).first?.contains("expected a list") == true)
        }

        @Test func filesThatAreNotThere() throws {
            let node = section(["host": text("a"), "protocol": text("https"), "cacert": text("/nonexistent/ca.crt")])
            let context = PluginContext(
                root: "/service/demo/", memberName: "pg1", scope: "demo", stateDirectory: "/nonexistent",
                retryTimeout: .seconds(10), logger: Logger(label: "test"))
            do {
                _ = try EtcdStoreFactory().makeStore(node, context)
                throw CaseFailure("no complaint")
            } catch let complaints as ConfigurationComplaints {
                #expect(
                    complaints.description
                        == "c.yml:9:1: etcd3.cacert: cannot read /nonexistent/ca.crt: No such file or directory; check its path and owner"
                )
            }
            #expect(EtcdStoreFactory().check(node).isEmpty)
        }

        @Test func `only servers with TLS have their certificates watched`() {
            let plain = EtcdStoreFactory().encryptedServers(section(["hosts": list("a")]))
            #expect(plain.isEmpty)
            let encrypted = EtcdStoreFactory().encryptedServers(
                section(["hosts": list("a", "[::1]:1"), "protocol": text("https")]))
            #expect(encrypted.map(\.description) == ["a:2379", "[::1]:1"])
        }
    }
#endif
