#if ZooKeeper && Etcd && Consul
    import ClusterModel
    import ConfigurationTree
    import ConsulStore
    import EtcdStore
    import Logging
    import PluginInterfaces
    import StoreConformance
    import TestServers
    import Testing
    import ZooKeeperStore

    /// Renewals of single files, and the reasons that an operator gets, with each store's real server.
    @Suite(.timeLimit(.minutes(10)), .serialized) struct StoreCertificateTests {
        private static let stores = ["etcd3", "consul", "zookeeper"]
        private let files: CertificateDirectory

        init() async throws {
            files = try await CertificateDirectory()
        }

        /// A server that requires client certificates.
        private func start(_ store: String) async throws -> (server: any StoreServer, address: String) {
            switch store {
            case "etcd3":
                var options = EtcdServer.Options()
                options.certificates = EtcdCertificates(files.directory)
                let server = try await EtcdServer.single(options)
                return (server, "127.0.0.1:\(server.place.clientPort)")
            case "consul":
                let server = try await ConsulServer.standalone(
                    isEncrypted: true, extra: ConsulSecurityTests.encrypted(files.directory))
                return (server, "127.0.0.1:\(server.ports.http)")
            default:
                try files.install("server.key", "server.crt", as: "server.pem")
                let server = try await ZooKeeperServer.standalone(
                    encryption: .init(authority: files.path("ca.crt"), pair: files.path("server.pem")))
                return (server, server.secureAddress)
            }
        }

        private func settings(_ store: String, _ address: String, showsCertificate: Bool = true) -> ConfigurationNode {
            let (key, value) =
                ["etcd3": ("protocol", "https"), "consul": ("scheme", "https")][store] ?? ("use_ssl", "true")
            let authority = files.path("our-ca.crt")
            guard showsCertificate else { return section(["hosts": address, key: value, "cacert": authority]) }
            return section([
                "hosts": address, key: value, "cacert": authority, "cert": files.path("our.crt"),
                "key": files.path("our.key"),
            ])
        }

        private func open(_ store: String, _ section: ConfigurationNode) throws -> any CoordinationStore {
            let factories: [any StoreFactory] = [EtcdStoreFactory(), ConsulStoreFactory(), ZooKeeperStoreFactory()]
            let context = PluginContext(
                root: "/service/demo/", memberName: "pg1", scope: "demo", stateDirectory: "/nowhere",
                retryTimeout: .seconds(10), logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
            return try #require(factories.first { $0.section == store }).makeStore(section, context)
        }

        /// Reads until the outcome, which is "it works" or an error, has these words.
        private func expect(
            _ store: any CoordinationStore, says words: String..., at location: SourceLocation = #_sourceLocation
        ) async {
            var text = ""
            let isSaid = await eventually(within: patience * 2) {
                do throws(StoreError) {
                    _ = try await store.read(.all, .linearizable, within: .seconds(2))
                    text = "it works"
                } catch {
                    text = error.message
                }
                return words.allSatisfy { text.contains($0) }
            }
            #expect(isSaid, "\(text)", sourceLocation: location)
            for dump in ["Error", "NIO", "SSL", ".cc", "checkouts"] {
                #expect(!text.replacing(files.directory, with: "").contains(dump), "\(text)", sourceLocation: location)
            }
        }

        @Test(arguments: [
            ("verify", "true", "ca.crt", "for another host"), ("verify_hostname", "false", "ca.crt", "it works"),
            ("verify_hostname", "false", "other.crt", "needs the CA 'ca'"),
            ("verify", "false", "other.crt", "it works"),
        ])
        func `etcd's certificate is verified as far as the settings say`(
            key: String, value: String, authority: String, outcome: String
        ) async throws {
            let (server, address) = try await start("etcd3")
            defer { server.stop() }
            try await files.issue("next", key: "server", hosts: "DNS:next.example")
            try files.install("next.crt", as: "server.crt")
            let store = try open(
                "etcd3",
                section([
                    "hosts": address, "protocol": "https", "cacert": files.path(authority),
                    "cert": files.path("client.crt"), "key": files.path("client.key"), key: value,
                ]))
            await expect(store, says: outcome)
            await store.close()
        }

        @Test(arguments: stores) func `each file is renewed alone, and each fault is said`(_ name: String) async throws
        {
            let (server, address) = try await start(name)
            defer { server.stop() }
            try await files.issue("foreign", by: "other", key: "client")
            try await files.issue("next")
            try files.install("other.crt", as: "our-ca.crt")
            try files.install("foreign.crt", as: "our.crt")
            try files.install("client.key", as: "our.key")
            let wanted = settings(name, address)
            let store = try open(name, wanted)
            await expect(store, says: address, "needs the CA 'ca'", "\(files.path("our-ca.crt")) (\(name).cacert)")

            try files.install("ca.crt", as: "our-ca.crt")
            _ = try warnings(await store.reconfigure(wanted))
            await expect(store, says: "rejects the client certificate", "(\(name).cert)", "its CA 'other'")

            try files.install("client.crt", as: "our.crt")
            _ = try warnings(await store.reconfigure(wanted))
            await expect(store, says: "it works")

            // The certificate for a new key is of no use until the key has come too.
            try files.install("next.crt", as: "our.crt")
            let early = try refusal(await store.reconfigure(wanted))
            #expect(early.contains("\(name).key") && early.contains("do not belong together"), "\(early)")
            await expect(store, says: "it works")
            try files.install("next.key", as: "our.key")
            _ = try warnings(await store.reconfigure(wanted))
            await expect(store, says: "it works")
            await store.close()

            let nobody = try open(name, settings(name, address, showsCertificate: false))
            await expect(nobody, says: "requires a client certificate", "set \(name).cert")
            await nobody.close()
            let plain = try open(name, section(["hosts": address]))
            await expect(plain, says: "accepts only TLS", "set \(name).")
            await plain.close()
        }

        @Test(arguments: stores) func `a server without TLS is said`(_ name: String) async throws {
            let server: any StoreServer =
                switch name {
                case "etcd3": try await EtcdServer.single()
                case "consul": try await ConsulServer.standalone()
                default: try await ZooKeeperServer.standalone()
                }
            defer { server.stop() }
            try files.install("ca.crt", as: "our-ca.crt")
            let store = try open(name, settings(name, "127.0.0.1:\(server.port)", showsCertificate: false))
            await expect(store, says: "does not use TLS on this port", "\(name).")
            await store.close()
        }
    }
#endif
