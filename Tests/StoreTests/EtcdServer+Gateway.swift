#if Etcd
    import ClusterModel
    import ConfigurationTree
    import Logging
    import PluginInterfaces
    import StoreConformance
    import TestServers

    @testable import EtcdStore

    /// Calls to a server through the store's own client, which has the certificates that some servers demand.
    extension EtcdServer {
        var endpoint: Endpoint {
            Endpoint(isSecure: options.certificates != nil, host: "127.0.0.1", port: port)
        }

        /// A server that is alone, started and serving.
        static func single(_ options: Options = Options()) async throws -> EtcdServer {
            let server = try cluster(1, options: options)[0]
            try server.start()
            try await server.waitUntilServing()
            return server
        }

        var settings: EtcdSettings {
            var settings = EtcdSettings(endpoints: [endpoint])
            settings.connectTimeout = patience
            options.certificates?.apply(to: &settings)
            return settings
        }

        /// Calls the server directly, as an administrator does.
        @discardableResult
        func call(_ path: String, _ body: JSONValue, token: Secret? = nil) async throws -> JSONObject {
            let http = try GatewayClient(settings)
            return try await http.post(
                path, body, at: endpoint, token: token, until: SystemClock.now() + patience)
        }

        struct Status: Sendable {
            var header: AnswerHeader
            var leader: UInt64
            var isLeader: Bool { leader == header.member }
        }

        var status: Status? {
            get async {
                guard let object = try? await call("/v3/maintenance/status", [:]),
                    let header = AnswerHeader(object["header"])
                else { return nil }
                return Status(header: header, leader: object["leader"]?.unsigned ?? 0)
            }
        }

        func waitUntilServing(within limit: Duration = .seconds(90)) async throws {
            let isServing = await eventually(within: limit) { await (status?.leader ?? 0) != 0 }
            guard isServing else {
                throw CaseFailure("etcd does not serve: " + log)
            }
        }
    }

    /// Three servers with one leader.
    final class EtcdEnsemble: Sendable {
        let servers: [EtcdServer]

        private init(_ servers: [EtcdServer]) { self.servers = servers }

        /// - Parameter isSteady: the leader stays for two seconds without hearing from the others, so that a busy machine causes
        ///   no election.
        static func started(isSteady: Bool = false) async throws -> EtcdEnsemble {
            var options = EtcdServer.Options()
            if isSteady { options.election = 2000 }
            let ensemble = EtcdEnsemble(try EtcdServer.cluster(3, options: options))
            for server in ensemble.servers { try server.start() }
            for server in ensemble.servers { try await server.waitUntilServing() }
            return ensemble
        }

        var endpoints: [Endpoint] { servers.map(\.endpoint) }

        /// The leader, as the others see it.
        func leader() async throws -> EtcdServer {
            var found: EtcdServer?
            _ = await eventually(within: patience) {
                for server in servers where await server.status?.isLeader == true { found = server }
                return found != nil
            }
            guard let found else { throw CaseFailure("no leader") }
            return found
        }

        func stop() {
            for server in servers { server.stop() }
        }
    }

    extension EtcdCertificates {
        func apply(to settings: inout EtcdSettings) {
            settings.caPath = path("ca.crt")
            settings.certificatePath = path("client.crt")
            settings.keyPath = path("client.key")
        }
    }

    extension FaultProxy {
        /// Before an etcd server, which drops a request when its client has gone.
        convenience init(to server: EtcdServer) throws {
            try self.init(to: server.port, closeDelay: .milliseconds(500))
        }

        var endpoint: Endpoint { Endpoint(isSecure: false, host: "127.0.0.1", port: port) }
    }

    /// A client of some endpoints.
    func openEtcd(
        _ endpoints: [Endpoint], root: String, change: (inout EtcdSettings) -> Void = { _ in }
    ) throws -> EtcdCoordinationStore {
        var settings = EtcdSettings(endpoints: endpoints)
        settings.connectTimeout = patience
        change(&settings)
        return try EtcdCoordinationStore(
            settings, keys: EtcdKeys(root: root), logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
    }
#endif
