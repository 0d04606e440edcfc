#if ZooKeeper
    import ClusterModel
    import Logging
    import PluginInterfaces
    import StoreConformance
    import TestServers
    import Testing

    @testable import ZooKeeperStore

    /// By itself ZooKeeper grants twenty ticks at most, which is less than cases in no hurry ask for.
    let longSessions = ["maxSessionTimeout=600000"]

    /// A server for the cases that do not damage it. It ends with the test process.
    actor SharedZooKeeper {
        static let shared = SharedZooKeeper()
        private var starting: Task<ZooKeeperServer, any Error>?

        func server() async throws -> ZooKeeperServer {
            let task = starting ?? Task { try await ZooKeeperServer.standalone(tick: 100, extra: longSessions) }
            starting = task
            return try await task.value
        }
    }

    /// A client of a server or an ensemble.
    func openZooKeeper(
        _ addresses: [String], root: String, member: String = "pg1",
        change: (inout ZooKeeperSettings) -> Void = { _ in }
    ) -> ZooKeeperClusterStore {
        do {
            return try openZooKeeper(encrypted: addresses, root: root, member: member, change: change)
        } catch {
            preconditionFailure("nothing can fail without encryption: \(error)")
        }
    }

    /// The same, where reading certificates may fail.
    func openZooKeeper(
        encrypted addresses: [String], root: String, member: String = "pg1",
        logger: Logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
        change: (inout ZooKeeperSettings) -> Void = { _ in }
    ) throws -> ZooKeeperClusterStore {
        var settings = ZooKeeperSettings(servers: addresses.compactMap { ZooKeeperSettings.server($0) })
        // A call waits this long for the first connection. With several servers, it is also the time until the next one is tried.
        if addresses.count == 1 { settings.connectTimeout = .seconds(10) }
        change(&settings)
        let paths = KeyPaths(root: root, chroot: settings.chroot, memberName: member)
        return try ZooKeeperClusterStore(settings, paths: paths, logger: logger)
    }

    /// Opens and closes sessions until the task is cancelled, so that every server of the ensemble has commits to process.
    ///
    /// A ZooKeeper 3.8.0 server with a single client can miss a commit until the next one arrives (ZOOKEEPER-4537). That client
    /// sends no ping while it waits for a response, so its request would time out.
    func keepCommitting(through store: ZooKeeperClusterStore) -> Task<Void, Never> {
        Task {
            while (try? await Task.sleep(for: .milliseconds(300))) != nil {
                let request = SessionRequest(lifetime: .seconds(4), name: "other")
                let session = try? await store.openSession(request, within: .seconds(1))
                await session?.close(abandon: false)
            }
            await store.close()
        }
    }

    /// Three servers for the same.
    actor SharedEnsemble {
        static let shared = SharedEnsemble()
        private var starting: Task<ZooKeeperEnsemble, any Error>?

        func ensemble() async throws -> ZooKeeperEnsemble {
            let task =
                starting
                ?? Task { try await ZooKeeperEnsemble.started(tick: 100, extra: longSessions) }
            starting = task
            return try await task.value
        }
    }

    /// Suites that start ensembles run one after another, because they would slow down each other's servers.
    @Suite(.serialized) struct ZooKeeperInTurn {}

    @Suite struct ZooKeeperStoreConformance {
        // ZooKeeper accepts no characters above U+FFFF in names, and its client keeps sessions by itself.
        static let cases = StoreCases.excluding(StoreCases.namesBeyondU_FFFF, StoreCases.unrenewed)

        @Test(arguments: cases) func conforms(_ storeCase: StoreCase) async throws {
            let server = try await SharedZooKeeper.shared.server()
            let root = "/service/case\(nextNumber())/"
            try await storeCase.run(
                StoreUnderTest(
                    makeStore: { openZooKeeper([server.address], root: root) }, lifetime: .seconds(4),
                    expiryLateness: patience, signalLateness: signalPatience, endsWithoutRenewal: false))
        }

        /// Each client of a case hangs on another server, the leader and followers by turns.
        @Test(arguments: cases) func conformsOnAnEnsemble(_ storeCase: StoreCase) async throws {
            let ensemble = try await SharedEnsemble.shared.ensemble()
            let other = keepCommitting(through: openZooKeeper(ensemble.addresses, root: "/service/other/"))
            defer { other.cancel() }
            let root = "/service/case\(nextNumber())/"
            try await storeCase.run(
                StoreUnderTest(
                    makeStore: {
                        let address = ensemble.addresses[Int(nextNumber() % 3)]
                        return openZooKeeper([address], root: root) { $0.tick = .milliseconds(100) }
                    }, lifetime: .seconds(4), expiryLateness: patience, signalLateness: signalPatience,
                    endsWithoutRenewal: false))
        }
    }

    extension ZooKeeperInTurn {
        @Suite(.serialized) struct ZooKeeperNetworkConformance {
            private static let server = Task { try await ZooKeeperServer.standalone(tick: 200, extra: longSessions) }

            @Test(arguments: StoreCases.behindProxy) func conformsBehindAProxy(_ storeCase: StoreCase) async throws {
                let server = try await Self.server.value
                let proxy = try FaultProxy(to: server.peer.clientPort)
                defer { proxy.close() }
                let root = "/service/case\(nextNumber())/"
                try await storeCase.run(
                    StoreUnderTest(
                        makeStore: { openZooKeeper([server.address], root: root) }, lifetime: .seconds(4),
                        expiryLateness: patience, signalLateness: signalPatience, endsWithoutRenewal: false,
                        proxy: proxy,
                        makeStoreBehindProxy: { openZooKeeper([proxy.address], root: root) }))
            }

            @Test(arguments: StoreCases.restarts) func conformsAcrossRestarts(_ storeCase: StoreCase) async throws {
                let server = try await ZooKeeperServer.standalone(tick: 1000, extra: longSessions)
                defer { server.stop() }
                try await storeCase.run(
                    StoreUnderTest(
                        makeStore: { openZooKeeper([server.address], root: "/service/demo/") }, lifetime: .seconds(60),
                        expiryLateness: patience, signalLateness: signalPatience, endsWithoutRenewal: false,
                        restartServer: {
                            server.kill()
                            try server.start()
                            try await server.waitUntilServing()
                        }))
            }
        }
    }
#endif
