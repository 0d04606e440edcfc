#if ZooKeeper
    import ClusterModel
    import ConfigurationTree
    import LocalCluster
    import Logging
    import PluginInterfaces
    import StoreConformance
    import TestServers
    import Testing

    @testable import ZooKeeperStore

    extension ZooKeeperInTurn {
        /// Members that have a password, and no setting for the nodes' access lists.
        @Suite struct ZooKeeperClosingTests {
            private func member(_ root: String, password: String? = "pg:s3cret", stateDirectory: String? = nil)
                async throws
                -> ZooKeeperClusterStore
            {
                let address = try await SharedZooKeeper.shared.server().address
                var settings = ZooKeeperSettings(servers: [try #require(ZooKeeperSettings.server(address))])
                settings.connectTimeout = .seconds(10)
                settings.closesAtBootstrap = true
                settings.credentials = password.map { [Credential(scheme: "digest", secret: Secret($0))] } ?? []
                return try ZooKeeperClusterStore(
                    settings, paths: KeyPaths(root: root, chroot: "", memberName: "pg1"),
                    stateDirectory: stateDirectory,
                    logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
            }

            @discardableResult
            private func write(_ store: ZooKeeperClusterStore, _ writes: StoreWrite...) async -> Bool {
                await store.commit(
                    StoreTransaction(id: TransactionID(nextNumber()), compares: [], writes: writes), within: patience
                ).isCommitted
            }

            private func put(_ key: StoreKey) -> StoreWrite { .put(key, [0x31], .permanent) }

            /// The keys that a client without the password can change or create.
            private func openKeys(_ root: String, _ keys: [StoreKey]) async throws -> [StoreKey] {
                let stranger = try await member(root, password: nil)
                var open: [StoreKey] = []
                for key in keys where await write(stranger, put(key)) { open.append(key) }
                await stranger.close()
                return open
            }

            @Test(arguments: [true, false])
            func `only a bootstrap closes the nodes, also those of other members`(isBootstrap: Bool) async throws {
                let root = "/closing\(nextNumber())/demo"
                let (first, second) = (try await member(root), try await member(root))
                #expect(await write(second, put("members/pg2")))
                if isBootstrap { #expect(await write(first, .create("initialize", [], .permanent))) }
                #expect(await write(first, put("initialize"), put("config")))
                _ = try await second.read(.all, .linearizable, within: patience)
                #expect(await write(second, put("status")))
                let keys = ["config", "members/pg2", "members/pg3", "status", "failover"]
                #expect(try await openKeys(root, keys) == (isBootstrap ? [] : keys))
                for store in [first, second] { await store.close() }
            }

            @Test func `a restarted member closes the cluster again in an emptied store, and leaves room for others`()
                async throws
            {
                let directory = try makeTemporaryDirectory("closing")
                defer { removeTree(directory) }
                let parent = "/closing\(nextNumber())"
                let before = try await member(parent + "/demo", stateDirectory: directory)
                #expect(await write(before, .create("initialize", [], .permanent)))
                let handle = try await before.connection().ready(until: SystemClock.now() + patience).handle
                let nodes = [parent + "/demo/initialize", parent + "/demo", parent]
                _ = try await handle.multi(nodes.map { .delete(path: $0, version: -1) })
                    .wait(until: SystemClock.now() + patience).get()
                let after = try await member(parent + "/demo", stateDirectory: directory)
                #expect(await write(after, put("initialize"), put("config")))
                #expect(try await openKeys(parent + "/demo", ["config", "failover"]) == [])
                #expect(try await openKeys(parent + "/other", ["config"]) == ["config"])
                for store in [before, after] { await store.close() }
            }
        }
    }
#endif
